/** What a member wants of its host's PgBouncer, and what the supervisor reports of it (`roadmap/0023-pooler.md`). */

import type { Upstream } from "../managed-settings.ts";
import type { BudgetUse } from "./budget.ts";
import type { ClosedFor } from "./listening.ts";
import type { PoolerAccess } from "./pooler-access.ts";
import type { PoolerSpec } from "./pooler-spec.ts";
import type { TurnedAway } from "./refusals.ts";

/** A database's name with this ending leads to a standby. */
export const READ_SUFFIX = "_ro";

/** The names that PgBouncer's file can have a line for. JavaScript and PostgreSQL read it alike. */
export const WRITABLE_NAME = "^[A-Za-z0-9_.-]{1,63}$";

/** `[pooler]` of the host's file. */
export interface PoolerHost {
  /** Null: `pgbouncer` is looked for. */
  readonly program: string | null;
  readonly listen: { readonly host: string; readonly port: number };
  /** host:port, for clients. */
  readonly advertise: string;
}

/** A member's PostgreSQL. */
export interface PooledServer extends Upstream {
  readonly member: string;
}

/** One of the primary's. */
export interface PooledDatabase {
  readonly name: string;
  readonly oid: number;
  /** It allows connections. A closed one keeps its name. */
  readonly isOpen: boolean;
}

/** The poolers that pass requests to cancel a query on to each other, by PgBouncer's `peer_id`. */
export interface PoolerPeers {
  readonly ownId: number;
  readonly others: readonly { readonly id: number; readonly host: string; readonly port: number }[];
}

export interface PoolerSettings {
  readonly host: PoolerHost;
  readonly spec: PoolerSpec;
  /** Server connections are reset after each transaction. Absent: they are not, as in release 0.4.0. */
  readonly resets?: true;
  readonly primary: PooledServer;
  /** For readers. It is the primary while no standby can serve them. */
  readonly standby: PooledServer;
  /** The cluster follows a primary elsewhere, so `primary` is a standby too. Absent: it does not. */
  readonly isReadOnly?: true;
  /** Every member sets `FENCE_MARK` when it is cut off. Absent: any read-only default may be a fence. */
  readonly marksFence?: true;
  /** DNS fails, so PgBouncer is given the servers' `addresses`, and cannot verify their names. Absent: it looks the names up. */
  readonly avoidsNames?: true;
  /** A silence of a server for so long ends no client. Absent: an older release. */
  readonly patienceMs?: number;
  /** Where a supervisor without its member looks for the primary. */
  readonly servers: readonly PooledServer[];
  /** Absent: an older release. */
  readonly peers?: PoolerPeers;
  readonly access: PoolerAccess;
  /** Of the rules that `access` follows. Null: the default ones. */
  readonly rulesRevision: number | null;
  /** Of the cluster's settings, for which those rules hold. Absent: an older release. */
  readonly generation?: number;
  /** Whose rules they are. Absent: an older release. */
  readonly clusterId?: string;
  /** Another one follows it in the connection string. Absent: none does. */
  readonly hasLaterPooler?: true;
  /** Each other pooler has said that it has had no reader. Absent: one may have. */
  readonly othersHaveNoReaders?: true;
}

/** New transactions wait. The supervisor ends it `ms` after it first heard of `id`, whatever it is told later. */
export interface PoolerPause {
  readonly id: string;
  readonly ms: number;
  /** The primary still serves, so there is time to let logins to it end. Absent: it is gone. */
  readonly isPlanned?: true;
}

/**
 * `serving`: a query through it has reached a primary that is not read-only. `paused`: clients wait for a primary. `failing`: it runs, and that has not worked for some seconds.
 * `read-only`: the same query has reached a standby of a cluster that follows. `closed`: it does not listen, so that clients go to another. `down`: it does not run. `unknown`: the supervisor has not said, or not for some seconds.
 */
export type PoolerState =
  | "starting"
  | "serving"
  | "read-only"
  | "paused"
  | "failing"
  | "closed"
  | "down"
  | "unknown";

/** Part of a member's status. */
export interface PoolerStatus {
  readonly state: PoolerState;
  /** host:port */
  readonly address: string;
  /** Why it is `failing`, `closed` or `down`, with the way out; or why it runs with older settings. Absent: nothing is wrong. */
  readonly problem?: string;
  /** Absent: it is not `closed`. */
  readonly closedFor?: ClosedFor;
  /** The last query through it has failed, though its state may not say so yet. Absent: it has not. */
  readonly hasFailed?: true;
  /** No client has asked it for a readers' name. Absent: one has, or that is not known. */
  readonly hasNoReaders?: true;
  /** PgBouncer's. Absent: not known. */
  readonly version?: string;
  /** The members that it leads to, as PgBouncer shows it. Absent: not known. */
  readonly primary?: string;
  readonly standby?: string;
  /** What it pools by, once PgBouncer has shown that it read the files. */
  readonly spec?: PoolerSpec;
  /** The same for the rules. */
  readonly rulesRevision?: number | null;
  /** The same for the servers' CAs (`trustIdOf`). Absent: not known, or an older release. */
  readonly trustId?: string;
  /** Absent: none, or an older release. */
  readonly turnedAway?: readonly TurnedAway[];
  /** Connected clients, and those of them that wait for a server connection. */
  readonly clients: number;
  readonly waiting: number;
  /** Absent: it has not counted the primary's connections, or an older release. */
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
}

export interface PoolerReport extends Omit<PoolerStatus, "address"> {
  /** Names the settings that it was told last. Null: this supervisor was told none. */
  readonly settingsId: string | null;
  /** The first `POOLS_MAX` of the applications' pools. */
  readonly pools: readonly Pool[];
  /** Since the supervisor started: pauses, those that its own clock had to end, and unwanted ends of PgBouncer. */
  readonly counts: { readonly pauses: number; readonly expiredPauses: number; readonly crashes: number };
}

export const POOLS_MAX = 200;

/** Without a primary for so long, clients are better served by errors, and readers by their standby. */
export const PAUSE_MS_MAX = 30_000;

/** How long a pooler may take to pause, or to send its readers elsewhere, however little time transactions get. */
export const LEAVE_MS_MIN = 2_000;

/** A transaction that runs through a pooler. */
export interface PooledTransaction {
  /** Of its PostgreSQL process. */
  readonly pid: number;
  readonly role: string;
  readonly database: string;
  /** The client's address, and its `application_name`. Empty: not known. */
  readonly client: string;
  readonly application: string;
}
