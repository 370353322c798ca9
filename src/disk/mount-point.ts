import { existsSync, readFileSync, realpathSync } from "node:fs";
import { unlessMissingSync } from "./missing.ts";

/**
 * Checks whether this exact directory is a mount point. A bind mount of another directory on the same disk is
 * detected, too.
 */
export function isMountPoint(directory: string): boolean {
  return mountPoints().has(realpathSync(directory));
}

/** Returns the mount points at a directory and below it. */
export function mountPointsUnder(directory: string): readonly string[] {
  const realPath = realpathSync(directory);
  return [...mountPoints()].filter((point) => point === realPath || point.startsWith(`${realPath}/`));
}

/**
 * Returns the mount point of the file system that contains a path. The path must contain no symbolic links,
 * because this function does not access the disk.
 */
export function mountPointOf(path: string): string {
  const enclosingMounts = [...mountPoints()].filter((point) => `${path}/`.startsWith(`${point}/`));
  return enclosingMounts.sort().at(-1) ?? "/";
}

/** Returns why one of the paths is not on the disk that `fstabFile` has for it, or null. */
export function whyNotMounted(paths: readonly string[], fstabFile = "/etc/fstab"): string | null {
  // Mount points that are unrelated to the paths are skipped, because they may hang or be inaccessible to this
  // user.
  const missing = mountPointsInFstab(unlessMissingSync(() => readFileSync(fstabFile, "utf8")) ?? "")
    .filter((mountPoint) => paths.some((path) => liesIn(path, mountPoint)))
    .find((mountPoint) => !existsSync(mountPoint) || !isMountPoint(mountPoint));
  return missing === undefined ? null : `${missing} is in ${fstabFile}, and is not mounted`;
}

/** Returns the mount points in the second field of each line (`fstab(5)`), except for the root. */
function mountPointsInFstab(fstab: string): readonly string[] {
  return fstab
    .split("\n")
    .filter((line) => !line.trimStart().startsWith("#"))
    .map((line) => (line.trim().split(/\s+/)[1] ?? "").replaceAll("\\040", " ").replace(/\/+$/, ""))
    .filter((mountPoint) => mountPoint.startsWith("/"));
}

export const liesIn = (path: string, directory: string) => `${path}/`.startsWith(`${directory}/`);

function mountPoints(): ReadonlySet<string> {
  return mountPointsIn(readFileSync("/proc/self/mountinfo", "utf8"));
}

/**
 * Parses the mount points, which are the fifth field of each line (`proc_pid_mountinfo(5)`). White space and
 * backslashes in that field are escaped as octal numbers.
 */
export function mountPointsIn(mountinfo: string): ReadonlySet<string> {
  const escapedPaths = mountinfo.split("\n").flatMap((line) => line.split(" ")[4] ?? []);
  return new Set(
    escapedPaths.map((escapedPath) =>
      escapedPath.replace(/\\([0-7]{3})/g, (_, digits: string) =>
        String.fromCharCode(Number.parseInt(digits, 8)),
      ),
    ),
  );
}
