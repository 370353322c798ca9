/**
 * The settings that a member requests for its host's PgBouncer, and what the supervisor reports about that
 * PgBouncer (`roadmap/0023-pooler.md`).
 */

import type { Upstream } from "../managed-settings.ts";
import type { BudgetUse } from "./budget.ts";
import type { PortClosedReason } from "./listening.ts";
import type { PoolerAccess } from "./pooler-access.ts";
import type { PoolerSpec } from "./pooler-spec.ts";
import type { RefusedRole } from "./refusals.ts";

/** A database name with this suffix is routed to a standby. */
export const READ_SUFFIX = "_ro";

/**
 * The pattern of the names for which PgBouncer's configuration file can have a line. It means the same in
 * JavaScript and in PostgreSQL.
 */
export const PGBOUNCER_NAME_PATTERN = "^[A-Za-z0-9_.-]{1,63}$";

/** The section `[pooler]` of the host's configuration file. */
export interface PoolerHost {
  /** The path of PgBouncer's executable. If null, `pgbouncer` is searched for. */
  readonly program: string | null;
  readonly listen: { readonly host: string; readonly port: number };
  /** The `host:port` to which clients connect. */
  readonly advertise: string;
}

/** A member's PostgreSQL, to which a pooler can route clients. */
export interface PooledServer extends Upstream {
  readonly member: string;
}

/** A database of the primary. */
export interface PooledDatabase {
  readonly name: string;
  readonly oid: number;
  /**
   * True if the database allows connections. A database that allows none is listed too, because its name is
   * still taken.
   */
  readonly isOpen: boolean;
}

/** The poolers that forward query cancellations to each other, identified by PgBouncer's `peer_id`. */
export interface PoolerPeers {
  readonly ownId: number;
  readonly others: readonly { readonly id: number; readonly host: string; readonly port: number }[];
}

export interface PoolerSettings {
  readonly host: PoolerHost;
  readonly spec: PoolerSpec;
  /** If set, server connections are reset after each transaction. */
  readonly resets?: true;
  readonly primary: PooledServer;
  /** The server for readers. It is the primary while no standby can serve them. */
  readonly standby: PooledServer;
  /** Set in a standby cluster, where `primary` is a standby too. */
  readonly isReadOnly?: true;
  /**
   * Says that every member sets the parameter `CUT_OFF_PARAMETER` when it is cut off as primary. In settings
   * that were stored without it, any read-only default may mean that the primary is fenced.
   */
  readonly marksFence?: true;
  /**
   * Set while DNS fails. PgBouncer is then given the servers' `addresses`, and cannot verify their host
   * names. If absent, PgBouncer resolves the names.
   */
  readonly avoidsNames?: true;
  /**
   * The heartbeat timeout. No client is disconnected because a server is unresponsive for up to this time.
   * Absent in settings that were stored without it.
   */
  readonly patienceMs?: number;
  /** The servers among which the supervisor searches for the primary while its member is down. */
  readonly servers: readonly PooledServer[];
  /**
   * The poolers that forward query cancellations to each other. Absent in settings that were stored without
   * them.
   */
  readonly peers?: PoolerPeers;
  readonly access: PoolerAccess;
  /** The revision of the `pg_hba.conf` rules from which `access` is derived. Null for the default rules. */
  readonly rulesRevision: number | null;
  /**
   * The generation of the spec for which the rules in `access` are valid. Absent in settings that were
   * stored without it.
   */
  readonly generation?: number;
  /** The cluster to which the rules in `access` belong. Absent in settings that were stored without it. */
  readonly clusterId?: string;
  /** Set if another pooler follows this pooler in the connection string. */
  readonly hasLaterPooler?: true;
  /**
   * Set if every other pooler has reported that no client has asked it for a read-only database name
   * (`NAME_ro`). If absent, another pooler may have had such clients.
   */
  readonly othersHaveNoReaders?: true;
}

/**
 * A pause, during which new transactions wait. The supervisor ends the pause `ms` after it first received
 * this `id`, whatever later requests say.
 */
export interface PoolerPause {
  readonly id: string;
  readonly ms: number;
  /**
   * Set if the primary still serves, so that there is time to let running logins to it finish. If absent, the
   * primary is gone.
   */
  readonly isPlanned?: true;
}

