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
import type { StateHash, StoredEvent } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Entry, EntryId, HardState, IndexedConfig } from "../raft/engine/message.ts";
import type { Applied, LogStore, StagedSnapshot, StoreBatch, StoredRaft } from "../raft/ports.ts";
import { checkpointIfDue, checkpointWal, requireMatchingKey, type StoreDatabase } from "./database.ts";
import { chainHash } from "./hash-chain.ts";
import { verifyLog } from "./log-check.ts";
import {
  appendEntry,
  entryOf,
  type LogStatements,
  prepareLogStatements,
  writeAppliedIndex,
  writeHardState,
  writeLogFloor,
} from "./log-rows.ts";
import { refillDiskReserve } from "./reserve.ts";
import { verifyRows } from "./row-checksum.ts";
import { readSnapshot, type SnapshotFile, writeSnapshotFile } from "./snapshot-file.ts";
import { readRows, replaceRows, type SnapshotRecord } from "./snapshot-rows.ts";
import { StateMachine, type StateMachineRules } from "./state-machine.ts";
import { DiskFullError, isDiskFull, REJOIN_REMEDY, StoreError } from "./store-error.ts";
import { configOf } from "./stored-config.ts";
import { UNSYNCED_COMMITS_MAX } from "./wal-check.ts";

/**
 * The store's in-memory summary of the log on disk. A transaction updates the summary as it writes, and the
 * earlier summary is restored if a full disk undoes the transaction.
 */
interface LogSummary {
  /** The last entry that was compacted away. The log starts after this entry. */
  floor: EntryId;
  floorConfig: IndexedConfig | null;
  /** The chain hash of the floor entry. */
  floorChain: Uint8Array;
  /** The configurations in the log above the floor, in ascending order. */
  configs: readonly IndexedConfig[];
  last: EntryId;
  /** The chain hash of the log's last entry. */
  lastChain: Uint8Array;
  applied: LogIndex;
  hard: HardState;
}

export class SqliteLogStore implements LogStore {
  readonly #database: StoreDatabase;
  readonly #statements: LogStatements;
  readonly #beginStatement: Statement<never, []>;
  readonly #commitStatement: Statement<never, []>;
  readonly #stateMachine: StateMachine;
  readonly #promotableFrom: LogIndex;
  #log: LogSummary;
  #areCommitsSynced = true;
  /** The number of commits since the last synced commit. */
  #unsyncedCount = 0;
  #isBroken = false;

  /**
   * Verifies the database and loads its state.
   * @param expectedContents `beginning` also accepts an empty log, and is used only while a new database's
   * first entries are being written. Otherwise pass `history`.
   * @throws {StoreError} if the database has no identity, or is damaged.
   */
  constructor(
    database: StoreDatabase,
    rules: StateMachineRules,
    expectedContents: "history" | "beginning" = "history",
  ) {
    requireMatchingKey(database);
    if (expectedContents === "history") verifyRows(database.raw, database.path);
    this.#database = database;
    this.#statements = prepareLogStatements(database);
    this.#beginStatement = database.raw.prepare("BEGIN IMMEDIATE");
    this.#commitStatement = database.raw.prepare("COMMIT");
    const { stored, floorChain, lastChain, stateHash } = verifyLog(
      database,
      this.#statements,
      expectedContents,
    );
    this.#promotableFrom = stored.promotableFrom;
    this.#log = { ...stored, floorChain, lastChain };
    this.#stateMachine = new StateMachine(database, rules, stored.applied, stateHash);
  }

  /** The applied cluster state. Null before the first command. */
  get state(): ClusterState | null {
    return this.#stateMachine.state;
  }

  get appliedIndex(): LogIndex {
    return this.#log.applied;
  }

  /** The id of the newest event, or 0 if there is no event yet. */
  get lastEventId(): number {
    return this.#stateMachine.lastEventId;
  }

  /** The number of open client sessions, for diagnostics. */
  get sessionCount(): number {
    return this.#stateMachine.sessionCount;
  }

