/** Writes the `postgresql.conf` and `postgresql.auto.conf` that a data directory has after an adoption. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingSetting } from "../../cluster/adopt/existing-server.ts";
import { sharedSettings } from "../../cluster/adopt/settings.ts";
import { isStandbyLimit } from "../../cluster/parameters/parameter-rules.ts";
import { removeDurably, writeDurably } from "../../disk/durable-file.ts";
import { writeDataFile } from "../data-files.ts";
import { ownedSettingsIn, secretsIn } from "../parameters/auto-conf.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import { COPIED_CONFIG_FILES } from "./existing-standby.ts";

const ADOPTED_HEADER = "# Settings of the PostgreSQL that ran here before the takeover.";

/**
 * `initdb` writes these parameters into the `postgresql.conf` of every cluster, so spec files leave them out.
 */
const INITDB_PARAMETERS =
  /^(?:datestyle|default_text_search_config|dynamic_shared_memory_type|lc_\w+|(?:log_)?timezone|m(?:ax|in)_wal_size|shared_buffers)$/;

/**
 * Returns the texts of a new `postgresql.conf` and of an empty `postgresql.auto.conf`. The files are replaced
 * so that the restart activates no value that was never in effect, and so that a value that is later removed
 * from the spec does not stay in effect through them.
 *
 * The new file keeps:
 * - the settings that the spec lacks,
 * - the settings that `initdb` writes for any cluster,
 * - the limits without which a manually restored backup does not start.
 *
 * @param inSpec the names of the parameters in the cluster layer of the spec.
 */
export function renderAdoptedConfigFiles(
  settings: readonly ExistingSetting[],
  inSpec: readonly string[],
): readonly string[] {
  const lines = sharedSettings(settings)
    .filter(({ name }) => !inSpec.includes(name) || INITDB_PARAMETERS.test(name) || isStandbyLimit(name))
    .map(({ name, value }) => `${name} = ${quoteSetting(value).replaceAll("\n", "\\n")}\n`);
  const header = `${ADOPTED_HEADER}\n# Those of the cluster count more: 'guacamole config show'.\n`;
  return [`${header}${lines.join("")}`, ""];
}

interface Directories {
  readonly dataDirectory: string;
  readonly stateDirectory: string;
}

const stagedFileOf = ({ stateDirectory }: Directories, name: string) => join(stateDirectory, `next-${name}`);

/**
 * Writes the new files into the state directory, without installing them. Call it before the data gets the
 * cluster's marker file: until then the server must be able to start as before, with all of its settings.
 *
 * @param texts the files' texts, in the order of `COPIED_CONFIG_FILES`. Null stands for an empty file.
 */
export function stageAdoptedConfigFiles(directories: Directories, texts: readonly (string | null)[]): void {
  for (const [index, name] of COPIED_CONFIG_FILES.entries())
    writeDurably(stagedFileOf(directories, name), texts[index] ?? "");
}

/**
 * Moves the staged files into the data directory, once the data belongs to the cluster. It is safe to repeat.
 */
export function installStagedConfigFiles(directories: Directories): void {
  for (const name of COPIED_CONFIG_FILES) {
    const stagedFile = stagedFileOf(directories, name);
    if (!existsSync(stagedFile)) continue;
    replaceKeepingOriginal(join(directories.dataDirectory, name), readFileSync(stagedFile, "utf8"));
    removeDurably(stagedFile);
  }
}

/** Replaces a file. Its first version is preserved beside it, with the suffix `.before-guacamole`. */
export function replaceKeepingOriginal(file: string, text: string): void {
  const formerText = existsSync(file) ? readFileSync(file, "utf8") : null;
  if (text === formerText) return;
  const originalCopy = `${file}.before-guacamole`;
  if (formerText !== null && !existsSync(originalCopy)) writeDataFile(originalCopy, formerText, file);
  // A secret that the replaced file did not have comes from another file, which the group may not have been
  // allowed to read. Only the owner may then read the new file.
  const secrets = new Set(secretsIn(text).keys());
  if (ownedSettingsIn(formerText ?? "", secrets).length < secrets.size) writeDurably(file, text);
  else writeDataFile(file, text, file);
}
