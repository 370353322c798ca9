/** What transactions have done that shows although they have not committed, by the records that a recovery replays. Pure. */
import type { Lsn } from "../../base/lsn.ts";
import type { Meaning } from "./record-meaning.ts";

export interface Effect {
  /**
   * - `mark`: `DROP DATABASE` has made its database invalid.
   * - `removal`: the files of a database or of a tablespace are gone.
   * - `lock`: nobody reads that table on a standby.
   * - `other`: it takes nothing away, as the files of a database that is being moved, or a transaction that is prepared after the target.
   */
  readonly kind: "mark" | "removal" | "lock" | "other";
  readonly xid: number;
  /** Of its record. */
  readonly lsn: Lsn;
  /** No commit follows it, and nothing that is prepared by the target. So a recovery that stops before it lacks none. */
  readonly isAfterLastCommit: boolean;
  /** The latest time at which a recovery ends without it. Null: the WAL shows none. */
  readonly avoidedAtMs: number | null;
}

type Noted = Pick<Effect, "kind" | "xid" | "lsn"> & { readonly next: NextEnd };

/** Shared by all that is noted between two records that end or prepare a transaction. */
interface NextEnd {
  atUs: number | null;
}

/** Transaction ids go round. */
export function precedes(one: number, other: number): boolean {
  return ((one - other) | 0) < 0;
}

export class OpenEffects {
  readonly #targetUs: number;
  readonly #reachBytes: number;
  readonly #byXid = new Map<number, Noted[]>();
  /** Each lock is written again every few seconds. The first time counts. */
  readonly #holders = new Map<string, number>();
  /** Such a repetition may follow the commit. */
  readonly #released = new Set<number>();
  /** Rows of `pg_database` that were overwritten lately, and not deleted. */
  readonly #overwritten = new Map<string, Noted>();
  #next: NextEnd = { atUs: null };
  #lastCommitLsn = 0;
  #firstNewXid: number | null = null;
  #isComplete = false;

  /** @param reachBytes the deletion of a row follows its mark within so much WAL. */
  constructor(targetUs: number, reachBytes: number) {
    this.#targetUs = targetUs;
    this.#reachBytes = reachBytes;
  }

  /** Every open transaction began after the first record. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** The oldest first. */
  get all(): readonly Effect[] {
    return [...[...this.#byXid.values()].flat(), ...this.#overwritten.values()]
      .sort((one, other) => one.lsn - other.lsn)
      .map(({ next: { atUs }, ...effect }) => ({
        ...effect,
        isAfterLastCommit: effect.lsn > this.#lastCommitLsn,
        avoidedAtMs: atUs === null ? null : Math.ceil(atUs / 1_000) - 1,
      }));
  }

  /** A record that is replayed. */
  note(meaning: Meaning, lsn: Lsn): void {
    const next = this.#next;
    this.noteLater(meaning, lsn);
    switch (meaning.kind) {
      case "commit":
      case "abort":
        if (meaning.kind === "commit") this.#lastCommitLsn = lsn;
        for (const xid of meaning.xids) if (this.#byXid.delete(xid)) this.#released.add(xid);
        break;
      case "running":
        this.#noteRunning(meaning.oldestXid, meaning.nextXid);
        break;
      case "locks":
        for (const { xid, table } of meaning.locks) {
          if (this.#released.has(xid) || this.#byXid.has(this.#holders.get(table) ?? 0)) continue;
          this.#holders.set(table, xid);
          this.#add({ kind: "lock", xid, lsn, next });
        }
        break;
      case "overwrite":
        this.#overwritten.set(meaning.row, { kind: "other", xid: 0, lsn, next });
        break;
      case "prepare":
        if (meaning.atUs > this.#targetUs) this.#add({ kind: "other", xid: meaning.xid, lsn, next });
        // Its coordinator may have committed it elsewhere.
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

  /** A record after the end of the recovery may tell what an earlier one was. @returns whether a further one may. */
  noteLater(meaning: Meaning, lsn: Lsn): boolean {
    if ("atUs" in meaning) {
      this.#next.atUs = meaning.atUs;
      this.#next = { atUs: null };
    }
    for (const [row, noted] of this.#overwritten) {
      const isMark = meaning.kind === "delete" && meaning.row === row;
      if (isMark) this.#add({ ...noted, kind: "mark", xid: meaning.xid });
      if (isMark || lsn - noted.lsn > this.#reachBytes) this.#overwritten.delete(row);
    }
    return this.#overwritten.size > 0 || !("xids" in meaning);
  }

  #add(effect: Noted): void {
    const others = this.#byXid.get(effect.xid);
    if (others === undefined) this.#byXid.set(effect.xid, [effect]);
    else others.push(effect);
  }

  /** A transaction that a crash has ended has no record of that. */
  #noteRunning(oldestXid: number, nextXid: number): void {
    for (const xids of [this.#byXid, this.#released])
      for (const xid of xids.keys()) if (precedes(xid, oldestXid)) xids.delete(xid);
    for (const [table, xid] of this.#holders) if (!this.#byXid.has(xid)) this.#holders.delete(table);
    this.#firstNewXid ??= nextXid;
    this.#isComplete ||= !precedes(oldestXid, this.#firstNewXid);
  }
}
