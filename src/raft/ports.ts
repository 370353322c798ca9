/** The interfaces through which Raft uses the disk and the network. */
import type { LogIndex, Term } from "../base/ids.ts";
import type { Entry, EntryId, HardState, IndexedConfig, Message, SnapshotMeta } from "./engine/message.ts";

/** Raft's state as a log store has it on disk when the member starts. */
export interface StoredRaft {
  readonly hard: HardState;
  /**
   * The last entry that was compacted away. The log starts after this entry. Its index is 0 if nothing was
   * compacted.
   */
  readonly floor: EntryId;
  /**
   * The Raft configuration that was in effect at the last entry that was compacted away (`floor`). Null if
   * none was ever stored.
   */
  readonly floorConfig: IndexedConfig | null;
  /** Every Raft configuration in the log entries after `floor`, committed or not, in ascending order. */
  readonly configs: readonly IndexedConfig[];
  readonly last: EntryId;
  /** The applied index. It is stored in the same transaction as the state machine's changes. */
  readonly applied: LogIndex;
  /**
   * A joining member may not campaign before this index is committed, because until then it replays old
   * configurations. With 0, the member may campaign at once.
   */
  readonly promotableFrom: LogIndex;
}

/**
 * The storage that Raft needs. `store/` implements it with SQLite, and the simulator with an array that loses
 * whatever was not synced. All calls are synchronous, and in a running member they come only from the Raft
 * worker thread.
 */
export interface LogStore {
  load(): StoredRaft;
  /**
   * Returns entries from `first` on: at most `countMax` entries and about `bytesMax` bytes, but always at
   * least one entry. The result stays short of both limits only at the end of the log.
   */
  read(first: LogIndex, countMax: number, bytesMax: number): readonly Entry[];
  /**
   * Returns the term of the entry at `index`, or null if the index is not in the log. The term of the last
   * entry that was compacted away is known too.
   */
  termAt(index: LogIndex): Term | null;
  /**
   * Stores a batch in one transaction:
   * 1. Installs the snapshot.
   * 2. Removes the conflicting entries from `entries[0].index` on, and appends the new entries.
   * 3. Stores the hard state.
   * 4. Applies `committed` to the state machine, and stores the applied index.
   *
   * If the batch has `mustSync`, it is durable on return. Otherwise it is durable at the latest with the next
   * batch that has `mustSync`.
   *
   * @returns the state machine's replies, one for each committed *command* entry, in order.
   * @throws on any disk error. The caller must then exit the process, and must not retry (ATC'20, "Can
   * applications recover from fsync failures?").
   */
  commit(batch: StoreBatch): readonly Applied[];
  /**
   * Removes the applied entries up to `upTo` in one transaction, and stores the Raft configuration that was
   * in effect at the last removed entry.
   *
   * @returns the log's new floor, which is the last entry that was compacted away.
   */
  compact(upTo: LogIndex): EntryId;
}

export interface StoreBatch {
  /**
   * A snapshot that replaces the state machine and the whole log, before the rest of this batch is stored.
   * Null if there is none.
   */
  readonly snapshot: StagedSnapshot | null;
  readonly entries: readonly Entry[];
  /** The term, vote and commit index to store. Null if they have not changed. */
  readonly hard: HardState | null;
  /** The committed entries to apply. They are on disk already, or are written by this batch. */
  readonly committed: readonly Entry[];
  /**
   * Whether the batch must be synced. If false, a power failure may undo the batch. Such a batch never
   * contains a vote or a new entry. It only records what was committed and applied, which can be recovered
   * from the log and the other members.
   */
  readonly mustSync: boolean;
}

/** A snapshot that has arrived completely. */
export interface StagedSnapshot {
  readonly meta: SnapshotMeta;
  /** The snapshot's contents, in a form that only the store interprets. */
  readonly content: unknown;
}

/** The result of applying one committed command entry. */
export interface Applied {
  readonly index: LogIndex;
  readonly term: Term;
  /** The state machine's reply, as a JSON value. */
  readonly reply: unknown;
}

/** The network that Raft needs. Messages can be lost or reordered. Calls never block and never throw. */
export interface Transport {
  send(message: Message): void;
}
