/**
 * Finds the processes to which guacamole may send signals. They are the processes that this process has
 * started, and those that work in the member's data directory or spool. The directory is identified by
 * its device and inode, so it does not matter how it is mounted or linked, or where it was moved.
 *
 * Nothing else identifies a process reliably. Another container can have the same path, and a PostgreSQL with
 * the same name and command line. A pid in a file can belong to a process in another PID namespace, or may
 * have been reused in this one.
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { assert } from "../base/assert.ts";
import type { Brand } from "../base/brand.ts";
import { nullOnErrorCode } from "../base/on-error.ts";

/** Identifies a directory by its device and inode. */
export type DirectoryId = Brand<string, "DirectoryId">;

/** Identifies a process permanently, even if its pid is reused. */
export interface StartedProcess {
  readonly pid: number;
  /** When the process started, in clock ticks since boot. */
  readonly startTicks: number;
}

/** A process to which guacamole may send signals, with its working directory. */
export interface OwnProcess extends StartedProcess {
  readonly directory: DirectoryId;
}

/**
 * Returns the device and inode of a directory, following symbolic links. Returns null if the directory does
 * not exist or cannot be inspected.
 */
export function directoryId(path: string): DirectoryId | null {
  // `bigint` is needed because not every inode number fits into a double.
  const stat = unlessGoneOrHidden(() => statSync(path, { bigint: true }));
  return stat === null ? null : (`${stat.dev}:${stat.ino}` as DirectoryId);
}

/** Returns the working directory of a process, or null if the process has exited or cannot be inspected. */
export function workingDirectoryOf(pid: number): DirectoryId | null {
  return directoryId(`/proc/${pid}/cwd`);
}

/** Returns the process with the given pid if `directory` is its working directory, and null otherwise. */
export function processWorkingIn(directory: DirectoryId, pid: number): OwnProcess | null {
  const stat = processStat(pid);
  if (stat === null || workingDirectoryOf(pid) !== directory) return null;
  return { pid, startTicks: startTicksIn(stat), directory };
}

/**
 * Returns the process with the given pid if it is named `postgres` and `directory` is its working directory,
 * as is true for all processes of a PostgreSQL server. Returns null otherwise.
 */
export function postgresIn(directory: DirectoryId, pid: number): OwnProcess | null {
  // The name is checked first, because the working directory of an unrelated process may be on a disk that
  // hangs.
  return processName(pid) === "postgres" && !isInRestoreTestDirectory(pid)
    ? processWorkingIn(directory, pid)
    : null;
}

/**
 * Returns the name of a member's directory inside a `rehearsal-dir`. The restored copy is in its subdirectory
 * `data`.
 */
export function restoreTestDirectoryName(systemIdentifier: string, member: string): string {
  return `guacamole-rehearsal-${systemIdentifier}-${encodeURIComponent(member)}`;
}

/**
 * Checks whether a process works in a copy inside a `rehearsal-dir`, whose disk may hang. Reading the link
 * `/proc/<pid>/cwd` does not access that disk, but following the link would.
 */
function isInRestoreTestDirectory(pid: number): boolean {
  const directory = unlessGoneOrHidden(() => readlinkSync(`/proc/${pid}/cwd`)) ?? "";
  return /\/guacamole-rehearsal-\d*-[^/]+\/data(?: \(deleted\))?$/.test(directory);
}

/**
 * Does the same as `allPostgresIn`, but also finds the processes of a restore test's copy in a
 * `rehearsal-dir`. It can block on that disk, so the supervisor never calls it.
 */
export function restoreTestPostgresIn(directory: DirectoryId): readonly OwnProcess[] {
  return allProcesses().flatMap((pid) =>
    processName(pid) === "postgres" ? (processWorkingIn(directory, pid) ?? []) : [],
  );
}

export function allProcesses(): readonly number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}

/**
 * Returns every running `postgres` process of the directory, including the postmaster. The scan takes a few
 * milliseconds.
 */
export function allPostgresIn(directory: DirectoryId): readonly OwnProcess[] {
  return allProcesses().flatMap((pid) => postgresIn(directory, pid) ?? []);
}

/**
 * Returns the pgBackRest processes that a server has left with this spool. They work in `/`, so they are
 * recognized by the variable that they have inherited, if its path leads to the same directory for them.
 */
export function pgbackrestSpoolingIn(spool: string): readonly StartedProcess[] {
  const usesSpool = (pid: number) =>
    processName(pid) === "pgbackrest" &&
    readProcess(pid, "environ")?.split("\0").includes(`PGBACKREST_SPOOL_PATH=${spool}`) === true &&
    directoryId(`/proc/${pid}/root${spool}`) === directoryId(spool);
  return allProcesses().flatMap((pid) => (usesSpool(pid) ? (startedProcessOf(pid) ?? []) : []));
}

/**
 * Returns the child processes of a postmaster. This is much quicker than `allPostgresIn` on a host with many
 * processes, but it may miss a child while other children exit.
 */
export function postgresChildrenOf({ pid, directory }: OwnProcess): readonly OwnProcess[] {
  return childIdsOf(pid)?.flatMap((child) => postgresIn(directory, child) ?? []) ?? allPostgresIn(directory);
}

/**
 * Returns the pids of a process's children. Returns null if the process has exited, or if this kernel does
 * not list children.
 */
export function childIdsOf(pid: number): readonly number[] | null {
  const children = readProcess(pid, `task/${pid}/children`);
  return children === null ? null : (children.match(/\d+/g) ?? []).map(Number);
}

