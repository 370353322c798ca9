/** What a member has found to stand in the way of applications, outside guacamole. Only unresolved names affect decisions (`failover/risks.ts`). */
import type { Lsn } from "../../base/lsn.ts";

export interface Obstacles {
  /** Host names of other members that this host cannot resolve. Absent: there are none. */
  readonly names?: readonly UnresolvedName[];
  /** Absent: this standby streams, has not tried for long, or gets a connection to the primary. */
  readonly upstream?: UpstreamRefusal;
  /** Only from a primary. Absent: far from it. */
  readonly wraparound?: Wraparound;
  /** Only from a primary. Absent: the horizon moves, or no rows pile up behind it. */
  readonly horizon?: HeldHorizon;
  /** The oldest on a standby, while the primary reports one. Absent: there is none, or an older release. */
  readonly holder?: Holder;
}

/** The member's test login waits for a lock, and another way into the server shows that it works. */
export interface LockWait {
  /** Null: not known. */
  readonly catalog: string | null;
  /** Null: not known, or a prepared transaction. */
  readonly holderPid: number | null;
}

export interface UnresolvedName {
  readonly host: string;
  readonly why: string;
  /** This host connects to the addresses that the name last had, so no change of primary fails for it. Absent: it cannot, or an older release. */
  readonly isRemembered?: true;
}

/** A connection like the WAL receiver's fails. */
export interface UpstreamRefusal {
  /** host:port. */
  readonly address: string;
  /** In libpq's words. */
  readonly why: string;
}

/** PostgreSQL is about to assign no more IDs of one kind, because VACUUM has not frozen the oldest. */
export interface Wraparound {
  readonly kind: "transaction" | "multixact";
  /** The one with the oldest ID. */
  readonly database: string;
  /** How many more are assigned. */
  readonly left: number;
  /** What keeps VACUUM from freezing. Null: nothing is known to. */
  readonly holder: Holder | null;
}

export interface Holder {
  readonly kind: "prepared" | "slot" | "session" | "standby";
  /** The transaction's identifier, the slot's name, the process id, or the standby's `application_name`. */
  readonly name: string;
  readonly database: string | null;
  /** Of a session. Absent, like `xid`: an older release. */
  readonly role?: string | null;
  /** The oldest transaction whose rows it needs. */
  readonly xid?: string;
}

/** VACUUM has had to keep the rows of the same old transaction for long, while rows were changed. */
export interface HeldHorizon {
  readonly forMs: number;
  readonly holder: Holder;
}

/** A physical slot that has a horizon. */
export interface HoldingSlot {
  readonly name: string;
  readonly restartLsn: Lsn | null;
  readonly isActive: boolean;
  /** Its user has logical slots. */
  readonly holdsCatalogs: boolean;
}

/** The database with the oldest ID of a kind, and how many were assigned since. */
export interface OldestId {
  readonly database: string;
  readonly age: number;
}

export interface IdAges {
  readonly transaction: OldestId;
  readonly multixact: OldestId;
  /** The oldest. */
  readonly holder: (Holder & { readonly age: number }) | null;
  /** Rows that were updated or deleted, in all databases, since their statistics began. */
  readonly changedRows: number;
  readonly holdingSlots: readonly HoldingSlot[];
}

/** The horizon at the first look that showed it. */
export interface Standstill {
  readonly xid: string;
  readonly sinceMs: number;
  readonly changedRows: number;
}

/** Longer than most reports and dumps take. */
const STILL_MS = 3_600_000;
/** Rows tell whether a database is idle. Transaction IDs do not: the member's own commits for an archive use some. */
const CHANGED_ROWS_MIN = 10_000;

/** Updates the record. Null: nothing holds the horizon. */
export function seeStandstill(
  before: Standstill | null,
  { holder, changedRows }: IdAges,
  nowMs: number,
): Standstill | null {
  if (holder?.xid === undefined) return null;
  if (before?.xid !== holder.xid) return { xid: holder.xid, sinceMs: nowMs, changedRows };
  // Statistics may be reset.
  return { ...before, changedRows: Math.min(before.changedRows, changedRows) };
}

/** Null: it is no harm yet. */
export function heldHorizonOf(
  still: Standstill | null,
  { holder, changedRows }: IdAges,
  nowMs: number,
): HeldHorizon | null {
  if (still === null || holder === null) return null;
  const forMs = Math.round(nowMs - still.sinceMs);
  return forMs >= STILL_MS && changedRows - still.changedRows >= CHANGED_ROWS_MIN ? { forMs, holder } : null;
}

/** At this age PostgreSQL stops: three million before the IDs wrap around. */
const AGE_MAX = 2 ** 31 - 1 - 3_000_000;
/** About where PostgreSQL's own last resort begins (`vacuum_failsafe_age`). */
const LEFT_TOLD = 500_000_000;
/** A VACUUM that can freeze all but so many IDs ends the danger, so nothing younger is to blame. */
const HOLDER_AGE_MIN = 1_000_000_000;

/** Null: there are plenty of both kinds. */
export function wraparoundOf({ transaction, multixact, holder }: IdAges): Wraparound | null {
  const kind = multixact.age > transaction.age ? "multixact" : "transaction";
  const { database, age } = kind === "multixact" ? multixact : transaction;
  const left = Math.max(0, AGE_MAX - age);
  if (left > LEFT_TOLD) return null;
  return { kind, database, left, holder: holder !== null && holder.age >= HOLDER_AGE_MIN ? holder : null };
}

/** Without multixact IDs only some statements fail: those that lock a row together with another transaction. */
export function stopsWrites(wraparound: Wraparound | undefined): boolean {
  return wraparound?.kind === "transaction" && wraparound.left === 0;
}
