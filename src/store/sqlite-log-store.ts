/**
 * Raft's log store, which is one SQLite file. Each batch is one transaction that contains everything that
 * belongs together: the term and vote, the log entries, the state machine and the applied index.
 *
 * After a crash the file holds a prefix of the committed batches, each of them complete, so these parts
 * always match. A batch with entries, a new term or vote, or a snapshot is synced before `commit` returns. A
 * full disk undoes one batch, and the store can continue. After any other disk error the store accepts no
 * more writes, because nobody knows what is on disk.
 */
import type { Statement } from "bun:sqlite";
import { assert, defined } from "../base/assert.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import type { Outcome } from "../cluster/command.ts";
import type { StoredEvent } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Entry, EntryId, HardState, PlacedConfig } from "../raft/engine/message.ts";
import type { Applied, LogStore, StagedSnapshot, StoreBatch, StoredRaft } from "../raft/ports.ts";
import { chainHash } from "./chain.ts";
import { checkpointIfDue, refuseOtherKey, rewindWal, type StoreDatabase } from "./database.ts";
import { verifyLog } from "./log-check.ts";
import {
  appendEntry,
  entryOf,
  type LogStatements,
  prepareLog,
  writeApplied,
  writeFloor,
  writeHard,
} from "./log-rows.ts";
import { configOf } from "./placed-config.ts";
import { keepReserve } from "./reserve.ts";
import { verifyRows } from "./row-checksum.ts";
import { readSnapshot, type SnapshotFile, writeSnapshotFile } from "./snapshot-file.ts";
import { readRows, replaceRows } from "./snapshot-rows.ts";
import type { StateHash } from "./state-hash.ts";
import { type Rules, StateMachine } from "./state-machine.ts";
import { DiskFullError, isDiskFull, REJOIN, StoreError } from "./store-error.ts";
import { UNSYNCED_COMMITS_MAX } from "./wal-check.ts";

/**
 * The store's in-memory summary of the log on disk. A transaction updates the summary as it writes, and the
 * earlier summary is restored if a full disk undoes the transaction.
 */
interface Position {
  /** The last entry that was compacted away. The log starts after this entry. */
  floor: EntryId;
  floorConfig: PlacedConfig | null;
  /** The chain hash of the floor entry. */
  floorChain: Uint8Array;
  /** The configurations in the log above the floor, in ascending order. */
  configs: readonly PlacedConfig[];
  last: EntryId;
  /** The chain hash of the log's last entry. */
  lastChain: Uint8Array;
  applied: LogIndex;
  hard: HardState;
}

export class SqliteLogStore implements LogStore {
  readonly #database: StoreDatabase;
  readonly #statements: LogStatements;
  readonly #begin: Statement<never, []>;
  readonly #commit: Statement<never, []>;
  readonly #machine: StateMachine;
  readonly #promotableFrom: LogIndex;
  #at: Position;
  #isSyncing = true;
  /** The number of commits since the last synced commit. */
  #unsyncedCount = 0;
  #isBroken = false;

