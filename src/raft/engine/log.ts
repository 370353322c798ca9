import { assert, defined } from "../../base/assert.ts";
import type { LogIndex, Term } from "../../base/ids.ts";
import type { LogStore } from "../ports.ts";
import type { Entry, EntryId } from "./message.ts";

/** The part of the log store that the engine reads. The store never returns entries that are not durable. */
export type LogReader = Pick<LogStore, "read" | "termAt">;

/** The state of the stored log when the engine starts. */
export interface LogStart {
  readonly floor: EntryId;
  readonly last: EntryId;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
}

/**
 * The tail drops its applied entries each time that this many of their bytes have gathered. Their count alone
 * would be no limit, because one entry can hold a whole spec.
 */
export const CACHED_APPLIED_BYTES_MAX = 256 * 1024;

/**
 * The Raft log as the engine sees it. It consists of the entries on disk, and of a tail in memory that takes
 * precedence over them.
 *
 * ```
 *     floor      applied    commit    stable     last
 *       |-----------|----------|---------|---------|
 *       compacted   ^ on disk, read through the port
 *                          |--- tail, in memory ---|
 * ```
 *
 * The *floor* is the last entry that was compacted away, and *stable* is the last entry that is durable. The
 * tail holds every entry that is not durable yet, and some that are. The disk is never read for indexes from
 * the start of the tail on, because after a truncation it holds outdated entries until the next transaction.
 *
 * Invariants: floor <= applied <= commit <= last; stable <= last.
 */
export class RaftLog {
  #floor: EntryId;
  readonly #reader: LogReader;
  readonly #cachedEntriesMax: number;
  #tail: Entry[] = [];
  /** The index of the tail's first entry, or `last + 1` while the tail is empty. */
  #tailFirst: LogIndex;
  /** The payload of the tail's entries that were applied since the applied entries were last dropped. */
  #cachedAppliedBytes = 0;
  #last: EntryId;
  #stable: LogIndex;
  #commit: LogIndex;
  #applied: LogIndex;

  constructor(reader: LogReader, start: LogStart, cachedEntriesMax: number) {
    assert(start.floor.index <= start.applied, "the state machine holds everything that was compacted");
    assert(start.applied <= start.commit, "only committed entries were applied");
    assert(
      start.commit <= start.last.index,
      "every committed entry is in the log (was data lost from the disk?)",
    );
    this.#reader = reader;
    this.#cachedEntriesMax = cachedEntriesMax;
    this.#floor = start.floor;
    this.#last = start.last;
    this.#stable = start.last.index;
    this.#tailFirst = indexAfter(start.last.index);
    this.#commit = start.commit;
    this.#applied = start.applied;
  }

  /** The last entry that was compacted away or replaced by a snapshot. The log starts after this entry. */
  get floor(): EntryId {
    return this.#floor;
  }

  get last(): EntryId {
    return this.#last;
  }

  /** The index up to which the log is durable on this member. */
  get stableIndex(): LogIndex {
    return this.#stable;
  }

  get commitIndex(): LogIndex {
    return this.#commit;
  }

  get appliedIndex(): LogIndex {
    return this.#applied;
  }

