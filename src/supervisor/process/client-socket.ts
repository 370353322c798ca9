/**
 * Inspects, closes or keeps open the TCP connection of a PostgreSQL process, through the kernel. This needs
 * no SQL session and no disk access.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { unlessGoneOrHidden } from "../../system/own-processes.ts";
import { keepSocketOpen, shutDownConnectionOf } from "./libc.ts";

export interface ClientSocket {
  /** The number of queued bytes that the other host has not acknowledged. */
  readonly unsentBytes: number;
  /** Roughly how long the other host has not answered any packet. */
  readonly unresponsiveMs: number;
}

const TICK_MS = 10;
/**
 * The time between two TCP keepalive probes. It equals `tcp_keepalives_interval` of a member's replication
 * connection.
 */
const KEEPALIVE_INTERVAL_MS = 1_000;

/**
 * Returns the state of the process's TCP connection. Returns null if the process has exited, or has no TCP
 * connection.
 */
export function clientSocketOf(pid: number): ClientSocket | null {
  const inodes = new Set(socketsOf(pid).map(({ inode }) => inode));
  for (const table of ["tcp", "tcp6"]) {
    const found = findSocket(
      readOr(() => readFileSync(`/proc/${pid}/net/${table}`, "latin1"), ""),
      inodes,
    );
    if (found !== null) return found;
  }
  return null;
}

/**
 * Closes the TCP connections of a process without sending it a signal. Its other sockets stay open, because
 * they may be shared with the postmaster.
 *
 * @returns false if the process has no TCP connection, or if the kernel does not allow copying its
 * descriptors.
 */
export function closeConnectionsOf(pid: number): boolean {
  return socketsOf(pid).filter(({ descriptor }) => shutDownConnectionOf(pid, descriptor)).length > 0;
}

/**
 * Keeps the connections of a process open for `durationMs`, even if the process exits.
 * @returns false if the process has no socket, or if the kernel does not allow copying its descriptors.
 */
export function keepConnectionsOf(pid: number, durationMs: number): boolean {
  const sockets = socketsOf(pid);
  return sockets.length > 0 && sockets.every(({ descriptor }) => keepSocketOpen(pid, descriptor, durationMs));
}

/** The files that a process has open, each with its path. */
export function openFilesOf(pid: number): readonly { readonly descriptor: number; readonly path: string }[] {
  return readOr(() => readdirSync(`/proc/${pid}/fd`), []).map((name) => ({
    descriptor: Number(name),
    path: readOr(() => readlinkSync(`/proc/${pid}/fd/${name}`), ""),
  }));
}

/** Returns all sockets of a process, whatever their address family. */
function socketsOf(pid: number): readonly { readonly descriptor: number; readonly inode: string }[] {
  return openFilesOf(pid).flatMap(({ descriptor, path }) => {
    const inode = /^socket:\[(\d+)\]$/.exec(path)?.[1];
    return inode === undefined ? [] : [{ descriptor, inode }];
  });
}

/**
 * Finds the connection that has one of these inodes.
 * @param table the text of `/proc/net/tcp` or `tcp6`, as described in `proc_net_tcp` of the kernel's
 * documentation.
 */
export function findSocket(table: string, inodes: ReadonlySet<string>): ClientSocket | null {
  for (const line of table.split("\n")) {
    const [, , , , queues = "", timer = "", retransmits = "", , probes, inode = "", , , rto] = line
      .trim()
      .split(/\s+/);
    if (!inodes.has(inode)) continue;
    const timerRemainingMs = Number.parseInt(timer.slice(3), 16) * TICK_MS;
    // Each retransmission waits twice as long as the one before, so all earlier ones together took about as
    // long as the current timeout (`rto`).
    const retransmittingMs =
      Number.parseInt(retransmits, 16) > 0 ? 2 * Number(rto) * TICK_MS - timerRemainingMs : 0;
    return {
      unsentBytes: Number.parseInt(queues, 16),
      unresponsiveMs: Math.max(retransmittingMs, Number(probes) * KEEPALIVE_INTERVAL_MS),
    };
  }
  return null;
}

/**
 * Returns `fallback` if the file in `/proc` is gone or hidden. A process may exit or close a file at any
 * moment, and not every kernel has IPv6.
 */
function readOr<T>(read: () => T, fallback: T): T {
  return unlessGoneOrHidden(read) ?? fallback;
}