  /**
   * Verifies the database and loads its state.
   * @param expected `beginning` only while a new database's first entries are being written, and otherwise
   * `history`.
   * @throws {StoreError} if the database has no identity, or is damaged.
   */
  constructor(database: StoreDatabase, rules: Rules, expected: "history" | "beginning" = "history") {
    refuseOtherKey(database);
    if (expected === "history") verifyRows(database.raw, database.path);
    this.#database = database;
    this.#statements = prepareLog(database);
    this.#begin = database.raw.prepare("BEGIN IMMEDIATE");
    this.#commit = database.raw.prepare("COMMIT");
    const { stored, floorChain, lastChain, stateHash } = verifyLog(database, this.#statements, expected);
    this.#promotableFrom = stored.promotableFrom;
    this.#at = { ...stored, floorChain, lastChain };
    this.#machine = new StateMachine(database, rules, stored.applied, stateHash);
  }

  /** The applied cluster state. Null before the first command. */
  get state(): ClusterState | null {
    return this.#machine.state;
  }

  get appliedIndex(): LogIndex {
    return this.#at.applied;
  }

  /** The id of the newest event, or 0 if there is no event yet. */
  get lastEventId(): number {
    return this.#machine.lastEventId;
  }

  /** The number of open client sessions, for diagnostics. */
  get sessionCount(): number {
    return this.#machine.sessionCount;
  }

  /**
   * Returns the hash of everything that was applied so far, or null if the cluster state does not exist yet.
   */
  stateHash(): StateHash | null {
    return this.#machine.stateHash();
  }

  /**
   * Returns the state hash after the entry `index` was applied, or null if that hash is not among the recent
   * ones.
   */
  stateHashAt(index: LogIndex): string | null {
    return this.#machine.stateHashAt(index);
  }

  /** Returns up to `countMax` events after `afterId`, oldest first. */
  readEvents(afterId: number, countMax: number): readonly StoredEvent[] {
    return this.#machine.readEvents(afterId, countMax);
  }

  /**
   * Returns the outcome of the command with this id if it is among the latest applied commands, and otherwise
   * null.
   */
  outcomeOf(commandId: string): Outcome | null {
    return this.#machine.outcomeOf(commandId);
  }

  load(): StoredRaft {
    const { floor, floorConfig, configs, last, applied, hard } = this.#at;
    return { floor, floorConfig, configs, last, applied, hard, promotableFrom: this.#promotableFrom };
  }

  read(first: LogIndex, countMax: number, bytesMax: number): readonly Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    // The rows are read in small batches, so that reading the first entries of a large log does not load all
    // of the log into memory.
    while (entries.length < countMax) {
      const portion = Math.min(countMax - entries.length, 64);
      const rows = this.#statements.readLog.all(first + entries.length, portion);
      for (const row of rows) {
        const entry = entryOf(this.#database, row);
        if (entry === null) throw damagedEntry(this.#database, row.idx);
        bytes += entry.data.byteLength;
        if (entries.length > 0 && bytes > bytesMax) return entries;
        entries.push(entry);
      }
      if (rows.length < portion) break;
    }
    return entries;
  }

  termAt(index: LogIndex): Term | null {
    const { floor, last } = this.#at;
    if (index === floor.index) return floor.term;
    if (index === last.index) return last.term;
    if (index < floor.index || index > last.index) return null;
    return this.#placeInLog(index).term as Term;
  }

  /**
   * Stores a batch in one transaction (see `LogStore.commit`).
   * @throws {DiskFullError} if the disk is full. Nothing of the batch was stored then, and the store can
   * continue.
   * @throws any other disk error. The store accepts no more writes then, and the process must exit.
   */
  commit(batch: StoreBatch): readonly Applied[] {
    const { snapshot, entries, hard, mustSync } = batch;
    const isPromise = hard !== null && (hard.term !== this.#at.hard.term || hard.vote !== this.#at.hard.vote);
    assert(
      mustSync || (snapshot === null && entries.length === 0 && !isPromise),
      "entries, promises and snapshots wait for the disk",
    );
    return this.#transact(mustSync, () => {
      if (batch.snapshot !== null) this.#install(batch.snapshot);
      if (batch.entries.length > 0) this.#append(batch.entries);
      if (batch.hard !== null) this.#promise(batch.hard);
      assert(this.#at.hard.term >= this.#at.last.term, "no entry is of a term that is not known");
      return batch.committed.length > 0 ? this.#apply(batch.committed) : [];
    });
  }

  /**
   * Removes the applied entries up to `upTo`, and returns the new floor.
   * @throws {DiskFullError} and other disk errors, as `commit` does.
   */
  compact(upTo: LogIndex): EntryId {
    assert(upTo <= this.#at.applied, "only what is applied is compacted away");
    if (upTo <= this.#at.floor.index) return this.#at.floor;
    // A compaction is not synced, because a power failure may undo it without harm.
    return this.#transact(false, () => {
      const { configs, floorConfig } = this.#at;
      const { term, chain } = this.#placeInLog(upTo);
      const floor: EntryId = { index: upTo, term: term as Term };
      const config = configs.findLast(({ index }) => index <= upTo) ?? floorConfig;
      writeFloor(this.#statements, floor, config, chain);
      this.#statements.forgetLog.run(upTo);
      this.#at.floor = floor;
      this.#at.floorConfig = config;
      this.#at.floorChain = chain;
      this.#at.configs = configs.filter(({ index }) => index > upTo);
      return floor;
    });
  }

  /**
   * Writes a snapshot of the state machine at the applied index into a file, with the same bytes on every
   * member. The call blocks until the file is durable.
   *
   * @throws {DiskFullError} if the disk is full. An existing file at `path` is unchanged then.
   */
  writeSnapshot(path: string): SnapshotFile {
    const { applied, configs, floorConfig } = this.#at;
    const config = configs.findLast(({ index }) => index <= applied) ?? floorConfig;
    const identity = defined(this.#statements.readIdentity.get(), "an open store has an identity");
    const header = {
      clusterId: identity.clusterId,
      index: applied,
      term: defined(this.termAt(applied), "the log holds what is applied last, or begins there"),
      config: defined(config, "who votes is known before anything is applied"),
      chain: Buffer.from(this.#chainAt(applied)).toString("hex"),
      stateHash: this.#machine.stateHash()?.hash ?? null,
    };
    try {
      return writeSnapshotFile(path, header, readRows(this.#database));
    } catch (error) {
      throw isDiskFull(error) ? new DiskFullError(path, { cause: error }) : error;
    }
  }

  /**
   * Runs a checkpoint on a full disk, so that the next commits reuse the space that SQLite's WAL file already
   * has.
   */
  reuseSpace(): void {
    assert(!this.#isBroken, "nothing is written after a failed commit");
    this.#sync(true);
    rewindWal(this.#database.raw);
  }

  /**
   * Refills the disk space that the store reserves for a full disk (see `reserve.ts`).
   * @returns whether the reserve is complete and the disk has free space besides.
   */
  keepReserve(): boolean {
    assert(!this.#isBroken, "nothing is written after a failed commit");
    this.#sync(true);
    this.#isBroken = true;
    const hasRoom = keepReserve(this.#database.raw, this.#database.path);
    this.#isBroken = false;
    return hasRoom;
  }

  /** Closes the database. No method may be called afterwards. */
  close(): void {
    this.#isBroken = true;
    this.#database.close();
  }

  #transact<Result>(mustSync: boolean, body: () => Result): Result {
    assert(!this.#isBroken, "nothing is written after a failed commit");
    this.#isBroken = true;
    const { raw } = this.#database;
    // A caller may have opened a transaction already, as when a new database is created together with its
    // identity. That caller then commits or rolls back.
    const isPart = raw.inTransaction;
    const before = { ...this.#at };
    try {
      if (!isPart) {
        this.#sync(mustSync);
        this.#begin.run();
      }
      const result = body();
      this.#machine.flush();
      if (!isPart) {
        this.#commit.run();
        this.#unsyncedCount = this.#isSyncing ? 0 : this.#unsyncedCount + 1;
        checkpointIfDue(raw);
      }
      this.#isBroken = false;
      return result;
    } catch (error) {
      if (!isPart && raw.inTransaction) raw.run("ROLLBACK");
      if (!isDiskFull(error)) throw error;
      this.#at = before;
      this.#machine.reload(before.applied, this.#statements.readApplied.get()?.stateHash ?? null);
      this.#isBroken = false;
      throw new DiskFullError(this.#database.path, { cause: error });
    }
  }

  /**
   * Sets whether the next commits are synced. A power failure can undo the latest unsynced commits, but never
   * an earlier commit without the later ones, because SQLite reads its WAL only up to the first damaged page.
   * At most `UNSYNCED_COMMITS_MAX` commits in a row are unsynced, so that the loss of more commits can be
   * recognised as damage (`wal-check.ts`).
   */
  #sync(isAsked: boolean): void {
    const mustSync = isAsked || this.#unsyncedCount >= UNSYNCED_COMMITS_MAX;
    if (mustSync === this.#isSyncing) return;
    // This statement is not prepared once and reused, because SQLite executes the pragma only while it
    // prepares the statement.
    this.#database.raw.run(`PRAGMA synchronous = ${mustSync ? "FULL" : "NORMAL"}`);
    this.#isSyncing = mustSync;
  }

  #install({ meta, content }: StagedSnapshot): void {
    assert(typeof content === "string", "a staged snapshot is a file");
    const identity = defined(this.#statements.readIdentity.get(), "an open store has an identity");
    const { header, records } = readSnapshot(content, identity.clusterId);
    assert(
      header.index === meta.index && header.term === meta.term && header.config.index === meta.config.index,
      "the snapshot is the one that was announced",
    );
    assert(meta.index > this.#at.applied, "a snapshot never takes the state back");
    replaceRows(this.#database, records);
    const chain = Buffer.from(header.chain, "hex");
    const stateHash = header.stateHash === null ? null : Buffer.from(header.stateHash, "hex");
    this.#statements.truncateLog.run(0);
    const floor: EntryId = { index: meta.index, term: meta.term };
    writeFloor(this.#statements, floor, meta.config, chain);
    writeApplied(this.#statements, meta.index, stateHash);
    this.#at = {
      floor,
      floorConfig: meta.config,
      floorChain: chain,
      configs: [],
      last: floor,
      lastChain: chain,
      applied: meta.index,
      hard: this.#at.hard,
    };
    this.#machine.reload(meta.index, stateHash);
  }

  #promise(hard: HardState): void {
    assert(hard.commit <= this.#at.last.index, "nothing is committed that the log does not hold");
    writeHard(this.#statements, hard);
    this.#at.hard = hard;
  }

  #apply(committed: readonly Entry[]): readonly Applied[] {
    const replies: Applied[] = [];
    for (const entry of committed) {
      assert(entry.index === this.#at.applied + 1, "entries are applied in order, each once");
      assert(entry.index <= this.#at.last.index, "only what the log holds is applied");
      const reply = this.#machine.apply(entry);
      if (reply !== null) replies.push({ index: entry.index, term: entry.term, reply });
      this.#at.applied = entry.index;
    }
    writeApplied(this.#statements, this.#at.applied, this.#machine.hashBytes);
    return replies;
  }

  /**
   * Appends the entries that the log does not have yet, after removing the existing entries from the first
   * conflicting index on.
   */
  #append(entries: readonly Entry[]): void {
    const { floor, last } = this.#at;
    const first = defined(entries[0], "an append has an entry");
    assert(first.index > floor.index, "what was compacted away is never written again");
    assert(first.index <= last.index + 1, "the log has no gap");
    const start = entries.findIndex(({ index, term }) => index > last.index || this.termAt(index) !== term);
    const head = entries[start];
    if (head === undefined) return;
    assert(head.index > this.#at.applied, "what was applied is never replaced");
    let chain = this.#chainAt((head.index - 1) as LogIndex);
    const configs = this.#at.configs.filter(({ index }) => index < head.index);
    if (head.index <= last.index) this.#statements.truncateLog.run(head.index);
    let tail: EntryId = { index: (head.index - 1) as LogIndex, term: head.term };
    for (const entry of entries.slice(start)) {
      const { index, term } = entry;
      assert(index === tail.index + 1, "the log has no gap");
      chain = chainHash(chain, entry);
      appendEntry(this.#database, this.#statements, entry, chain);
      const config = configOf(entry);
      if (config !== null) configs.push(config);
      tail = { index, term };
    }
    this.#at.last = tail;
    this.#at.lastChain = chain;
    this.#at.configs = configs;
  }

  #chainAt(index: LogIndex): Uint8Array {
    if (index === this.#at.last.index) return this.#at.lastChain;
    if (index === this.#at.floor.index) return this.#at.floorChain;
    return this.#placeInLog(index).chain;
  }

  #placeInLog(index: LogIndex): { readonly term: number; readonly chain: Uint8Array } {
    return defined(this.#statements.placeAt.get(index), "the log has no gap");
  }
}

/**
 * Returns the error for an entry that cannot be decrypted, although it was intact when the member started.
 */
function damagedEntry({ path }: StoreDatabase, index: number): StoreError {
  return new StoreError(
    `entry ${index} of the Raft log in ${path} is not what was written. Do not repair it by hand: ${REJOIN}`,
  );
}
