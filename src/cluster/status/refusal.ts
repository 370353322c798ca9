/**
 * Describes a PostgreSQL that runs, but refuses new sessions for a reason that has nothing to do with the
 * connecting role.
 */
import type { Lsn } from "../../base/lsn.ts";

export type RefusalCause =
  /** The server's shared memory files in `/dev/shm` were removed. */
  | "memory"
  /** The server's Unix socket was removed. Clients can still connect by TCP. */
  | "socket"
  /**
   * The Unix socket was removed, and the server could not create another, because the directory is missing or
   * not writable.
   */
  | "socket-directory"
  /** A file is missing or damaged, or the host lacks something that the server needs. */
  | "fault"
  /** The server has run out of connections, memory or file descriptors. */
  | "full"
  /** Somebody has started a shutdown, and the server waits for its sessions to finish. */
  | "stopping";

export interface Refusal {
  readonly cause: RefusalCause;
  /** PostgreSQL's error message, or a description of the finding. */
  readonly why: string;
}

export interface LastingRefusal extends Refusal {
  readonly forMs: number;
  /** On a primary: an LSN by which any WAL that has caused the refusal has ended. Absent if it is unknown. */
  readonly writtenLsn?: Lsn;
}

/**
 * How long a refusal must last before guacamole acts on it. A server that is just exiting removes its socket,
 * too.
 */
export const REFUSAL_GRACE_MS = 4_000;

/** Checks whether a restart of PostgreSQL on the same data removes the refusal. */
export function isCuredByRestart({ cause }: Refusal): boolean {
  return cause === "memory" || cause === "socket";
}

/**
 * Checks whether the refusal locks out every application. A full server does not: sessions come and go there,
 * and a load balancer that took the server for down would terminate the sessions that work.
 */
export function refusesAllClients(refusal: Refusal | undefined): refusal is Refusal {
  return refusal?.cause === "memory" || refusal?.cause === "fault" || refusal?.cause === "stopping";
}
