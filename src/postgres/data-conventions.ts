/** What is known of a data directory without a look at it: the supervisor's front may import this. */
import type { Stats } from "node:fs";

/** In the data directory, so that it is copied and moved with the data. */
export const MARKER = "guacamole.json";

export const OWNER_ONLY = 0o600;
export const GROUP_READS = 0o040;

/** For a file in this directory (`data-files.ts`). */
export function fileModeIn(directory: Pick<Stats, "mode">): number {
  return OWNER_ONLY | (directory.mode & GROUP_READS);
}
