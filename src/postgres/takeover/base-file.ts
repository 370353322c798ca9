/** The data directory's own files of settings after a takeover. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingSetting } from "../../cluster/existing-server.ts";
import { isStandbyLimit } from "../../cluster/parameter-rules.ts";
import { sharedSettings } from "../../cluster/takeover/settings.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { ownedSettingsIn, secretsIn } from "../auto-conf.ts";
import { writeDataFile } from "../data-files.ts";

import { quoteSetting } from "../render-config.ts";

const TAKEN_OVER = "# Settings of the PostgreSQL that ran here before the takeover.";

/** initdb writes these into the base file of every cluster, so spec files leave them out. */
const OF_INITDB =
  /^(?:datestyle|default_text_search_config|dynamic_shared_memory_type|lc_\w+|(?:log_)?timezone|m(?:ax|in)_wal_size|shared_buffers)$/;

/**
 * Writes `postgresql.conf` anew and empties `postgresql.auto.conf`: a value that was never in force does not come in with the restart, and
 * one that is taken out of the spec does not go on from here. What stays is what the spec lacks, what any cluster's base file has, and the
 * limits without which a backup that is restored by hand does not start.
 *
 * @param inSpec the names of the cluster's parameters.
 */
export function writeBaseFile(
  dataDirectory: string,
  settings: readonly ExistingSetting[],
  inSpec: readonly string[],
): void {
  const lines = sharedSettings(settings)
    .filter(({ name }) => !inSpec.includes(name) || OF_INITDB.test(name) || isStandbyLimit(name))
    .map(({ name, value }) => `${name} = ${quoteSetting(value).replaceAll("\n", "\\n")}\n`);
  const head = `${TAKEN_OVER}\n# Those of the cluster count more: 'guacamole config show'.\n`;
  replaceKeeping(join(dataDirectory, "postgresql.conf"), `${head}${lines.join("")}`);
  replaceKeeping(join(dataDirectory, "postgresql.auto.conf"), "");
}

/** The first version stays beside it. */
export function replaceKeeping(file: string, text: string): void {
  const former = existsSync(file) ? readFileSync(file, "utf8") : null;
  if (text === former) return;
  const kept = `${file}.before-guacamole`;
  if (former !== null && !existsSync(kept)) writeDataFile(kept, former, file);
  // A secret that comes from another file may have been closed to the group there.
  const secrets = new Set(secretsIn(text).keys());
  if (ownedSettingsIn(former ?? "", secrets).length < secrets.size) writeDurably(file, text);
  else writeDataFile(file, text, file);
}
