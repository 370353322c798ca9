/**
 * Defines what the SQL probe (`postgres/probe.ts`) reports about a running PostgreSQL. The member's loop uses
 * these results.
 */
import type { TimelineId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import type {
  ArchiveFailure,
  IdleSlot,
  PrimaryStatus,
  SharedLimitValues,
  StandbyStatus,
  SuperuserLoginProblem,
  WalSender,
} from "./observation.ts";
import type { NamedSlot } from "./replication/slot-advice.ts";
import type { LockWait } from "./status/obstacles.ts";
import type { ReadOnlyDefaults } from "./status/read-only.ts";
import type { Refusal } from "./status/refusal.ts";

/**
 * The options for one health check, which makes a test connection and, on a primary, may make a test write.
 */
export interface HealthCheckRequest {
  readonly isPrimary: boolean;
  /**
   * Whether the check also finds the parameters with a pending restart, which requires reading every
   * parameter.
   */
  readonly withParameters: boolean;
  /**
   * Whether the check writes a little WAL on a primary. If absent, the check writes unless other sessions
   * have written WAL since the previous check.
   */
  readonly writes?: boolean;
  /**
   * True if there was new WAL since the previous check, so that the catalogs may have changed. If absent, a
   * change is assumed only with `withParameters`.
   */
  readonly isAfterWal?: boolean;
  /**
   * If set, the check's session stays open for the next check. With `any`, the check may also reuse the
   * session of the previous check. If absent, sessions stay open only on a server that logs connections.
   */
  readonly keepsSession?: "new" | "any";
  /**
   * If true, the check also reports whether clients are waiting or rolling back. This is requested only while
   * a disk has a problem.
   */
  readonly withClients?: true;
}

/** The effects that a stalled or full disk may have on the clients of a primary. */
export interface ClientSymptoms {
  /**
   * The statements and logins that are waiting for a disk, or for a process that may be waiting for one. Each
   * has the same identifier at every check.
   */
  readonly waiting: readonly string[];
  /** How many transactions the server has rolled back. */
  readonly rollbacks: number;
}

/**
 * The indicators from a cheap query of an idle server, which decide whether a health check is due. The
 * strings are only meant to be compared with their earlier values.
 */
export interface ChangeIndicators {
  /** A value that changes whenever WAL is written or replayed. */
  readonly wal: string;
  /** A value that changes when a file that logins may need is created or removed. */
  readonly files: string;
  /**
   * A value that changes with a reload, a role's settings, a slot's state or an archiving failure, and when
   * connections run out.
   */
  readonly settings: string;
  /**
   * True if WAL is waiting to be flushed or a process is waiting for a lightweight lock, and no WAL was
   * flushed since the previous probe.
   */
  readonly isFlushOwed: boolean;
  /**
   * True if the postmaster has woken up since the member's last login, as it does for each client that
   * connects.
   */
  readonly isLoginTried: boolean;
  /** Whether `archive_mode` is enabled. */
  readonly archives: boolean;
}

/**
 * The result of a health check. `connection` or `write` is `unknown` if that test was not made, or if the
 * server answered with an error, which shows that it is running.
 */
export interface CheckResult {
  readonly connection: "works" | "failed" | "unknown";
  readonly write: "works" | "failed" | "unknown";
  /** Why a test failed. Null if no test failed. */
  readonly detail: string | null;
  /** The parameters with a pending restart. Absent if this check did not read the parameters. */
  readonly pendingRestart?: readonly string[];
  /**
   * The parameters that must be at least as high on a standby as on its primary, such as `max_connections`.
   * They are reported together with `pendingRestart`.
   */
  readonly limits?: SharedLimitValues;
  /** The unused slots that retain WAL. They are reported together with `pendingRestart`. */
  readonly idleSlots?: readonly IdleSlot[];
  /** The slots that PostgreSQL has invalidated. They are reported together with `pendingRestart`. */
  readonly lostSlots?: readonly NamedSlot[];
  /**
   * The settings that make new sessions read-only, or null if new sessions may write. They are reported
   * together with `pendingRestart`.
   */
  readonly readOnly?: ReadOnlyDefaults | null;
  /** The WAL file that cannot be archived. Null if archiving works, or if there is no archive. */
  readonly archiveFailure?: ArchiveFailure | null;
  /** Why the superuser cannot log in. Null if the login works, and absent if this check did not test it. */
  readonly entry?: SuperuserLoginProblem | null;
  /** Why other roles cannot log in either. Null if they can, and absent if the check did not find out. */
  readonly refusal?: Refusal | null;
  /** Set if the check waited for a lock. */
  readonly lockWait?: LockWait;
  /** The waits and rollbacks of clients. Absent if this check did not read them. */
  readonly clients?: ClientSymptoms;
  /** True if the check opened a new session, instead of reusing one. */
  readonly isAdmitted?: true;
}

/** What a server reports over a replication connection, without a session in any database. */
export interface ReplicationProbeResult {
  readonly isStandby: boolean;
  readonly systemIdentifier: string;
  /** The server's timeline. For a standby, this is the timeline that it replays. */
  readonly timeline: TimelineId;
  /** The end of the server's WAL on `timeline`. */
  readonly lsn: Lsn;
  readonly synchronousStandbyNames: string;
}

export type ProbedStatus =
  | ServerStatus
  /**
   * The server answers, but lets the member into no database. `outside` is what a replication connection
   * shows, or null if that fails too.
   */
  | {
      readonly kind: "closed";
      readonly detail: string;
      readonly outside: ReplicationProbeResult | null;
      /** Why the server refuses other clients too. If absent, it may accept them. */
      readonly refusal?: Refusal;
    };

/**
 * The status of a server that answers queries. It lacks what only the member knows, such as since when a
 * setting has been in effect.
 */
export type ProbedServer =
  | StandbyStatus
  | (Omit<PrimaryStatus, "synchronous" | "ancestors" | "commitWaitMs" | "standbys"> & {
      readonly standbys: readonly WalSender[];
      readonly synchronousStandbyNames: string;
      readonly waitingCommits: readonly string[];
    });

/** What the probe knows about a server, whether or not the server answers queries. */
type ServerStatus =
  | ProbedServer
  /** The server does not accept connections yet. */
  | { readonly kind: "starting"; readonly detail: string }
  /** The server should answer, but does not. */
  | { readonly kind: "unresponsive"; readonly detail: string };
