/**
 * One member is one disk. Two things look like a member and are not: a copy of its host that runs beside it, and its own disk set back to
 * a snapshot, which has forgotten what it promised. Either is told so, and is not spoken with.
 */
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { Connection } from "./connection.ts";
import { PeerError } from "./peer-error.ts";

/** What a member knows of its own disk, and of those of others. */
export interface DiskFacts {
  /** Drawn at each start of the process. */
  readonly life: string;
  /** Where the log ends here, on disk. */
  logIndex(): LogIndex;
  /** As far as the log is known to have been on a member's disk. */
  knownOf(id: MemberId): LogIndex;
}

/** `hadIndex`: it had the log up to there, and has less now; null: the member runs on another host. */
export interface OtherDisk {
  readonly hadIndex: LogIndex | null;
}

/** What a member is told that shows another disk. */
export const OTHER_DISK_METHOD = "peer.other-disk";
/** Whoever answers this lives. */
export const ALIVE_METHOD = "peer.alive";

const TOLD_MS_MAX = 1_000;
const ALIVE_MS_MAX = 2_000;

/** The disk behind a connection has less than it had. */
export function setBack({ hello, peerId }: Connection, own: DiskFacts | undefined): OtherDisk | null {
  if (own === undefined || hello?.logIndex === undefined) return null;
  const hadIndex = own.knownOf(peerId);
  return hello.logIndex < hadIndex ? { hadIndex } : null;
}

/** Whether a connection of another process of the same member is no leftover: it is asked, so no clock decides. */
export async function isAlive(older: Connection): Promise<boolean> {
  try {
    await older.call(ALIVE_METHOD, null, ALIVE_MS_MAX);
    return true;
  } catch (error) {
    return error instanceof PeerError && error.kind === "refused";
  }
}

/** Then closes the connection. */
export function tellOtherDisk(connection: Connection, told: OtherDisk): void {
  const close = () => connection.close(`refused: ${whyOther(told)}`);
  connection.call(OTHER_DISK_METHOD, told, TOLD_MS_MAX).then(close, close);
}

export function parseOtherDisk(payload: unknown): OtherDisk {
  const { hadIndex } = (payload ?? {}) as { hadIndex?: unknown };
  return { hadIndex: typeof hadIndex === "number" ? (hadIndex as LogIndex) : null };
}

function whyOther({ hadIndex }: OtherDisk): string {
  return hadIndex === null
    ? "this member already runs on another host, and this host is a copy of it"
    : `it was restored from a snapshot or an older copy: it had the Raft log up to entry ${hadIndex}, and now has less`;
}
