/**
 * Finds the processes that guacamole may send signals to: those that this process started, and those that work in the member's data
 * directory, by its device and inode. It does not matter how the directory is mounted or linked, or where it was moved.
 *
 * Nothing else identifies a process. Another container can have the same path, with a PostgreSQL of the same name and command line. And
 * an id in a file can belong to another process in another PID namespace, or by now in this one.
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { assert } from "../base/assert.ts";
import type { Brand } from "../base/brand.ts";

/** Identifies a directory by its device and inode. */
export type DirectoryId = Brand<string, "DirectoryId">;

/** Identifies a process for ever, even if its id is used again. */
export interface StartedProcess {
  readonly pid: number;
  /** In clock ticks since boot. */
  readonly startTicks: number;
}

/** A process that guacamole may send signals to, with its directory. */
export interface OwnProcess extends StartedProcess {
  readonly directory: DirectoryId;
}

/** Links are followed. Null: the directory does not exist or cannot be inspected. */
export function directoryId(path: string): DirectoryId | null {
  try {
    // Not every inode number fits into a double.
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}` as DirectoryId;
  } catch (error) {
    if (isGoneOrHidden(error)) return null;
    throw error;
  }
}

/** The working directory of a process. Null: the process has ended, or cannot be inspected. */
export function workingDirectoryOf(pid: number): DirectoryId | null {
  return directoryId(`/proc/${pid}/cwd`);
}

/** The process, if it works in the directory. */
export function processIn(directory: DirectoryId, pid: number): OwnProcess | null {
  const stat = processStat(pid);
  if (stat === null || workingDirectoryOf(pid) !== directory) return null;
  return { pid, startTicks: startTicksIn(stat), directory };
}

/** The process, if it is a `postgres` that works in the directory, as all of PostgreSQL's processes do. */
export function postgresIn(directory: DirectoryId, pid: number): OwnProcess | null {
  // The name first: another process's working directory may be on a disk that hangs.
  return processName(pid) === "postgres" && !isInRehearsalDir(pid) ? processIn(directory, pid) : null;
}

/** Of a member's directory in a `rehearsal-dir`. Its copy is `data` in there. */
export function rehearsalDirectoryName(systemIdentifier: string, member: string): string {
  return `guacamole-rehearsal-${systemIdentifier}-${encodeURIComponent(member)}`;
}

/** That disk may hang. Reading the link does not ask it, but following the link does. */
function isInRehearsalDir(pid: number): boolean {
  try {
    return /\/guacamole-rehearsal-\d*-[^/]+\/data(?: \(deleted\))?$/.test(readlinkSync(`/proc/${pid}/cwd`));
  } catch (error) {
    if (isGoneOrHidden(error)) return false;
    throw error;
  }
}

/** `allPostgresIn` for a rehearsal's copy. It waits for that disk, so no supervisor calls it. */
export function rehearsedPostgresIn(directory: DirectoryId): readonly OwnProcess[] {
  return allProcesses().flatMap((pid) =>
    processName(pid) === "postgres" ? (processIn(directory, pid) ?? []) : [],
  );
}

function allProcesses(): readonly number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}

/** Every live `postgres` of the directory, including the postmaster. It takes some milliseconds. */
export function allPostgresIn(directory: DirectoryId): readonly OwnProcess[] {
  return allProcesses().flatMap((pid) => postgresIn(directory, pid) ?? []);
}

/** The children of a postmaster. Much quicker than `allPostgresIn` on a host with many processes, but it may miss one while others end. */
export function postgresChildrenOf({ pid, directory }: OwnProcess): readonly OwnProcess[] {
  return childIdsOf(pid)?.flatMap((child) => postgresIn(directory, child) ?? []) ?? allPostgresIn(directory);
}

/** Null: the process has ended, or this kernel does not list children. */
export function childIdsOf(pid: number): readonly number[] | null {
  const children = readProcess(pid, `task/${pid}/children`);
  return children === null ? null : (children.match(/\d+/g) ?? []).map(Number);
}

/** The children of a process, by the process table alone: no disk is asked. None if it has ended. */
export function childrenOf({ pid, startTicks }: StartedProcess): readonly StartedProcess[] {
  if (childOf(pid)?.startTicks !== startTicks) return [];
  return allProcesses().flatMap((each) => {
    const stat = processStat(each);
    return stat !== null && Number(stat[1]) === pid ? [{ pid: each, startTicks: startTicksIn(stat) }] : [];
  });
}

/** Whether a process of this group works in the directory. The group's leader may have ended. */
export function hasGroupIn(directory: DirectoryId, group: number): boolean {
  return allProcesses().some(
    (pid) => Number(processStat(pid)?.[2]) === group && workingDirectoryOf(pid) === directory,
  );
}

/** Changes whenever the process computes, reads or writes. No disk is asked. */
export function activityOf(pid: number): string {
  const stat = processStat(pid);
  return [pid, stat?.[11], stat?.[12], readProcess(pid, "io")].join();
}

/** The same for all processes of a group, and whenever one begins or ends. */
export function activityOfGroup(group: number): string {
  return allProcesses()
    .filter((pid) => Number(processStat(pid)?.[2]) === group)
    .map(activityOf)
    .join();
}

/** A program that this process has just started. Null: it has ended already. */
export function childOf(pid: number): StartedProcess | null {
  const stat = processStat(pid);
  return stat === null ? null : { pid, startTicks: startTicksIn(stat) };
}

/** Sends a signal to a process of guacamole's. If it has ended, nothing happens, even if its id is used again. */
export function signalOwn(own: OwnProcess, signal: NodeJS.Signals): void {
  const stat = processStat(own.pid);
  if (stat === null || startTicksIn(stat) !== own.startTicks) return;
  const isChild = Number(stat[1]) === process.pid;
  const place = workingDirectoryOf(own.pid);
  assert(
    // A child may not have entered its directory yet, and an ending process has none any more.
    isChild || place === null || place === own.directory,
    "only a process that works in our very data directory gets a signal",
  );
  signalProcess(own, signal);
}

/** Sends a signal to exactly this process, not to a later one with its id. It may have ended. */
export function signalProcess({ pid, startTicks }: StartedProcess, signal: NodeJS.Signals): void {
  const stat = processStat(pid);
  if (stat !== null && startTicksIn(stat) === startTicks) send(pid, signal);
}

/** Sends SIGKILL to a process group that this process has led. It may be gone. */
export function killGroup({ pid, startTicks }: StartedProcess): void {
  const stat = processStat(pid);
  // While the group has a member, no new process gets its number. So if a new process has it, the group is gone.
  if (stat === null || startTicksIn(stat) === startTicks) send(-pid, "SIGKILL");
}

/** The fields of `/proc/<pid>/stat` after the name (which can contain anything), from the state on. Null: no such process. */
export function processStat(
  pid: number,
  of: "process" | "main-thread" = "process",
): readonly string[] | null {
  const text = readProcess(pid, of === "process" ? "stat" : `task/${pid}/stat`);
  return text === null ? null : text.slice(text.lastIndexOf(")") + 2).split(" ");
}

/** When the process started, in clock ticks since boot. */
export function startTicksIn(stat: readonly string[]): number {
  return Number(stat[19]);
}

/** A file of a process in `/proc`. Null: the process has ended, or cannot be inspected. */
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
    | `task/${number}/${"stat" | "io" | "children"}`,
): string | null {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch (error) {
    if (isGoneOrHidden(error)) return null;
    throw error;
  }
}

function processName(pid: number): string | null {
  return readProcess(pid, "comm")?.trim() ?? null;
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ESRCH")) throw error;
  }
}

/** `ESRCH`: the process ended meanwhile. */
const GONE_OR_HIDDEN: ReadonlySet<unknown> = new Set(["ENOENT", "ENOTDIR", "ESRCH", "EACCES", "EPERM"]);

/** Whether reading from /proc failed because the process has ended, or belongs to somebody else. */
export function isGoneOrHidden(error: unknown): boolean {
  return error instanceof Error && "code" in error && GONE_OR_HIDDEN.has(error.code);
}
