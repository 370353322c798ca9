import { statSync } from "node:fs";

/**
 * Returns a fingerprint of the paths from `stat`, without reading their contents. The fingerprint changes
 * when a file is written, replaced or given another mode, or when a directory gains or loses an entry.
 */
export function statFingerprintOf(paths: readonly string[]): string {
  let stamp = "";
  for (const path of paths) {
    const stat = statSync(path, { throwIfNoEntry: false });
    stamp += stat === undefined ? "," : `${stat.ino} ${stat.ctimeMs} ${stat.size},`;
  }
  return stamp;
}
