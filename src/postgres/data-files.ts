/**
 * The mode of what guacamole writes into a data directory. As in PostgreSQL, the group may read a file if it may read the directory
 * (`initdb --allow-group-access`): a backup by a user of the group fails at the first file that is closed to it.
 */
import { chmodSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { type Contents, writeDurably } from "../disk/durable-file.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { fileModeIn, GROUP_READS, OWNER_ONLY } from "./data-conventions.ts";

const OTHERS_READ = 0o004;

/**
 * Writes durably.
 *
 * @param from the file whose contents it gets, or replaces. They may be secret, so the group reads them only if it could before.
 */
export function writeDataFile(path: string, contents: Contents, from?: string): void {
  const directory = statSync(dirname(path));
  const source = from === undefined ? undefined : statSync(from, { throwIfNoEntry: false });
  const wasOpen =
    source === undefined || (source.mode & (source.gid === directory.gid ? GROUP_READS : OTHERS_READ)) !== 0;
  writeDurably(path, contents, wasOpen ? fileModeIn(directory) : OWNER_ONLY);
}

/** Creates an empty file, unless there is one. It is not synced. */
export function touchDataFile(path: string): void {
  const mode = fileModeIn(statSync(dirname(path)));
  writeFileSync(path, "", { flag: "a", mode });
  // Such a file is a signal, which PostgreSQL may have taken already.
  if (mode !== OWNER_ONLY) unlessMissingSync(() => chmodSync(path, mode));
}

/** Creates a directory for data, which the group may read if it may read the directory `like`, whatever the umask is. */
export function makeDataDirectory(path: string, like: string): void {
  const { mode } = statSync(like);
  mkdirSync(path, { mode: 0o700 });
  if ((mode & GROUP_READS) !== 0) chmodSync(path, (statSync(path).mode & 0o7000) | 0o750);
}