/**
 * Returns the children of a process from the process table, without accessing any disk. The list is empty if
 * the process has exited.
 */
export function childrenOf({ pid, startTicks }: StartedProcess): readonly StartedProcess[] {
  if (startedProcessOf(pid)?.startTicks !== startTicks) return [];
  return allProcesses().flatMap((each) => {
    const stat = processStat(each);
    return stat !== null && Number(stat[1]) === pid ? [{ pid: each, startTicks: startTicksIn(stat) }] : [];
  });
}

/**
 * Checks whether any process of a process group works in the directory. The group's leader may have exited.
 */
export function isProcessGroupWorkingIn(directory: DirectoryId, group: number): boolean {
  return allProcesses().some(
    (pid) => Number(processStat(pid)?.[2]) === group && workingDirectoryOf(pid) === directory,
  );
}

/** Returns a value that changes whenever the process uses CPU time, reads or writes. No disk is accessed. */
export function activityFingerprintOf(pid: number): string {
  const stat = processStat(pid);
  return [pid, stat?.[11], stat?.[12], readProcess(pid, "io")].join();
}

/**
 * Returns a value that changes whenever any process of a process group uses CPU time, reads, writes, starts
 * or exits.
 */
export function groupActivityFingerprintOf(group: number): string {
  return allProcesses()
    .filter((pid) => Number(processStat(pid)?.[2]) === group)
    .map(activityFingerprintOf)
    .join();
}

/**
 * Returns the identity of a process, typically one that this process has just started. Returns null if the
 * process has already exited.
 */
export function startedProcessOf(pid: number): StartedProcess | null {
  const stat = processStat(pid);
  return stat === null ? null : { pid, startTicks: startTicksIn(stat) };
}

/**
 * Sends a signal to one of guacamole's own processes. If the process has exited, nothing happens, even if its
 * pid has been reused.
 */
export function signalOwnProcess(target: OwnProcess, signal: NodeJS.Signals): void {
  const stat = processStat(target.pid);
  if (stat === null || startTicksIn(stat) !== target.startTicks) return;
  const isChild = Number(stat[1]) === process.pid;
  const workingDirectory = workingDirectoryOf(target.pid);
  assert(
    // A child may not have changed to its directory yet, and an exiting process no longer has a working
    // directory.
    isChild || workingDirectory === null || workingDirectory === target.directory,
    "only a process that works in our very data directory gets a signal",
  );
  signalProcess(target, signal);
}

/**
 * Sends a signal to exactly the given process, and never to a later one with the same pid. The process may
 * have exited.
 */
export function signalProcess({ pid, startTicks }: StartedProcess, signal: NodeJS.Signals): void {
  const stat = processStat(pid);
  if (stat !== null && startTicksIn(stat) === startTicks) sendSignal(pid, signal);
}

/**
 * Sends SIGKILL to the process group that the given process leads or has led. The group may no longer exist.
 */
export function killGroup({ pid, startTicks }: StartedProcess): void {
  const stat = processStat(pid);
  // A group's id is not reused as a pid while the group has a member. So if a different process has that pid,
  // the group no longer exists.
  if (stat === null || startTicksIn(stat) === startTicks) sendSignal(-pid, "SIGKILL");
}

/**
 * Returns the fields of `/proc/<pid>/stat` from the state on, or null if there is no such process. The
 * process name before the state is skipped, because it can contain any character.
 */
export function processStat(
  pid: number,
  scope: "process" | "main-thread" = "process",
): readonly string[] | null {
  const text = readProcess(pid, scope === "process" ? "stat" : `task/${pid}/stat`);
  return text === null ? null : text.slice(text.lastIndexOf(")") + 2).split(" ");
}

/**
 * Returns for how long this process's main thread has been ready to run without getting a processor, in
 * total. Returns 0 if the kernel does not measure that.
 */
export function processorWaitMs(): number {
  const [, waitedNs = 0] = readProcess(process.pid, `task/${process.pid}/schedstat`)?.split(" ") ?? [];
  return Number(waitedNs) / 1e6;
}

/** Returns when the process started, in clock ticks since boot. */
export function startTicksIn(stat: readonly string[]): number {
  return Number(stat[19]);
}

/**
 * Reads one of a process's files in `/proc`. Returns null if the process has exited or cannot be inspected.
 */
export function readProcess(
  pid: number,
  file:
    | "stat"
    | "status"
    | "io"
    | "comm"
    | "wchan"
    | "cmdline"
    | "environ"
    | `task/${number}/${"stat" | "io" | "children" | "schedstat"}`,
): string | null {
  return unlessGoneOrHidden(() => readFileSync(`/proc/${pid}/${file}`, "utf8"));
}

function processName(pid: number): string | null {
  return readProcess(pid, "comm")?.trim() ?? null;
}

export function sendSignal(pid: number, signal: NodeJS.Signals): void {
  nullOnErrorCode(["ESRCH"], () => process.kill(pid, signal));
}

/**
 * The error codes for a process that has exited or may not be inspected. `ESRCH` means that the process
 * exited during the read.
 */
const GONE_OR_HIDDEN = ["ENOENT", "ENOTDIR", "ESRCH", "EACCES", "EPERM"];

/** Returns the result of `read`, or null if the process in `/proc` has exited or belongs to another user. */
export function unlessGoneOrHidden<T>(read: () => T): T | null {
  return nullOnErrorCode(GONE_OR_HIDDEN, read);
}