  /**
   * Returns the hash of everything that was applied so far, or null if the cluster state does not exist yet.
   */
  stateHash(): StateHash | null {
    return this.#stateMachine.stateHash();
  }

  /**
   * Returns the state hash after the entry `index` was applied, or null if that hash is not among the recent
   * ones.
   */
  stateHashAt(index: LogIndex): string | null {
    return this.#stateMachine.stateHashAt(index);
  }

  /** Returns up to `countMax` events after `afterId`, oldest first. */
  readEvents(afterId: number, countMax: number): readonly StoredEvent[] {
    return this.#stateMachine.readEvents(afterId, countMax);
  }

  /**
   * Returns the outcome of the command with this id if it is among the latest applied commands, and otherwise
   * null.
   */
  outcomeOf(commandId: string): Outcome | null {
    return this.#stateMachine.outcomeOf(commandId);
  }

  load(): StoredRaft {
    const { floor, floorConfig, configs, last, applied, hard } = this.#log;
    return { floor, floorConfig, configs, last, applied, hard, promotableFrom: this.#promotableFrom };
  }

  read(first: LogIndex, countMax: number, bytesMax: number): readonly Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    // The rows are read in small batches, so that reading the first entries of a large log does not load all
    // of the log into memory.
    while (entries.length < countMax) {
      const batchSize = Math.min(countMax - entries.length, 64);
      const rows = this.#statements.readLog.all(first + entries.length, batchSize);
      for (const row of rows) {
        const entry = entryOf(this.#database, row);
        if (entry === null) throw damagedEntryError(this.#database, row.idx);
        bytes += entry.data.byteLength;
        if (entries.length > 0 && bytes > bytesMax) return entries;
        entries.push(entry);
      }
      if (rows.length < batchSize) break;
    }
    return entries;
  }

  termAt(index: LogIndex): Term | null {
    const { floor, last } = this.#log;
    if (index === floor.index) return floor.term;
    if (index === last.index) return last.term;
    if (index < floor.index || index > last.index) return null;
    return this.#termAndChainHashAt(index).term as Term;
  }

  /**
   * Stores a batch in one transaction (see `LogStore.commit`).
   * @throws {DiskFullError} if the disk is full. Nothing of the batch was stored then, and the store can
   * continue.
   * @throws any other disk error. The store accepts no more writes then, and the process must exit.
   */
  commit(batch: StoreBatch): readonly Applied[] {
    const { snapshot, entries, hard, mustSync } = batch;
    const hasNewTermOrVote =
      hard !== null && (hard.term !== this.#log.hard.term || hard.vote !== this.#log.hard.vote);
    assert(
      mustSync || (snapshot === null && entries.length === 0 && !hasNewTermOrVote),
      "entries, promises and snapshots wait for the disk",
    );
    return this.#transact(mustSync, () => {
      if (batch.snapshot !== null) this.#installSnapshot(batch.snapshot);
      if (batch.entries.length > 0) this.#append(batch.entries);
      if (batch.hard !== null) this.#storeHardState(batch.hard);
      assert(this.#log.hard.term >= this.#log.last.term, "no entry is of a term that is not known");
      return batch.committed.length > 0 ? this.#apply(batch.committed) : [];
    });
  }

  /**
   * Removes the applied entries up to `upTo`, and returns the new floor.
   * @throws {DiskFullError} and other disk errors, as `commit` does.
   */
  compact(upTo: LogIndex): EntryId {
    assert(upTo <= this.#log.applied, "only what is applied is compacted away");
    if (upTo <= this.#log.floor.index) return this.#log.floor;
    // A compaction is not synced, because a power failure may undo it without harm.
    return this.#transact(false, () => {
      const { configs, floorConfig } = this.#log;
      const { term, chain } = this.#termAndChainHashAt(upTo);
      const floor: EntryId = { index: upTo, term: term as Term };
      const config = configs.findLast(({ index }) => index <= upTo) ?? floorConfig;
      writeLogFloor(this.#statements, floor, config, chain);
      this.#statements.forgetLog.run(upTo);
      this.#log.floor = floor;
      this.#log.floorConfig = config;
      this.#log.floorChain = chain;
      this.#log.configs = configs.filter(({ index }) => index > upTo);
      return floor;
    });
  }

  /**
   * Replaces the cluster state of a stopped member, and forgets its hash.
   * @throws {DiskFullError} and other disk errors, as `commit` does.
   */
  replaceState(state: ClusterState): void {
    this.#transact(true, () => {
      this.#stateMachine.replaceState(state, this.#log.applied);
      writeAppliedIndex(this.#statements, this.#log.applied, null);
    });
  }

  /** Returns all rows of the state machine at the applied index. */
  readRecords(): readonly SnapshotRecord[] {
    return [...readRows(this.#database)];
  }

  /**
   * Writes a snapshot of the state machine at the applied index into a file, with the same bytes on every
   * member. The call blocks until the file is durable.
   *
   * @throws {DiskFullError} if the disk is full. An existing file at `path` is unchanged then.
   */
  writeSnapshot(path: string): SnapshotFile {
    const { applied, configs, floorConfig } = this.#log;
    const config = configs.findLast(({ index }) => index <= applied) ?? floorConfig;
    const identity = defined(this.#statements.readIdentity.get(), "an open store has an identity");
    const header = {
      clusterId: identity.clusterId,
      index: applied,
      term: defined(this.termAt(applied), "the log holds what is applied last, or begins there"),
      config: defined(config, "who votes is known before anything is applied"),
      chain: Buffer.from(this.#chainHashAt(applied)).toString("hex"),
      stateHash: this.#stateMachine.stateHash()?.hash ?? null,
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
  checkpointToReuseWal(): void {
    assert(!this.#isBroken, "nothing is written after a failed commit");
    this.#setSyncMode(true);
    checkpointWal(this.#database.raw);
  }

  /**
   * Refills the disk space that the store reserves for a full disk (see `reserve.ts`).
   * @returns whether the reserve is complete and the disk has free space besides.
   */
  refillDiskReserve(): boolean {
    assert(!this.#isBroken, "nothing is written after a failed commit");
    this.#setSyncMode(true);
    this.#isBroken = true;
    const hasFreeSpace = refillDiskReserve(this.#database.raw, this.#database.path);
    this.#isBroken = false;
    return hasFreeSpace;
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
    const isInOuterTransaction = raw.inTransaction;
    const previousLog = { ...this.#log };
    try {
      if (!isInOuterTransaction) {
        this.#setSyncMode(mustSync);
        this.#beginStatement.run();
      }
      const result = body();
      this.#stateMachine.flush();
      if (!isInOuterTransaction) {
        this.#commitStatement.run();
        this.#unsyncedCount = this.#areCommitsSynced ? 0 : this.#unsyncedCount + 1;
        checkpointIfDue(raw);
      }
      this.#isBroken = false;
      return result;
    } catch (error) {
      if (!isInOuterTransaction && raw.inTransaction) raw.run("ROLLBACK");
      if (!isDiskFull(error)) throw error;
      this.#log = previousLog;
      this.#stateMachine.reload(previousLog.applied, this.#statements.readApplied.get()?.stateHash ?? null);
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
  #setSyncMode(isSyncRequested: boolean): void {
    const mustSync = isSyncRequested || this.#unsyncedCount >= UNSYNCED_COMMITS_MAX;
    if (mustSync === this.#areCommitsSynced) return;
    // This statement is not prepared once and reused, because SQLite executes the pragma only while it
    // prepares the statement.
    this.#database.raw.run(`PRAGMA synchronous = ${mustSync ? "FULL" : "NORMAL"}`);
    this.#areCommitsSynced = mustSync;
  }

  #installSnapshot({ meta, content }: StagedSnapshot): void {
    assert(typeof content === "string", "a staged snapshot is a file");
    const identity = defined(this.#statements.readIdentity.get(), "an open store has an identity");
    const { header, records } = readSnapshot(content, identity.clusterId);
    assert(
      header.index === meta.index && header.term === meta.term && header.config.index === meta.config.index,
      "the snapshot is the one that was announced",
    );
    assert(meta.index > this.#log.applied, "a snapshot never takes the state back");
    replaceRows(this.#database, records);
    const chain = Buffer.from(header.chain, "hex");
    const stateHash = header.stateHash === null ? null : Buffer.from(header.stateHash, "hex");
    this.#statements.truncateLog.run(0);
    const floor: EntryId = { index: meta.index, term: meta.term };
    writeLogFloor(this.#statements, floor, meta.config, chain);
    writeAppliedIndex(this.#statements, meta.index, stateHash);
    this.#log = {
      floor,
      floorConfig: meta.config,
      floorChain: chain,
      configs: [],
      last: floor,
      lastChain: chain,
      applied: meta.index,
      hard: this.#log.hard,
    };
    this.#stateMachine.reload(meta.index, stateHash);
  }

  #storeHardState(hard: HardState): void {
    assert(hard.commit <= this.#log.last.index, "nothing is committed that the log does not hold");
    writeHardState(this.#statements, hard);
    this.#log.hard = hard;
  }

  #apply(committed: readonly Entry[]): readonly Applied[] {
    const replies: Applied[] = [];
    for (const entry of committed) {
      assert(entry.index === this.#log.applied + 1, "entries are applied in order, each once");
      assert(entry.index <= this.#log.last.index, "only what the log holds is applied");
      const reply = this.#stateMachine.apply(entry);
      if (reply !== null) replies.push({ index: entry.index, term: entry.term, reply });
      this.#log.applied = entry.index;
    }
    writeAppliedIndex(this.#statements, this.#log.applied, this.#stateMachine.hashBytes);
    return replies;
  }

  /**
   * Appends the entries that the log does not have yet, after removing the existing entries from the first
   * conflicting index on.
   */
  #append(entries: readonly Entry[]): void {
    const { floor, last } = this.#log;
    const first = defined(entries[0], "an append has an entry");
    assert(first.index > floor.index, "what was compacted away is never written again");
    assert(first.index <= last.index + 1, "the log has no gap");
    const firstNewOffset = entries.findIndex(
      ({ index, term }) => index > last.index || this.termAt(index) !== term,
    );
    const firstNewEntry = entries[firstNewOffset];
    if (firstNewEntry === undefined) return;
    assert(firstNewEntry.index > this.#log.applied, "what was applied is never replaced");
    let chain = this.#chainHashAt((firstNewEntry.index - 1) as LogIndex);
    const configs = this.#log.configs.filter(({ index }) => index < firstNewEntry.index);
    if (firstNewEntry.index <= last.index) this.#statements.truncateLog.run(firstNewEntry.index);
    let lastAppended: EntryId = { index: (firstNewEntry.index - 1) as LogIndex, term: firstNewEntry.term };
    for (const entry of entries.slice(firstNewOffset)) {
      const { index, term } = entry;
      assert(index === lastAppended.index + 1, "the log has no gap");
      chain = chainHash(chain, entry);
      appendEntry(this.#database, this.#statements, entry, chain);
      const config = configOf(entry);
      if (config !== null) configs.push(config);
      lastAppended = { index, term };
    }
    this.#log.last = lastAppended;
    this.#log.lastChain = chain;
    this.#log.configs = configs;
  }

  #chainHashAt(index: LogIndex): Uint8Array {
    if (index === this.#log.last.index) return this.#log.lastChain;
    if (index === this.#log.floor.index) return this.#log.floorChain;
    return this.#termAndChainHashAt(index).chain;
  }

  #termAndChainHashAt(index: LogIndex): { readonly term: number; readonly chain: Uint8Array } {
    return defined(this.#statements.placeAt.get(index), "the log has no gap");
  }
}

/**
 * Returns the error for an entry that cannot be decrypted, although it was intact when the member started.
 */
function damagedEntryError({ path }: StoreDatabase, index: number): StoreError {
  return new StoreError(
    `entry ${index} of the Raft log in ${path} is not what was written. Do not repair it by hand: ${REJOIN_REMEDY}`,
  );
}
