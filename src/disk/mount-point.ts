import { readFileSync, realpathSync } from "node:fs";

/** Whether something is mounted at this very directory, also where that is another directory of the same disk. */
export function isMountPoint(directory: string): boolean {
  return mountPoints().has(realpathSync(directory));
}

/** What is mounted at a directory and below it. */
export function mountPointsUnder(directory: string): readonly string[] {
  const place = realpathSync(directory);
  return [...mountPoints()].filter((point) => point === place || point.startsWith(`${place}/`));
}

/** Where the file system of a path is mounted. The path has no links in it, and the disk is not asked. */
export function mountPointOf(path: string): string {
  const above = [...mountPoints()].filter((point) => `${path}/`.startsWith(`${point}/`));
  return above.sort().at(-1) ?? "/";
}

function mountPoints(): ReadonlySet<string> {
  return mountPointsIn(readFileSync("/proc/self/mountinfo", "utf8"));
}

/** The fifth field of each line (`proc_pid_mountinfo(5)`), in which white space and backslashes stand as octal numbers. */
export function mountPointsIn(mountinfo: string): ReadonlySet<string> {
  const places = mountinfo.split("\n").flatMap((line) => line.split(" ")[4] ?? []);
  return new Set(
    places.map((place) =>
      place.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8))),
    ),
  );
}
