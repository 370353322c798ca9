/**
 * The problems outside guacamole that a member has found, and that hinder applications or will do so. Of
 * these, unresolved host names (`failover/risks.ts`) and a standby's problems with its stream affect decisions.
 */
import type { Lsn } from "../../base/lsn.ts";

export interface Obstacles {
  /** The host names of other members that this host cannot resolve. Absent if there are none. */
  readonly names?: readonly UnresolvedName[];
  /**
   * Why this standby cannot connect to its primary. Absent if it streams, has only just begun to try, or can
   * connect.
   */
  readonly upstream?: UpstreamRefusal;
  /**
   * Why this standby does not stream although it can connect, and the id of the server that has the problem.
   */
  readonly receiver?: ReceiverProblem & { readonly instance: string };
  /** Reported only by a primary. Absent if a wraparound is far away. */
  readonly wraparound?: Wraparound;
  /**
   * Reported only by a primary. Absent if the xmin horizon advances, or if no dead rows accumulate behind it.
   */
  readonly horizon?: HeldHorizon;
  /**
   * The oldest holder of the xmin horizon on a standby, while the primary reports a holder. Absent if there
   * is none.
   */
  readonly holder?: HorizonHolder;
}

/**
 * Reports that the member's test login waits for a lock, while another connection shows that the server
 * works.
 */
export interface LockWait {
  /** The locked catalog. Null if it is unknown. */
  readonly catalog: string | null;
  /** The process that holds the lock. Null if it is unknown, or if a prepared transaction holds the lock. */
  readonly holderPid: number | null;
  /** True if the lock keeps standbys out too, and its holder's commit waits for a standby. */
  readonly awaitsStandby?: true;
}

export interface UnresolvedName {
  readonly host: string;
  readonly why: string;
  /**
   * Set if this host connects to the addresses that the name last had, so that no change of primary fails
   * because of the name. Absent if the host cannot do that.
   */
  readonly isRemembered?: true;
}

/** The failure of a test connection that is made like the WAL receiver's. */
export interface UpstreamRefusal {
  /** The upstream server, as `host:port`. */
  readonly address: string;
  /** libpq's error message. */
  readonly why: string;
}

/** What is known about a WAL receiver that does not stream from an upstream that accepts connections. */
export interface ReceiverProblem {
  /** The WAL receiver's last error. Null if none was found in PostgreSQL's log. */
  readonly error: string | null;
  /**
   * True if the likely cause is another build of the same major version, installed under the running server.
   * Each new WAL receiver loads a library of that build, which may not work with the running one.
   */
  readonly needsRestart: boolean;
  /**
   * Set if the upstream has refused the receiver for lack of a WAL file since the test connection. `error`
   * alone may be old, or from another upstream.
   */
  readonly isRefusedWal?: true;
}

/** Checks whether a WAL receiver's error says that its upstream lacks a WAL file. Only English is recognized. */
export function isMissingSegmentError(error: string | null): boolean {
  return error !== null && /requested WAL segment [0-9A-F]{24} has already been removed/.test(error);
}

/**
 * Reports that PostgreSQL will soon refuse to assign transaction IDs or multixact IDs, because VACUUM has not
 * frozen the oldest ones.
 */
export interface Wraparound {
  readonly kind: "transaction" | "multixact";
  /** The database with the oldest ID. */
  readonly database: string;
  /** How many more IDs PostgreSQL will assign. */
  readonly left: number;
  /** What keeps VACUUM from freezing. Null if no cause is known. */
  readonly holder: HorizonHolder | null;
}

/**
 * Something that holds back the xmin horizon, so that VACUUM can neither remove nor freeze newer row
 * versions.
 */
export interface HorizonHolder {
  readonly kind: "prepared" | "slot" | "session" | "standby";
  /**
   * The prepared transaction's identifier, the slot's name, the session's process ID, or the standby's
   * `application_name`.
   */
  readonly name: string;
  readonly database: string | null;
  /** The role of a session. */
  readonly role: string | null;
  /** The oldest transaction whose row versions the holder needs. */
  readonly xid: string;
}

/**
 * Reports that the xmin horizon has stayed at the same old transaction for a long time, while rows were
 * changed.
 */
