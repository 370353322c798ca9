import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import { nullOnError } from "../../base/on-error.ts";
import type { StatePaths } from "../state-directory.ts";
import { processStartTicks } from "./process-table.ts";

/** The supervisor process that currently holds the lock of a data directory. */
export interface LockHolder {
  readonly pid: number;
  readonly startTicks: number;
  /**
   * True if a member started this supervisor. Otherwise a service manager, a container or a person started
   * it, and is responsible for restarting it.
   */
  readonly isOfMember: boolean;
}

/**
 * Finds the process that holds the lock of the data directory, by searching `/proc`. Returns null if there is
 * none, or if the process is invisible because it belongs to another user or container.
 */
export function findLockHolder(paths: Pick<StatePaths, "lockFile" | "supervisorLogFile">): LockHolder | null {
  if (!existsSync(paths.lockFile)) return null;
  const lockFile = realpathSync(paths.lockFile);
  const { uid } = userInfo();
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const startTicks = processStartTicks(Number(pid));
    const isVisible = () => uid === 0 || statSync(`/proc/${pid}`).uid === uid;
    // The process may have exited meanwhile, or this user may not inspect it.
    if (startTicks === null || !nullOnError(() => isVisible() && holdsLockOn(pid, lockFile))) continue;
    return { pid: Number(pid), startTicks, isOfMember: isStdoutLogFile(pid, paths.supervisorLogFile) };
  }
  return null;
}

/**
 * Checks whether the process holds the lock on `lockFile`. The inode is compared too, because the same path
 * is another file in another container. The path is compared first, because the process's other files may be
 * on a disk that hangs.
 */
function holdsLockOn(pid: string, lockFile: string): boolean {
  return readdirSync(`/proc/${pid}/fd`).some((file) =>
    nullOnError(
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

/**
 * Checks whether the process's standard output is the supervisor's log file. A member opens that file as the
 * output of each supervisor that it starts (`spawn.ts`). It renames the file when it is large, so only the
 * start of the path is compared.
 */
function isStdoutLogFile(pid: string, logFile: string): boolean {
  return (
    existsSync(logFile) &&
    nullOnError(() => readlinkSync(`/proc/${pid}/fd/1`).startsWith(realpathSync(logFile))) === true
  );
}
