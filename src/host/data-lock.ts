/**
 * The lock that allows only one guacamole process to use a member's `data-dir`, and the rule for which
 * process yields to another.
 */

import { closeSync, existsSync, ftruncateSync, mkdirSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { nullOnError } from "../base/on-error.ts";
import { err, ok, type Result } from "../base/result.ts";
import { StoreError } from "../store/store-error.ts";
import { tryLock } from "../supervisor/process/libc.ts";
import { isSameProcess, processStartTicks } from "../supervisor/process/process-table.ts";
import { type StartedProcess, signalProcess } from "../system/own-processes.ts";

export interface DataLockOptions {
  readonly dataDir: string;
  /**
   * Whether this process is a stand-in: the supervisor has started it in place of a member process that
   * exited or hung.
   */
  readonly isStandIn: boolean;
  readonly clock: Clock;
  /** Called once, just before a stand-in that holds the lock is asked to exit. */
  readonly onReplaceStandIn: (pid: number) => void;
}

/** The contents of the lock file. */
interface LockHolder {
  readonly pid: number;
  readonly startTicks: number | null;
  readonly isStandIn: boolean;
}

/**
 * How long to wait for a member process that the supervisor has started (a stand-in) to release the lock. A
 * member exits within a second or two after SIGTERM.
 */
const STAND_IN_EXIT_MS_MAX = 10_000;
const POLL_MS = 20;

/**
 * Takes the lock of a data directory. The lock is released when the process exits, for whatever reason.
 *
 * A stand-in, which is a member that a supervisor has started, yields to a member that was started in any
 * other manner. systemd does not know the stand-in, so it could not stop or upgrade it, and would treat each
 * of its own attempts to start the member as a failure. PostgreSQL and its supervisor keep running meanwhile,
 * as at every restart of a member.
 *
 * @returns the descriptor of the lock file, which must stay open, or a message for the user on why the lock
 * is not available.
 */
export async function lockDataDirectory(options: DataLockOptions): Promise<Result<number, string>> {
  const { dataDir, isStandIn, clock, onReplaceStandIn } = options;
  const path = join(dataDir, "lock");
  let file: number;
  try {
    mkdirSync(dataDir, { recursive: true, mode: 0o700 });
    file = openSync(path, "a", 0o600);
  } catch (error) {
    const why = messageOf(error);
    return err(
      `data-dir ${dataDir} cannot be written: ${why}. Make it writable for this user, or set data-dir`,
    );
  }
  const untilMs = clock.nowMs() + STAND_IN_EXIT_MS_MAX;
  let signalledProcess: StartedProcess | null = null;
  while (!tryLock(file)) {
    const holder: StartedProcess | null = signalledProcess ?? temporaryLockHolder(path);
    if (isStandIn || holder === null || clock.nowMs() >= untilMs) {
      closeSync(file);
      return err(`another guacamole process uses data-dir ${dataDir}: each member needs one of its own`);
    }
    if (signalledProcess === null) {
      onReplaceStandIn(holder.pid);
      signalProcess(holder, "SIGTERM");
      signalledProcess = holder;
    }
    await clock.sleep(POLL_MS);
  }
  const self: LockHolder = { pid: process.pid, startTicks: processStartTicks(process.pid), isStandIn };
  ftruncateSync(file);
  writeSync(file, `${JSON.stringify(self)}\n`);
  return ok(file);
}

/**
 * Returns the process that holds the lock, if it is a member that the supervisor has started (a stand-in).
 * Returns null for any other holder, or if the holder has not written the lock file yet.
 */
function temporaryLockHolder(path: string): StartedProcess | null {
  const holder = nullOnError(() => parseJson(readFileSync(path, "utf8")) as Partial<LockHolder> | null);
  const { pid, startTicks = null, isStandIn } = holder ?? {};
  if (isStandIn !== true || pid === undefined || startTicks === null) return null;
  // If the process that wrote the file has exited, its PID may belong to another process.
  return isSameProcess(pid, startTicks) ? { pid, startTicks } : null;
}

/**
 * Runs `body` while holding the lock that a running member holds, so that no member starts meanwhile. Returns
 * an error if a member is running.
 */
export async function withDataLock<T>(
  dataDir: string,
  body: () => Promise<Result<T, string>>,
): Promise<Result<T, string>> {
  if (!existsSync(dataDir))
    return err(`${dataDir} does not exist: name the member's data-dir, or create it first`);
  return catchStorageErrors(async () => {
    const lock = openSync(join(dataDir, "lock"), "a", 0o600);
    try {
      if (!tryLock(lock)) return err(`guacamole runs on ${dataDir}: stop it first`);
      return await body();
    } finally {
      closeSync(lock);
    }
  });
}

/**
 * Runs `body`, and returns errors of the store and of the system as a result. Any other error is a bug, and
 * is thrown.
 */
export async function catchStorageErrors<T>(
  body: () => Promise<Result<T, string>> | Result<T, string>,
): Promise<Result<T, string>> {
  try {
    return await body();
  } catch (error) {
    const isExpected = error instanceof StoreError || (error instanceof Error && "code" in error);
    if (isExpected) return err(error.message);
    throw error;
  }
}
