/** A PostgreSQL that runs, and refuses new sessions for a reason that has nothing to do with the role that asks. */
import type { Lsn } from "../../base/lsn.ts";

export type RefusalCause =
  /** Its files in `/dev/shm` were removed. */
  | "memory"
  /** Its Unix socket was removed. Clients still get in by TCP. */
  | "socket"
  /** The same, and it could not make another: the directory is gone, or not writable. */
  | "socket-directory"
  /** A file is missing or damaged, or the host lacks something. */
  | "fault"
  /** It has no connection, memory or file descriptor left. */
  | "full"
  /** Somebody has begun to shut it down, and it waits for its sessions. */
  | "stopping";

export interface Refusal {
  readonly cause: RefusalCause;
  /** PostgreSQL's message, or what was seen. */
  readonly why: string;
}

export interface LastingRefusal extends Refusal {
  readonly forMs: number;
  /** Of a primary: WAL that has caused it ends here at the latest. Absent: not known. */
  readonly writtenLsn?: Lsn;
}

/** After this time a refusal is acted on. A server that ends removes its socket, too. */
export const REFUSAL_MS_MAX = 4_000;

/** A new server on the same data does not have it. */
export function isCuredByRestart({ cause }: Refusal): boolean {
  return cause === "memory" || cause === "socket";
}

/**
 * No application gets in. A full server is not among these: sessions come and go there, and a load balancer that took it for down would
 * end those that work.
 */
export function keepsAllOut(refusal: Refusal | undefined): refusal is Refusal {
  return refusal?.cause === "memory" || refusal?.cause === "fault" || refusal?.cause === "stopping";
}
