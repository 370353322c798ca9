/** The data directory's own files of settings after a takeover. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingSetting } from "../../cluster/existing-server.ts";
import { sharedSettings } from "../../cluster/takeover/settings.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { quoteSetting } from "../render-config.ts";

const TAKEN_OVER = "# Settings of the PostgreSQL that ran here before the takeover.";

/**
 * Writes the settings in force into `postgresql.conf`, wherever they came from, and leaves nothing else in it or in `postgresql.auto.conf`:
 * a value that was never in force does not come in with the restart. The spec has the same values. This file is for a backup that is
 * restored by hand, and for a spec that is replaced by one without them.
 */
export function writeBaseFile(dataDirectory: string, settings: readonly ExistingSetting[]): void {
  const lines = sharedSettings(settings).map(
    ({ name, value }) => `${name} = ${quoteSetting(value).replaceAll("\n", "\\n")}\n`,
  );
  const head = `${TAKEN_OVER}\n# Those of the cluster count more: 'guacamole config show'.\n`;
  replaceKeeping(join(dataDirectory, "postgresql.conf"), `${head}${lines.join("")}`);
  replaceKeeping(join(dataDirectory, "postgresql.auto.conf"), "");
}

/** The first version stays beside it. */
export function replaceKeeping(file: string, text: string): void {
  const former = existsSync(file) ? readFileSync(file, "utf8") : null;
  if (text === former) return;
  const kept = `${file}.before-guacamole`;
  if (former !== null && !existsSync(kept)) writeDurably(kept, former);
  writeDurably(file, text);
}
