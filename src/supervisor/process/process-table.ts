import {
  allProcesses,
  processStat,
  readProcess,
  type StartedProcess,
  signalProcess,
  startTicksIn,
} from "../../system/own-processes.ts";

/**
 * Reads information about processes from `/proc`. A process that exits during a read is treated as missing.
 */

/**
 * Returns the start time of the process in clock ticks since boot, or null if the process does not exist.
 * Together with the process id, this time identifies a process even if the id is reused.
 */
export function processStartTicks(pid: number): number | null {
  const fields = processStat(pid);
  return fields === null ? null : startTicksIn(fields);
}

/** Returns the id of the parent process, or null if the process `pid` does not exist. */
export function parentOf(pid: number): number | null {
  const fields = processStat(pid);
  return fields === null ? null : Number(fields[1]);
}

/** The title of a PostgreSQL process: `postgres: m2: walreceiver streaming 0/3000148`. */
export function processTitle(pid: number): string | null {
  return readProcess(pid, "cmdline")?.replaceAll("\0", " ").trim() ?? null;
}

/** Whether the process with this start time still runs, and is not a zombie. */
export function isSameProcess(pid: number, startTicks: number | null): boolean {
  const fields = processStat(pid);
  const state = fields?.[0];
  const isAlive = state !== undefined && state !== "Z" && state !== "X";
  return isAlive && startTicksIn(fields ?? []) === startTicks;
}

/** Returns the kernel's state of a process, or null if the process does not exist or has exited. */
export function processState(pid: number): "running" | "stopped" | "uninterruptible" | null {
  const state = processStat(pid)?.[0];
  if (state === undefined || state === "Z" || state === "X") return null;
  if (state === "T" || state === "t") return "stopped";
  return state === "D" ? "uninterruptible" : "running";
}

/** Linux reports processor time in hundredths of a second, whatever the kernel's internal tick is. */
export const TICK_MS = 10;

/**
 * Returns the processor time that a process's main thread has used, and whether that thread is running or
 * waiting for a processor or a disk now. Returns null if the process does not exist.
 */
export function mainThreadOf(pid: number): { readonly usedMs: number; readonly wantsToRun: boolean } | null {
  const fields = processStat(pid, "main-thread");
  if (fields === null) return null;
  return {
    usedMs: (Number(fields[11]) + Number(fields[12])) * TICK_MS,
    wantsToRun: /^[RD]$/.test(fields[0] ?? ""),
  };
}

/** Returns the children of a process that have exited and have not been reaped yet. */
export function zombiesOf(parent: number): readonly number[] {
  return allProcesses().filter((pid) => {
    const fields = processStat(pid);
    return fields !== null && fields[0] === "Z" && Number(fields[1]) === parent;
  });
}

/** Sends SIGKILL to a process. Returns false if the process belongs to another user. */
export function killProcess(started: StartedProcess): boolean {
  try {
    signalProcess(started, "SIGKILL");
    return true;
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "EPERM") return false;
    throw error;
  }
}
