/**
 * Raft assumes that each member has exactly one disk, which forgets nothing. Two kinds of host have a
 * member's certificate and break that assumption:
 * - A copy of the member's host that runs beside the original. Both would vote.
 * - The member's host after its disk was restored from a snapshot. It has lost votes and log entries that it
 *   had acknowledged.
 *
 * The other members notify such a host, and drop its messages.
 */
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { Connection } from "./connection.ts";
import { PeerError } from "./peer-error.ts";

/** What a member knows about its own process and disk, and about the disks of the other members. */
export interface DiskMismatchEvidence {
  /** A random id of this process, which is new at each start. */
  readonly life: string;
  /** Returns the last index of the Raft log on this member's disk. */
  logIndex(): LogIndex;
  /** Returns the index up to which the Raft log is known to have been on that member's disk. */
  recordedLogIndexOf(id: MemberId): LogIndex;
}

/**
 * Why a host is refused. If its disk was restored, `hadIndex` is the index that its Raft log once reached.
 * `hadIndex` is null if the member already runs on another host.
 */
export interface DiskMismatch {
  readonly hadIndex: LogIndex | null;
}

/** The call that notifies a host that it is a copy, or that its disk was restored from a snapshot. */
export const DISK_MISMATCH_METHOD = "peer.other-disk";
/**
 * The call that tests whether the process behind a connection is still running. Any answer proves that it is.
 */
export const ALIVE_METHOD = "peer.alive";

const NOTIFY_TIMEOUT_MS = 1_000;
const ALIVE_TIMEOUT_MS = 2_000;

/** Returns a mismatch if the peer's Raft log is shorter than it is known to have been, and otherwise null. */
export function detectRestoredDisk(
  { hello, peerId }: Connection,
  diskFacts: DiskMismatchEvidence | undefined,
): DiskMismatch | null {
  if (diskFacts === undefined || hello?.logIndex === undefined) return null;
  const hadIndex = diskFacts.recordedLogIndexOf(peerId);
  return hello.logIndex < hadIndex ? { hadIndex } : null;
}

/**
 * Checks whether the process behind an older connection of a member is still running, after another process
 * of that member has connected. The older process is asked directly, so that no clocks are compared.
 */
export async function isAlive(olderConnection: Connection): Promise<boolean> {
  try {
    await olderConnection.call(ALIVE_METHOD, null, ALIVE_TIMEOUT_MS);
    return true;
  } catch (error) {
    return error instanceof PeerError && error.kind === "refused";
  }
}

/** Notifies the peer of the mismatch, and then closes the connection. */
export function notifyOfDiskMismatch(connection: Connection, mismatch: DiskMismatch): void {
  const close = () => connection.close(`refused: ${describeMismatch(mismatch)}`);
  connection.call(DISK_MISMATCH_METHOD, mismatch, NOTIFY_TIMEOUT_MS).then(close, close);
}

export function parseDiskMismatch(payload: unknown): DiskMismatch {
  const { hadIndex } = (payload ?? {}) as { hadIndex?: unknown };
  return { hadIndex: typeof hadIndex === "number" ? (hadIndex as LogIndex) : null };
}

function describeMismatch({ hadIndex }: DiskMismatch): string {
  return hadIndex === null
    ? "this member already runs on another host, and this host is a copy of it"
    : `it was restored from a snapshot or an older copy: it had the Raft log up to entry ${hadIndex}, and now has less`;
}
