/**
 * File names and modes that hold for every data directory. Nothing in this file touches the disk, so the
 * supervisor's main thread may import it.
 */
import type { Stats } from "node:fs";

/**
 * The name of the marker file that identifies a data directory as a guacamole cluster's. The file is inside
 * the data directory, so that it is copied and moved with the data.
 */
export const DATA_MARKER_FILE = "guacamole.json";

export const OWNER_ONLY_MODE = 0o600;
export const GROUP_READ_BIT = 0o040;

/**
 * Returns the mode for a new file in the directory: the group may read the file if it may read the directory
 * (see `data-files.ts`).
 */
export function fileModeIn(directory: Pick<Stats, "mode">): number {
  return OWNER_ONLY_MODE | (directory.mode & GROUP_READ_BIT);
}
