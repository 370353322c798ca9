import { statSync } from "node:fs";

/** Changes when one of these is written, replaced or given another mode, or a directory gets or loses an entry. It reads none of them. */
export function stampOf(paths: readonly string[]): string {
  let stamp = "";
  for (const path of paths) {
    const stat = statSync(path, { throwIfNoEntry: false });
    stamp += stat === undefined ? "," : `${stat.ino} ${stat.ctimeMs} ${stat.size},`;
  }
  return stamp;
}
