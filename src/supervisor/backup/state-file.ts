/**
 * Stores the encrypted cluster state and the list of tablespace locations in the data directory while a
 * backup runs. So every backup tool copies, verifies and expires these files together with the backup.
 */

import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type EncryptedClusterState, keyIdsOfFile, stateFileName } from "../../cluster/backup/state-keys.ts";
import {
  formatLocationLine,
  PRE_BACKUP_LOCATIONS_FILE,
  tablespaceLocationsOf,
} from "../../postgres/backup/backup-tablespaces.ts";
import { touchDataFile } from "../../postgres/data-files.ts";
import { ENCRYPTED_STATE_CHARACTERS_MAX } from "../socket/line-framing.ts";

/**
 * Runs `backUp` while the state files are in the data directory. Stale files from a crash, a clone or a
 * rewind are removed first, so they never get into the backup.
 */
export async function withStateFile<T>(
  dataDirectory: string,
  state: EncryptedClusterState | undefined,
  backUp: () => Promise<T>,
): Promise<T> {
  removeStateFiles(dataDirectory);
  try {
    const locationLines = [...tablespaceLocationsOf(dataDirectory)].map(([oid, location]) =>
      formatLocationLine(oid, location),
    );
    if (locationLines.length > 0)
      await writeStateFile(join(dataDirectory, PRE_BACKUP_LOCATIONS_FILE), locationLines.join(""));
    if (state !== undefined)
      await writeStateFile(join(dataDirectory, stateFileName(state.keyIds)), state.text);
    return await backUp();
  } finally {
    removeStateFiles(dataDirectory);
  }
}

function writeStateFile(file: string, text: string): Promise<void> {
  touchDataFile(file);
  return writeFile(file, text);
}

/** Removes the state files. No backup may be reading the data directory at that time. */
export function removeStateFiles(dataDirectory: string): void {
  for (const name of existsSync(dataDirectory) ? readdirSync(dataDirectory) : [])
    if (name === PRE_BACKUP_LOCATIONS_FILE || keyIdsOfFile(name) !== null)
      rmSync(join(dataDirectory, name), { force: true });
}

/** Returns the encrypted cluster state from a backup's directory. @throws {Error} if the backup has none. */
export async function readStateFile(backup: string): Promise<string> {
  const name = (await readdir(backup)).find((each) => keyIdsOfFile(each) !== null);
  if (name === undefined) throw new Error("the backup has no cluster state");
  const file = join(backup, name);
  if (statSync(file).size > ENCRYPTED_STATE_CHARACTERS_MAX)
    throw new Error(`${file} is too large for a cluster state`);
  return readFile(file, "utf8");
}