  /**
   * Returns the term of the entry at `index`, or null if that entry lies below the floor or does not exist
   * yet. An unknown term is never returned as 0, which would look like a real term.
   */
  termAt(index: LogIndex): Term | null {
    if (index === this.#last.index) return this.#last.term;
    if (index === this.#floor.index) return this.#floor.term;
    if (index < this.#floor.index || index > this.#last.index) return null;
    if (index >= this.#tailFirst) return this.#tailEntryAt(index).term;
    return this.#reader.termAt(index);
  }

  /** Checks whether the log has an entry with this index and term. The floor counts as an entry. */
  hasEntry(id: EntryId): boolean {
    return this.termAt(id.index) === id.term;
  }

  /**
   * Checks whether a log that ends with the entry `other` is at least as up to date as this log (Raft
   * §5.4.1). The later term wins, and with equal terms the longer log wins. Comparing term and length
   * separately would let an outdated candidate win.
   */
  isUpToDate(other: EntryId): boolean {
    return (
      other.term > this.#last.term || (other.term === this.#last.term && other.index >= this.#last.index)
    );
  }

  /**
   * Returns the last entry at or before `from` whose term is at most `term`, or the floor if there is none.
   * If another member's log has `term` at `from`, the two logs cannot agree after the returned entry. So a
   * leader can skip whole terms of a diverged follower in one round trip.
   */
  findLastPossibleMatch(from: LogIndex, term: Term): EntryId {
    let index = Math.min(from, this.#last.index) as LogIndex;
    while (index > this.#floor.index) {
      const entryTerm = this.termAt(index);
      if (entryTerm === null) break;
      if (entryTerm <= term) return { index, term: entryTerm };
      index = previous(index);
    }
    return this.#floor;
  }

  /**
   * Returns at least one entry from `first` on, and further entries within the limits. The result may have
   * fewer entries than the limits allow.
   */
  slice(first: LogIndex, countMax: number, bytesMax: number): readonly Entry[] {
    assert(first > this.#floor.index && first <= this.#last.index, "only entries that exist are read");
    if (first < this.#tailFirst) {
      const count = Math.min(countMax, this.#tailFirst - first);
      const entries = this.#reader.read(first, count, bytesMax);
      assert(entries[0]?.index === first, "the disk holds every durable entry");
      return entries;
    }
    const entries: Entry[] = [];
    let bytes = 0;
    for (let at = first - this.#tailFirst; at < this.#tail.length && entries.length < countMax; at += 1) {
      const entry = defined(this.#tail[at], "the tail has no gap");
      bytes += entry.data.byteLength;
      if (entries.length > 0 && bytes > bytesMax) break;
      entries.push(entry);
    }
    return entries;
  }

  /** Returns the entries that are not durable yet. */
  unstable(): readonly Entry[] {
    return this.#stable >= this.#last.index
      ? []
      : this.#tail.slice(indexAfter(this.#stable) - this.#tailFirst);
  }

  /** Returns the next committed entries that the state machine has not received yet. */
  unapplied(bytesMax: number): readonly Entry[] {
    if (this.#applied >= this.#commit) return [];
    return this.slice(indexAfter(this.#applied), this.#commit - this.#applied, bytesMax);
  }

  /**
   * Appends `entries`, after removing any existing entries from `entries[0].index` on.
   *
   * `entries[0]` must directly follow the last entry of the log, or conflict with an existing entry.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return;
    assert(first.index > this.#commit, "a committed entry is never overwritten");
    assert(first.index <= indexAfter(this.#last.index), "the log has no gap");
    assert(last.index - first.index === entries.length - 1, "appended entries have no gap");
    assert(last.term >= this.#last.term || first.index <= this.#last.index, "terms never go back in the log");
    if (first.index < this.#tailFirst) {
      this.#tail = [];
      this.#tailFirst = first.index;
    } else {
      this.#tail.length = first.index - this.#tailFirst;
    }
    for (const entry of entries) this.#tail.push(entry);
    this.#stable = Math.min(this.#stable, previous(first.index)) as LogIndex;
    this.#last = { index: last.index, term: last.term };
  }

  /** Advances the commit index, which never decreases. @returns true if the commit index grew. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#commit) return false;
    assert(
      index <= this.#last.index,
      "this log holds every entry that this member acknowledged (was data lost from the disk?)",
    );
    this.#commit = index;
    return true;
  }

  /** Records that all entries of the log are on disk. */
  markStable(): void {
    this.#stable = this.#last.index;
    // The tail is trimmed to half of its limit, so that copying it costs O(1) per entry on average.
    if (this.#tail.length > this.#cachedEntriesMax)
      this.#trimTailThrough((this.#last.index - Math.floor(this.#cachedEntriesMax / 2)) as LogIndex);
  }

  markApplied(index: LogIndex): void {
    assert(index >= this.#applied && index <= this.#commit, "only committed entries are applied, in order");
    for (let at = index; at > this.#applied && at >= this.#tailFirst; at = previous(at))
      this.#cachedAppliedBytes += this.#tailEntryAt(at).data.byteLength;
    this.#applied = index;
    if (this.#cachedAppliedBytes <= CACHED_APPLIED_BYTES_MAX) return;
    this.#trimTailThrough(Math.min(index, this.#stable) as LogIndex);
    this.#cachedAppliedBytes = 0;
  }

  /** Records that the entries up to `floor` were removed from disk. */
  compactedTo(floor: EntryId): void {
    assert(floor.index >= this.#floor.index, "the floor never sinks");
    assert(floor.index <= this.#applied, "only what is applied is compacted away");
    assert(this.hasEntry(floor), "the floor is an entry of this log");
    this.#floor = floor;
    this.#trimTailThrough(floor.index);
  }

  /**
   * Replaces the whole log with a snapshot that ends at the given entry. Afterwards the log has no entries,
   * and the snapshot's index is both committed and applied.
   */
  restore({ index, term }: EntryId): void {
    assert(index > this.#commit, "a snapshot never takes back what is committed");
    this.#floor = { index, term };
    this.#last = this.#floor;
    this.#tail = [];
    this.#tailFirst = indexAfter(index);
    this.#stable = index;
    this.#commit = index;
    this.#applied = index;
  }

  #trimTailThrough(index: LogIndex): void {
    const excess = indexAfter(index) - this.#tailFirst;
    if (excess <= 0) return;
    this.#tail = this.#tail.slice(excess);
    this.#tailFirst = indexAfter(index);
  }

  #tailEntryAt(index: LogIndex): Entry {
    return defined(this.#tail[index - this.#tailFirst], "the tail has no gap");
  }
}

/** Returns the index after `index`. */
export function indexAfter(index: LogIndex): LogIndex {
  return (index + 1) as LogIndex;
}

/** Returns the index before `index`. The index 0 stands for the position before the first entry. */
export function previous(index: LogIndex): LogIndex {
  return (index - 1) as LogIndex;
}
