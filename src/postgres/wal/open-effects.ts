/**
 * Tracks the effects of uncommitted transactions that are visible when a recovery stops. For example, `DROP
 * DATABASE` removes its files before its commit, so a recovery that stops just before the commit has already
 * lost the database.
 *
 * The caller passes in the WAL records that the recovery replays, and then some of the records after them.
 * This file does no I/O.
 */
import type { Lsn } from "../../base/lsn.ts";
import type { DecodedRecord } from "./record-meaning.ts";

/** Something that a transaction has done, and that is visible although the transaction has not committed. */
export interface UncommittedEffect {
  /**
   * What the transaction has done:
   * - `mark`: `DROP DATABASE` has marked its database as invalid.
   * - `removal`: the files of a database or of a tablespace are removed.
   * - `lock`: a table is locked exclusively, so nobody can read it on a standby.
   * - `other`: something that destroys nothing, such as copying the files of a database that is being moved,
   *   or preparing a transaction after the recovery target.
   */
  readonly kind: "mark" | "removal" | "lock" | "other";
  readonly xid: number;
  /** The LSN of the WAL record that has the effect. */
  readonly lsn: Lsn;
  /**
   * True if no replayed commit follows the effect, and no transaction is prepared between the effect and the
   * target. A recovery that stops before the effect then loses no commit.
   */
  readonly isAfterLastCommit: boolean;
  /**
   * The latest target time at which a recovery stops before the effect. Null if the WAL shows no such time.
   */
  readonly avoidedAtMs: number | null;
}

type TrackedEffect = Pick<UncommittedEffect, "kind" | "xid" | "lsn"> & { readonly next: NextTransactionEnd };

/**
 * The time of the next record that commits, aborts or prepares a transaction, or null until that record is
 * read. All effects between two such records share one object.
 */
interface NextTransactionEnd {
  atUs: number | null;
}

/** Checks whether one transaction ID is older than another, allowing for wraparound. */
export function xidPrecedes(one: number, other: number): boolean {
  return ((one - other) | 0) < 0;
}

/** Collects the effects of the transactions that are still open, from WAL records in their order. */
export class UncommittedEffectTracker {
  readonly #targetUs: number;
  readonly #lookaheadBytes: number;
  readonly #effectsByXid = new Map<number, TrackedEffect[]>();
  /**
   * The transaction that holds the exclusive lock on each table. PostgreSQL logs every held lock again every
   * few seconds, and only the first record becomes an effect.
   */
  readonly #lockHolders = new Map<string, number>();
  /**
   * The transactions with effects that have committed or aborted. A repeated lock record may follow the
   * commit, and must be ignored.
   */
  readonly #finishedXids = new Set<number>();
  /** The rows of `pg_database` that were recently overwritten in place, and have not been deleted. */
  readonly #overwrittenRows = new Map<string, TrackedEffect>();
  #nextTransactionEnd: NextTransactionEnd = { atUs: null };
  #lastCommitLsn = 0;
  #firstNewXid: number | null = null;
  #isComplete = false;

  /**
   * @param lookaheadBytes the most WAL that lies between the record with which `DROP DATABASE` invalidates a
   * `pg_database` row and the record that deletes the row.
   */
  constructor(targetUs: number, lookaheadBytes: number) {
    this.#targetUs = targetUs;
    this.#lookaheadBytes = lookaheadBytes;
  }

  /**
   * True if every transaction that is still open began after the first record that was read, so that no
   * effect is missing.
   */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** The effects of the open transactions, oldest first. */
  get all(): readonly UncommittedEffect[] {
    return [...[...this.#effectsByXid.values()].flat(), ...this.#overwrittenRows.values()]
      .sort((one, other) => one.lsn - other.lsn)
      .map(({ next: { atUs }, ...effect }) => ({
        ...effect,
        isAfterLastCommit: effect.lsn > this.#lastCommitLsn,
        avoidedAtMs: atUs === null ? null : Math.ceil(atUs / 1_000) - 1,
      }));
  }

  /** Adds a record that the recovery replays. */
  addReplayed(meaning: DecodedRecord, lsn: Lsn): void {
    const next = this.#nextTransactionEnd;
    this.completeEarlierEffects(meaning, lsn);
    switch (meaning.kind) {
      case "commit":
      case "abort":
        if (meaning.kind === "commit") this.#lastCommitLsn = lsn;
        for (const xid of meaning.xids) if (this.#effectsByXid.delete(xid)) this.#finishedXids.add(xid);
        break;
      case "running":
        this.#addRunningXacts(meaning.oldestXid, meaning.nextXid);
        break;
      case "locks":
        for (const { xid, table } of meaning.locks) {
          if (this.#finishedXids.has(xid) || this.#effectsByXid.has(this.#lockHolders.get(table) ?? 0))
            continue;
          this.#lockHolders.set(table, xid);
          this.#add({ kind: "lock", xid, lsn, next });
        }
        break;
      case "overwrite":
        this.#overwrittenRows.set(meaning.row, { kind: "other", xid: 0, lsn, next });
        break;
      case "prepare":
        if (meaning.atUs > this.#targetUs) this.#add({ kind: "other", xid: meaning.xid, lsn, next });
        // A prepared transaction is treated like a commit, because its coordinator may have committed it on
        // other servers.
        else this.#lastCommitLsn = lsn;
        break;
      case "removal":
      case "copy":
        this.#add({ kind: meaning.kind === "copy" ? "other" : "removal", xid: meaning.xid, lsn, next });
        break;
      case "delete":
        break;
    }
  }

  /**
   * Fills in what a WAL record shows about the effects that were read before it. This also works for a record
   * after the end of the recovery. A commit gives the time of those effects, and the deletion of a
   * `pg_database` row shows that `DROP DATABASE` had overwritten the row.
   * @returns whether a further record may still add to an effect.
   */
  completeEarlierEffects(meaning: DecodedRecord, lsn: Lsn): boolean {
    if ("atUs" in meaning) {
      this.#nextTransactionEnd.atUs = meaning.atUs;
      this.#nextTransactionEnd = { atUs: null };
    }
    for (const [row, overwrite] of this.#overwrittenRows) {
      const isDropped = meaning.kind === "delete" && meaning.row === row;
      if (isDropped) this.#add({ ...overwrite, kind: "mark", xid: meaning.xid });
      if (isDropped || lsn - overwrite.lsn > this.#lookaheadBytes) this.#overwrittenRows.delete(row);
    }
    return this.#overwrittenRows.size > 0 || !("xids" in meaning);
  }

  #add(effect: TrackedEffect): void {
    const earlierEffects = this.#effectsByXid.get(effect.xid);
    if (earlierEffects === undefined) this.#effectsByXid.set(effect.xid, [effect]);
    else earlierEffects.push(effect);
  }

  /**
   * Handles a running-transactions record, and forgets the transactions before `oldestXid`. A transaction
   * that was aborted by a crash has no abort record.
   */
  #addRunningXacts(oldestXid: number, nextXid: number): void {
    for (const xids of [this.#effectsByXid, this.#finishedXids])
      for (const xid of xids.keys()) if (xidPrecedes(xid, oldestXid)) xids.delete(xid);
    for (const [table, xid] of this.#lockHolders)
      if (!this.#effectsByXid.has(xid)) this.#lockHolders.delete(table);
    this.#firstNewXid ??= nextXid;
    this.#isComplete ||= !xidPrecedes(oldestXid, this.#firstNewXid);
  }
}
