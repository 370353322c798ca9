/** The data directory's own files of settings after a takeover. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingSetting } from "../../cluster/adopt/existing-server.ts";
import { sharedSettings } from "../../cluster/adopt/settings.ts";
import { isStandbyLimit } from "../../cluster/parameters/parameter-rules.ts";
import { removeDurably, writeDurably } from "../../disk/durable-file.ts";
import { writeDataFile } from "../data-files.ts";
import { ownedSettingsIn, secretsIn } from "../parameters/auto-conf.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import { COPIED_FILES } from "./existing-standby.ts";

const TAKEN_OVER = "# Settings of the PostgreSQL that ran here before the takeover.";

/** initdb writes these into the base file of every cluster, so spec files leave them out. */
const OF_INITDB =
  /^(?:datestyle|default_text_search_config|dynamic_shared_memory_type|lc_\w+|(?:log_)?timezone|m(?:ax|in)_wal_size|shared_buffers)$/;

/**
 * The texts of a new `postgresql.conf`, and of an empty `postgresql.auto.conf`: a value that was never in force does not come in with the restart, and
 * one that is taken out of the spec does not go on from here. What stays is what the spec lacks, what any cluster's base file has, and the
 * limits without which a backup that is restored by hand does not start.
 *
 * @param inSpec the names of the cluster's parameters.
 */
export function baseFilesOf(
  settings: readonly ExistingSetting[],
  inSpec: readonly string[],
): readonly string[] {
  const lines = sharedSettings(settings)
    .filter(({ name }) => !inSpec.includes(name) || OF_INITDB.test(name) || isStandbyLimit(name))
    .map(({ name, value }) => `${name} = ${quoteSetting(value).replaceAll("\n", "\\n")}\n`);
  const head = `${TAKEN_OVER}\n# Those of the cluster count more: 'guacamole config show'.\n`;
  return [`${head}${lines.join("")}`, ""];
}

interface Places {
  readonly dataDirectory: string;
  readonly stateDirectory: string;
}

const stagedFileOf = ({ stateDirectory }: Places, name: string) => join(stateDirectory, `next-${name}`);

/**
 * Call it before the data is marked: until then the server must start as before, with all of its settings.
 *
 * @param texts in the order of `COPIED_FILES`. Null: an empty file.
 */
export function stageBaseFiles(places: Places, texts: readonly (string | null)[]): void {
  for (const [at, name] of COPIED_FILES.entries()) writeDurably(stagedFileOf(places, name), texts[at] ?? "");
}

/** Puts the staged files in place, once the data is the cluster's. It can be repeated. */
export function installBaseFiles(places: Places): void {
  for (const name of COPIED_FILES) {
    const staged = stagedFileOf(places, name);
    if (!existsSync(staged)) continue;
    replaceKeeping(join(places.dataDirectory, name), readFileSync(staged, "utf8"));
    removeDurably(staged);
  }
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
