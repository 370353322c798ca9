import { readFileSync, realpathSync } from "node:fs";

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
