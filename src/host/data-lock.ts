/** One process per data directory: which one has it, and which one gives way. */

import { closeSync, existsSync, ftruncateSync, mkdirSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { StoreError } from "../store/store-error.ts";
import { tryLock } from "../supervisor/process/libc.ts";
import { isSameProcess, processStartTicks } from "../supervisor/process/process-table.ts";
import { type StartedProcess, signalProcess } from "../system/own-processes.ts";

export interface DataLockOptions {
  readonly dataDir: string;
  /** The supervisor has started this process in place of a member that ended. */
  readonly isStandIn: boolean;
  readonly clock: Clock;
  /** Called once, if a process that a supervisor started is asked to end. */
  readonly onTakeOver: (pid: number) => void;
}

/** The contents of the lock file. */
interface Holder {
  readonly pid: number;
  readonly startTicks: number | null;
  readonly isStandIn: boolean;
}

/** A member ends within a second or two after it was asked. */
const GIVES_WAY_MS_MAX = 10_000;
const POLL_MS = 20;

/**
 * Takes the lock of a data directory. It ends with the process, however that ends.
 *
 * A member that a supervisor has started gives way to one that was started otherwise. systemd does not know it, could not stop or
 * upgrade it, and would count each of its own attempts as a failure. PostgreSQL and its supervisor continue meanwhile, as at every
 * restart.
 *
 * @returns the open file, which must stay open; or why the lock is not available, for people.
 */
export async function lockDataDirectory(options: DataLockOptions): Promise<Result<number, string>> {
  const { dataDir, isStandIn, clock, onTakeOver } = options;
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
  const untilMs = clock.nowMs() + GIVES_WAY_MS_MAX;
  let asked: StartedProcess | null = null;
  while (!tryLock(file)) {
    const holder: StartedProcess | null = asked ?? standInOf(path);
    if (isStandIn || holder === null || clock.nowMs() >= untilMs) {
      closeSync(file);
      return err(`another guacamole process uses data-dir ${dataDir}: each member needs one of its own`);
    }
    if (asked === null) {
      onTakeOver(holder.pid);
      signalProcess(holder, "SIGTERM");
      asked = holder;
    }
    await clock.sleep(POLL_MS);
  }
  const self: Holder = { pid: process.pid, startTicks: processStartTicks(process.pid), isStandIn };
  ftruncateSync(file);
  writeSync(file, `${JSON.stringify(self)}\n`);
  return ok(file);
}

/** The process with the lock, if a supervisor started it. Null: it was started otherwise, or has not said so yet. */
function standInOf(path: string): StartedProcess | null {
  let holder: Partial<Holder> | null;
  try {
    holder = parseJson(readFileSync(path, "utf8")) as Partial<Holder> | null;
  } catch {
    return null;
  }
  const { pid, startTicks = null, isStandIn } = holder ?? {};
  if (isStandIn !== true || pid === undefined || startTicks === null) return null;
  // If the process of this file has ended, its id may belong to another one.
  return isSameProcess(pid, startTicks) ? { pid, startTicks } : null;
}

/** Holds the lock that a running member holds, so that none starts meanwhile. */
export async function alone<T>(
  dataDir: string,
  body: () => Promise<Result<T, string>>,
): Promise<Result<T, string>> {
  if (!existsSync(dataDir))
    return err(`${dataDir} does not exist: name the member's data-dir, or create it first`);
  return attempt(async () => {
    const lock = openSync(join(dataDir, "lock"), "a", 0o600);
    try {
      if (!tryLock(lock)) return err(`guacamole runs on ${dataDir}: stop it first`);
      return await body();
    } finally {
      closeSync(lock);
    }
  });
}

/** What the directory lacks or refuses is an answer; a fault of ours is none. */
export async function attempt<T>(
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
