/** The TCP connection of one of PostgreSQL's processes, as the kernel has it. It takes no session and no disk. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { isGoneOrHidden } from "../../system/own-processes.ts";
import { endConnectionOf, keepOpen } from "./libc.ts";

export interface ClientSocket {
  /** Bytes that the other host has not acknowledged. */
  readonly unsentBytes: number;
  /** For about how long the other host has answered no packet. */
  readonly muteMs: number;
}

const TICK_MS = 10;
/** As `tcp_keepalives_interval` of a member's stream. */
const PROBE_MS = 1_000;

/** Null: the process is gone, or has no such connection. */
export function clientSocketOf(pid: number): ClientSocket | null {
  const inodes = new Set(socketsOf(pid).map(({ inode }) => inode));
  for (const table of ["tcp", "tcp6"]) {
    const found = findSocket(
      orNothing(() => readFileSync(`/proc/${pid}/net/${table}`, "latin1"), ""),
      inodes,
    );
    if (found !== null) return found;
  }
  return null;
}

/**
 * Closes the TCP connections of a process without a signal to it. Its other sockets are left, because they may be shared with the postmaster.
 *
 * @returns false if it has none, or the kernel does not hand them out.
 */
export function closeConnectionsOf(pid: number): boolean {
  return socketsOf(pid).filter(({ descriptor }) => endConnectionOf(pid, descriptor)).length > 0;
}

/** Lets the connections of a process outlive it for a while. @returns false if the kernel does not hand them out. */
export function keepConnectionsOf(pid: number, durationMs: number): boolean {
  const sockets = socketsOf(pid);
  return sockets.length > 0 && sockets.every(({ descriptor }) => keepOpen(pid, descriptor, durationMs));
}

/** The files that a process has open, each with its path. */
export function openFilesOf(pid: number): readonly { readonly descriptor: number; readonly path: string }[] {
  return orNothing(() => readdirSync(`/proc/${pid}/fd`), []).map((name) => ({
    descriptor: Number(name),
    path: orNothing(() => readlinkSync(`/proc/${pid}/fd/${name}`), ""),
  }));
}

/** All its sockets, whatever their family. */
function socketsOf(pid: number): readonly { readonly descriptor: number; readonly inode: string }[] {
  return openFilesOf(pid).flatMap(({ descriptor, path }) => {
    const inode = /^socket:\[(\d+)\]$/.exec(path)?.[1];
    return inode === undefined ? [] : [{ descriptor, inode }];
  });
}

/** @param table as in proc_net_tcp of the kernel's documentation. */
export function findSocket(table: string, inodes: ReadonlySet<string>): ClientSocket | null {
  for (const line of table.split("\n")) {
    const [, , , , queues = "", timer = "", retransmits = "", , probes, inode = "", , , rto] = line
      .trim()
      .split(/\s+/);
    if (!inodes.has(inode)) continue;
    const dueMs = Number.parseInt(timer.slice(3), 16) * TICK_MS;
    // Each try waits twice as long as the one before, so all earlier ones together took about as long as the present one does.
    const triedMs = Number.parseInt(retransmits, 16) > 0 ? 2 * Number(rto) * TICK_MS - dueMs : 0;
    return { unsentBytes: Number.parseInt(queues, 16), muteMs: Math.max(triedMs, Number(probes) * PROBE_MS) };
  }
  return null;
}

/** A process may end, or close a file, at any moment; and not every kernel has IPv6. */
function orNothing<T>(read: () => T, nothing: T): T {
  try {
    return read();
  } catch (error) {
    if (isGoneOrHidden(error)) return nothing;
    throw error;
  }
}
