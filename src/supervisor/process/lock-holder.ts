import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import type { StatePaths } from "../state-directory.ts";
import { processStartTicks } from "./process-table.ts";

/** The present supervisor of a data directory. */
export interface LockHolder {
  readonly pid: number;
  readonly startTicks: number;
  /** A member has started it. Otherwise a service manager, a container or a person did, who would restart it. */
  readonly isOfMember: boolean;
}

/**
 * The process with the lock of the data directory, from `/proc`. Null: there is none, or it is invisible, because it belongs to another
 * user or container.
 */
export function findLockHolder(paths: Pick<StatePaths, "lockFile" | "supervisorLogFile">): LockHolder | null {
  if (!existsSync(paths.lockFile)) return null;
  const lockFile = realpathSync(paths.lockFile);
  const { uid } = userInfo();
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const startTicks = processStartTicks(Number(pid));
    const isVisible = () => uid === 0 || statSync(`/proc/${pid}`).uid === uid;
    if (startTicks === null || !seen(() => isVisible() && hasLocked(pid, lockFile))) continue;
    return { pid: Number(pid), startTicks, isOfMember: isWritingInto(pid, paths.supervisorLogFile) };
  }
  return null;
}

/** In another container the same path is another file. The path is compared first, because other files may be on a disk that hangs. */
function hasLocked(pid: string, lockFile: string): boolean {
  return readdirSync(`/proc/${pid}/fd`).some((file) =>
    seen(
      () =>
        readlinkSync(`/proc/${pid}/fd/${file}`) === lockFile &&
        isSameFile(`/proc/${pid}/fd/${file}`, lockFile) &&
        /^lock:.* FLOCK /m.test(readFileSync(`/proc/${pid}/fdinfo/${file}`, "utf8")),
    ),
  );
}

function isSameFile(one: string, other: string): boolean {
  const [a, b] = [statSync(one, { bigint: true }), statSync(other, { bigint: true })];
  return a.dev === b.dev && a.ino === b.ino;
}

/** A member opens this file as the output of each supervisor that it starts (`spawn.ts`), and renames it when it is long. */
function isWritingInto(pid: string, logFile: string): boolean {
  return (
    existsSync(logFile) && seen(() => readlinkSync(`/proc/${pid}/fd/1`).startsWith(realpathSync(logFile)))
  );
}

/** False if the process has ended meanwhile, or cannot be inspected. */
function seen(look: () => boolean): boolean {
  try {
    return look();
  } catch {
    return false;
  }
}