/**
 * The state of a pooler:
 * - `serving`: a test query through the pooler has reached a primary that is not read-only.
 * - `read-only`: the test query has reached a standby of a standby cluster.
 * - `paused`: clients wait for a primary.
 * - `failing`: PgBouncer runs, but the test query has failed for some seconds.
 * - `closed`: the pooler does not listen, so that clients go to another pooler.
 * - `down`: PgBouncer does not run.
 * - `unknown`: the supervisor has not reported yet, or not for some seconds.
 */
export type PoolerState =
  "starting" | "serving" | "read-only" | "paused" | "failing" | "closed" | "down" | "unknown";

/** The pooler's part of a member's status. */
export interface PoolerStatus {
  readonly state: PoolerState;
  /** The pooler's `host:port`. */
  readonly address: string;
  /**
   * Why the pooler is `failing`, `closed` or `down`, with the remedy, or why it runs with older settings.
   * Absent if nothing is wrong.
   */
  readonly problem?: string;
  /** Why the port is closed. Absent unless the state is `closed`. */
  readonly closedFor?: PortClosedReason;
  /** Set if the last test query through the pooler has failed, even if `state` does not show that yet. */
  readonly hasFailed?: true;
  /**
   * Set if no client has asked the pooler for a database name with `READ_SUFFIX`. If absent, a client has
   * done so, or that is unknown.
   */
  readonly hasNoReaders?: true;
  /** PgBouncer's version. Absent if it is unknown. */
  readonly version?: string;
  /**
   * The members to which the pooler routes writers and readers, as PgBouncer shows them. Absent if they are
   * unknown.
   */
  readonly primary?: string;
  readonly standby?: string;
  /** The pooling settings in effect, once PgBouncer has shown that it has read its files. */
  readonly spec?: PoolerSpec;
  /**
   * The revision of the `pg_hba.conf` rules in effect, once PgBouncer has shown that it has read its files.
   */
  readonly rulesRevision?: number | null;
  /** The hash of the server CAs that PgBouncer has read (`trustIdOf`). Absent if it is unknown. */
  readonly trustId?: string;
  /** The roles whose clients the pooler has refused recently. Absent if there are no such roles. */
  readonly turnedAway?: readonly RefusedRole[];
  /** The number of connected clients. `waiting` is the number of those that wait for a server connection. */
  readonly clients: number;
  readonly waiting: number;
  /** The use of the connection budget. Absent if the pooler has not counted the primary's connections. */
  readonly budget?: BudgetUse;
}

/** A row of PgBouncer's `SHOW POOLS`. */
export interface Pool {
  readonly database: string;
  readonly role: string;
  readonly activeClients: number;
  readonly waitingClients: number;
  readonly activeServers: number;
  readonly idleServers: number;
  readonly longestWaitMs: number;
  /** Set if `database` ends with `READ_SUFFIX`, but is the name of a real database. */
  readonly isRealName?: true;
}

/** Checks whether a pool's clients have asked for the readers' name of a database. */
export function isReaderPool({ database, isRealName }: Pool): boolean {
  return database.endsWith(READ_SUFFIX) && isRealName !== true;
}

export interface PoolerReport extends Omit<PoolerStatus, "address"> {
  /**
   * The id of the settings that the supervisor received last. Null if this supervisor has received no
   * settings.
   */
  readonly settingsId: string | null;
  /** The first `POOLS_MAX` pools of applications. */
  readonly pools: readonly Pool[];
  /**
   * Counters since the supervisor started: the pauses, the pauses that the supervisor's own timer had to end,
   * and the unexpected exits of PgBouncer.
   */
  readonly counts: { readonly pauses: number; readonly expiredPauses: number; readonly crashes: number };
}

export const POOLS_MAX = 200;

/**
 * The longest wait for a primary. After this time clients are better served by errors, and readers by their
 * standby.
 */
export const PAUSE_MS_MAX = 30_000;

/**
 * How long a pooler may take to pause, or to send its readers to another server, however short the timeout
 * for transactions is.
 */
export const DRAIN_MS_MIN = 2_000;

/** A transaction that runs through a pooler. */
export interface PooledTransaction {
  /** The process id of the transaction's PostgreSQL backend. */
  readonly pid: number;
  readonly role: string;
  readonly database: string;
  /** The client's address, and in `application` its `application_name`. Each is empty if it is unknown. */
  readonly client: string;
  readonly application: string;
}