export interface HeldHorizon {
  readonly forMs: number;
  readonly holder: HorizonHolder;
}

/** A physical replication slot that has an `xmin` or a `catalog_xmin`. */
export interface XminHoldingSlot {
  readonly name: string;
  readonly restartLsn: Lsn | null;
  readonly isActive: boolean;
  /** True if the slot has a `catalog_xmin`, which means that the standby that uses it has logical slots. */
  readonly holdsCatalogs: boolean;
}

/** The database with the oldest unfrozen ID of one kind, and the number of IDs that were assigned since. */
export interface OldestUnfrozenId {
  readonly database: string;
  readonly age: number;
}

export interface TransactionIdAges {
  readonly transaction: OldestUnfrozenId;
  readonly multixact: OldestUnfrozenId;
  /** The oldest holder of the xmin horizon. */
  readonly holder: (HorizonHolder & { readonly age: number }) | null;
  /** The number of rows that were updated or deleted in all databases since their statistics were reset. */
  readonly changedRows: number;
  readonly holdingSlots: readonly XminHoldingSlot[];
}

/**
 * The present xmin horizon, with the time and the count of changed rows at the first check that showed it.
 */
export interface HorizonStall {
  readonly xid: string;
  readonly sinceMs: number;
  readonly changedRows: number;
}

/**
 * How long the horizon must stay unchanged before it is reported. This is longer than most reports and dumps
 * take.
 */
const HORIZON_STALL_MS_MIN = 3_600_000;
/**
 * How many rows must have changed before an unchanged horizon is reported. Rows show whether a database is
 * idle. Transaction IDs do not, because the member's commits for the WAL archive use some.
 */
const CHANGED_ROWS_MIN = 10_000;

/**
 * Updates the record of how long the xmin horizon has stayed unchanged. Returns null if nothing holds the
 * horizon.
 */
export function trackHorizonStall(
  previous: HorizonStall | null,
  { holder, changedRows }: TransactionIdAges,
  nowMs: number,
): HorizonStall | null {
  if (holder === null) return null;
  if (previous?.xid !== holder.xid) return { xid: holder.xid, sinceMs: nowMs, changedRows };
  // The statistics may have been reset.
  return { ...previous, changedRows: Math.min(previous.changedRows, changedRows) };
}

/** Returns the held horizon to report, or null if it does no harm yet. */
export function heldHorizonOf(
  stall: HorizonStall | null,
  { holder, changedRows }: TransactionIdAges,
  nowMs: number,
): HeldHorizon | null {
  if (stall === null || holder === null) return null;
  const forMs = Math.round(nowMs - stall.sinceMs);
  return forMs >= HORIZON_STALL_MS_MIN && changedRows - stall.changedRows >= CHANGED_ROWS_MIN
    ? { forMs, holder }
    : null;
}

/** PostgreSQL stops assigning IDs at this age, three million IDs before they wrap around. */
const ID_AGE_MAX = 2 ** 31 - 1 - 3_000_000;
/**
 * A wraparound is reported when only this number of IDs remain. That is about where PostgreSQL's failsafe
 * begins (`vacuum_failsafe_age`).
 */
const WARNING_REMAINING_IDS = 500_000_000;
/**
 * A holder younger than this age is not blamed for a wraparound, because a VACUUM that can freeze all older
 * IDs removes the danger.
 */
const HOLDER_AGE_MIN = 1_000_000_000;

/** Returns the approaching wraparound, or null if plenty of IDs of both kinds remain. */
export function wraparoundOf({ transaction, multixact, holder }: TransactionIdAges): Wraparound | null {
  const kind = multixact.age > transaction.age ? "multixact" : "transaction";
  const { database, age } = kind === "multixact" ? multixact : transaction;
  const left = Math.max(0, ID_AGE_MAX - age);
  if (left > WARNING_REMAINING_IDS) return null;
  return { kind, database, left, holder: holder !== null && holder.age >= HOLDER_AGE_MIN ? holder : null };
}

/**
 * Checks whether a wraparound has stopped all writes. Without multixact IDs only some statements fail: those
 * that lock a row together with another transaction.
 */
export function wraparoundStopsWrites(wraparound: Wraparound | undefined): boolean {
  return wraparound?.kind === "transaction" && wraparound.left === 0;
}
