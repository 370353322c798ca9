/**
 * Creates files and directories in a data directory with the right mode. As in PostgreSQL, the group may read
 * a file if it may read the directory (`initdb --allow-group-access`). Otherwise a backup that a user of that
 * group takes would fail at the first unreadable file.
 */
import { chmodSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { type Contents, writeDurably } from "../disk/durable-file.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { fileModeIn, GROUP_READ_BIT, OWNER_ONLY_MODE } from "./data-conventions.ts";

const OTHERS_READ_BIT = 0o004;

/**
 * Writes a file in a data directory durably.
 *
 * @param sourcePath the file that the contents come from, or whose contents they replace. The contents may be
 * secret, so if that file exists, the group may read the new file only if it could read `sourcePath`.
 */
export function writeDataFile(path: string, contents: Contents, sourcePath?: string): void {
  const directory = statSync(dirname(path));
  const source = sourcePath === undefined ? undefined : statSync(sourcePath, { throwIfNoEntry: false });
  const wasReadableByGroup =
    source === undefined ||
    (source.mode & (source.gid === directory.gid ? GROUP_READ_BIT : OTHERS_READ_BIT)) !== 0;
  writeDurably(path, contents, wasReadableByGroup ? fileModeIn(directory) : OWNER_ONLY_MODE);
}

/** Creates an empty file, unless it exists. The file is not synced. */
export function touchDataFile(path: string): void {
  const mode = fileModeIn(statSync(dirname(path)));
  writeFileSync(path, "", { flag: "a", mode });
  // The file is a signal file, which PostgreSQL may have removed already.
  if (mode !== OWNER_ONLY_MODE) unlessMissingSync(() => chmodSync(path, mode));
}

/**
 * Creates a directory for data. Whatever the umask is, the group may read the new directory if it may read
 * the directory `modelDirectory`.
 */
export function createDataDirectory(path: string, modelDirectory: string): void {
  const { mode } = statSync(modelDirectory);
  mkdirSync(path, { mode: 0o700 });
  if ((mode & GROUP_READ_BIT) !== 0) chmodSync(path, (statSync(path).mode & 0o7000) | 0o750);
}
