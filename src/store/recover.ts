/**
 * Works on a stopped member's database after a majority was lost for good. It inspects the database, and
 * creates a new Raft group from the database or from a backup.
 *
 * A recovery treats the whole log as committed, including its uncommitted end. This member's commit index may
 * lag behind what was acknowledged, so dropping the end could lose acknowledged commands. Retaining the end
 * may apply commands that were never acknowledged, which is harmless. The new group has a new cluster id, so
 * members of the old group cannot connect to it.
 */

import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { defined } from "../base/assert.ts";
import type { ClusterId, LogIndex, MemberId, Term } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Entry, EntryId, HardState, IndexedConfig } from "../raft/engine/message.ts";
import { openDatabase, requireMatchingKey, runInTransaction, type StoreDatabase } from "./database.ts";
import {
  initializeStore,
  markerOf,
  readIdentity,
  type StoreIdentity,
  verifyIdentity,
  writeIdentity,
} from "./identity.ts";
import { verifyLog, walkLog } from "./log-check.ts";
import { hardStateOf, prepareLogStatements } from "./log-rows.ts";
import { type MemberMarker, markerPathOf, readMarker, writeMarker } from "./marker.ts";
import { verifyRows } from "./row-checksum.ts";
import { verifySnapshot } from "./snapshot-file.ts";
import { SqliteLogStore } from "./sqlite-log-store.ts";
import type { StateMachineRules } from "./state-machine.ts";
import { readState } from "./state-row.ts";
import { StoreError } from "./store-error.ts";
import { storeKeyPathOf } from "./store-key.ts";
import { floorConfigOf } from "./stored-config.ts";
import { requireIntactWal } from "./wal-check.ts";

/**
 * The contents of a member's database and marker file. A field is null if it is missing or could not be read.
 */
export interface StoreInspection {
  readonly databasePath: string;
  /** One sentence for each kind of damage that was found. Empty if nothing is damaged. */
  readonly flaws: readonly string[];
  readonly marker: MemberMarker | null;
  readonly identity: StoreIdentity | null;
  readonly hard: HardState | null;
  readonly floor: EntryId | null;
  /** The newest entry of the log, or the last intact entry if the log is damaged. */
  readonly last: EntryId | null;
  /** The index of the first missing or damaged entry. Null if the log is intact, or cannot be read at all. */
  readonly brokenAt: LogIndex | null;
  readonly applied: LogIndex | null;
  /** The newest Raft configuration, committed or not. */
  readonly config: IndexedConfig | null;
  /** The cluster state at the applied index. */
  readonly state: ClusterState | null;
}

/**
 * Returns the encoded commands with which the new group's log continues, given the recovered cluster state.
 */
export type FollowUpCommands = (state: ClusterState | null) => readonly Uint8Array[];

export interface RecoveryRules extends StateMachineRules {
  /** Migrates a state that an earlier release has stored. Returns the same object if there is nothing to do. */
  migrate(state: ClusterState): ClusterState;
}

export interface RecoverInput {
  readonly databasePath: string;
  /** The id of the new group. The id must never have been used before. */
  readonly clusterId: ClusterId;
  readonly followUp: FollowUpCommands;
  readonly rules: RecoveryRules;
  /** If true, the recovery runs on a copy of the database, and only reports what the result would be. */
  readonly isDryRun: boolean;
}

export interface RecoveryResult {
  readonly identity: StoreIdentity;
  /** The newest entry of the old group. */
  readonly lastBefore: EntryId;
  /**
   * The number of entries at the end of the log that were not known to be committed, and that the recovery
   * has committed.
   */
  readonly adoptedCount: number;
  /** The newest entry of the new group. */
  readonly last: EntryId;
  readonly state: ClusterState | null;
}

export interface RestoreInput {
  readonly snapshotPath: string;
  /** The path of the new database, in a data directory that belongs to no member. */
  readonly databasePath: string;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly followUp: FollowUpCommands;
  readonly rules: RecoveryRules;
}

/**
 * Inspects a stopped member's database without changing a byte, because the inspection works on a copy. The
 * database may be damaged, or be of an older release.
 *
 * @throws {StoreError} if there is no database, or if a process is using it.
 */
export function inspectStore(databasePath: string): StoreInspection {
  requireDatabaseExists(databasePath);
  requireDatabaseNotInUse(databasePath);
  return withDatabaseCopy(databasePath, (copy, keyPath) => inspectCopy(databasePath, copy, keyPath));
}

/**
 * Makes a stopped member the only member of a new group, which retains everything in the member's log. The
 * database changes in one transaction, so after a crash the recovery has happened completely or not at all.
 *
 * @throws {StoreError} if the member has no cluster, if its database is damaged, or if it is running.
 */
export function recoverGroup(input: RecoverInput): RecoveryResult {
  requireDatabaseExists(input.databasePath);
  requireDatabaseNotInUse(input.databasePath);
  if (!input.isDryRun) return recover(input.databasePath, input);
  return withDatabaseCopy(input.databasePath, (copy, keyPath) => recover(copy, input, keyPath));
}

/**
 * Creates a new group with one member in an empty data directory, from a backup. The backup is a Raft
 * snapshot of any cluster.
 *
 * @throws {StoreError} if the snapshot is damaged, or if the data directory already belongs to a member.
 */
export function restoreGroup(input: RestoreInput): RecoveryResult {
  const { meta, clusterId: snapshotClusterId, path } = verifySnapshot(input.snapshotPath, null);
  const identity = firstRecoveryIdentity(input.clusterId, input.memberId);
  let recovered: RecoveryResult | null = null;
  initializeStore(input.databasePath, identity, (database) => {
    // A store installs only snapshots of its own cluster. So the database has the snapshot's cluster id until
    // the snapshot is installed.
    writeIdentity(database, { ...identity, clusterId: snapshotClusterId });
    const store = new SqliteLogStore(database, input.rules, "beginning");
    const hard = { term: nextTerm(meta.term), vote: null, commit: meta.index };
    commitBatch(store, { snapshot: { meta, content: path }, hard });
    migrateRecoveredState(store, input.rules);
    appendNewGroupEntries(store, input.memberId, input.followUp);
    writeIdentity(database, identity);
    const lastBefore = { index: meta.index, term: meta.term };
    recovered = { identity, lastBefore, adoptedCount: 0, last: store.load().last, state: store.state };
  });
  return defined<RecoveryResult>(recovered, "a database that was begun was filled");
}

/**
 * Creates a new group with one member in an empty data directory, whose log begins with the given state. The
 * database has no other rows, such as the events and replies of the cluster that the state was derived from.
 *
 * @throws {StoreError} if the data directory already belongs to a member.
 */
export function createGroupWithState(
  { databasePath, clusterId, memberId, followUp, rules }: Omit<RestoreInput, "snapshotPath">,
  state: ClusterState,
): void {
  initializeStore(databasePath, firstRecoveryIdentity(clusterId, memberId), (database) => {
    const store = new SqliteLogStore(database, rules, "beginning");
    commitBatch(store, { hard: { term: 1 as Term, vote: null, commit: 0 as LogIndex } });
    appendNewGroupEntries(store, memberId, () => []);
    replaceStateAndCompact(store, state);
    appendNewGroupEntries(store, memberId, followUp);
  });
}

function firstRecoveryIdentity(clusterId: ClusterId, memberId: MemberId): StoreIdentity {
  return {
    clusterId,
    memberId,
    origin: "recover",
    promotableFrom: 0 as LogIndex,
    peers: [],
    recoveryEpoch: 1,
  };
}

function inspectCopy(databasePath: string, copy: string, keyPath: string): StoreInspection {
  const flaws: string[] = [];
  const tryOrRecordFlaw = <Result>(read: () => Result): Result | null => {
    try {
      return read();
    } catch (error) {
      const text = messageOf(error);
      // The user does not know about the temporary copy, so the message names the original files.
      const flaw = text
        .replaceAll(copy, databasePath)
        .replaceAll(markerPathOf(copy), markerPathOf(databasePath));
      if (!flaws.includes(flaw)) flaws.push(flaw);
      return null;
    }
  };
  const marker = tryOrRecordFlaw(() => readMarker(markerPathOf(copy)));
  tryOrRecordFlaw(() => requireIntactWal(copy));
  const database = tryOrRecordFlaw(() => openDatabase(copy, { wal: "as it is", keyPath }));
  try {
    return {
      databasePath,
      marker,
      ...(database === null ? UNREADABLE_CONTENTS : readSalvageableContents(database, tryOrRecordFlaw)),
      flaws,
    };
  } finally {
    database?.close();
  }
}

type DatabaseContents = Omit<StoreInspection, "databasePath" | "marker" | "flaws">;

const UNREADABLE_CONTENTS: DatabaseContents = {
  identity: null,
  hard: null,
  floor: null,
  last: null,
  brokenAt: null,
  applied: null,
  config: null,
  state: null,
};

/**
 * Reads everything that is readable in the database. Each check and read runs through `tryOrRecordFlaw`,
 * which records any damage.
 */
function readSalvageableContents(
  database: StoreDatabase,
  tryOrRecordFlaw: <Result>(read: () => Result) => Result | null,
): DatabaseContents {
  tryOrRecordFlaw(() => verifyRows(database.raw, database.path));
  const statements = tryOrRecordFlaw(() => prepareLogStatements(database));
  if (statements === null) return UNREADABLE_CONTENTS;
  tryOrRecordFlaw(() => verifyIdentity(database));
  tryOrRecordFlaw(() => requireMatchingKey(database));
  tryOrRecordFlaw(() => verifyLog(database, statements, "history"));
  const hardRow = tryOrRecordFlaw(() => statements.readHard.get());
  const floorRow = tryOrRecordFlaw(() => statements.readFloor.get());
  const floor = floorRow ? { index: floorRow.index as LogIndex, term: floorRow.term as Term } : null;
  const walk =
    floorRow && floor ? tryOrRecordFlaw(() => walkLog(database, statements, floor, floorRow.chain)) : null;
  return {
    identity: tryOrRecordFlaw(() => readIdentity(database)),
    hard: hardRow ? hardStateOf(hardRow) : null,
    floor,
    last: walk?.last ?? null,
    brokenAt: walk && walk.flaw !== null ? ((walk.last.index + 1) as LogIndex) : null,
    applied: (tryOrRecordFlaw(() => statements.readApplied.get())?.index as LogIndex | undefined) ?? null,
    config: walk?.configs.at(-1) ?? (floorRow ? tryOrRecordFlaw(() => floorConfigOf(floorRow)) : null),
    state: tryOrRecordFlaw(() => readState(database)),
  };
}

function recover(
  databasePath: string,
  { clusterId, followUp, rules }: RecoverInput,
  keyPath = storeKeyPathOf(databasePath),
): RecoveryResult {
  const database = openDatabase(databasePath, { keyPath });
  try {
    const oldIdentity = verifyIdentity(database);
    if (oldIdentity === null) throw noMemberError(databasePath);
    if (oldIdentity.clusterId === clusterId) {
      throw new StoreError(`the new group needs a cluster id of its own, but ${clusterId} is the old one`);
    }
    const store = new SqliteLogStore(database, rules);
    const { last: lastBefore, hard } = store.load();
    if (lastBefore.index === 0) throw noMemberError(databasePath);
    const identity: StoreIdentity = {
      clusterId,
      memberId: oldIdentity.memberId,
      origin: "recover",
      promotableFrom: 0 as LogIndex,
      peers: [],
      recoveryEpoch: oldIdentity.recoveryEpoch + 1,
    };
    const markerPath = markerPathOf(databasePath);
    writeMarker(markerPath, { ...markerOf(oldIdentity), recoveringTo: clusterId });
    runInTransaction(database, () => {
      commitWholeLog(store);
      migrateRecoveredState(store, rules);
      appendNewGroupEntries(store, identity.memberId, followUp);
      writeIdentity(database, identity);
    });
    writeMarker(markerPath, markerOf(identity));
    const adoptedCount = lastBefore.index - hard.commit;
    return { identity, lastBefore, adoptedCount, last: store.load().last, state: store.state };
  } finally {
    database.close();
  }
}

/** Commits and applies every entry of the log, and moves to the next term. */
function commitWholeLog(store: SqliteLogStore): void {
  const batchSize = 1000;
  const { last, hard } = store.load();
  commitBatch(store, { hard: { term: nextTerm(hard.term), vote: null, commit: last.index } });
  while (store.appliedIndex < last.index) {
    const committed = store.read((store.appliedIndex + 1) as LogIndex, batchSize, Number.MAX_SAFE_INTEGER);
    commitBatch(store, { committed });
  }
}

function migrateRecoveredState(store: SqliteLogStore, rules: RecoveryRules): void {
  const migrated = store.state === null ? null : rules.migrate(store.state);
  if (migrated !== null && migrated !== store.state) replaceStateAndCompact(store, migrated);
}

/** No later member could get to this state by replaying the log, so the log is compacted. */
function replaceStateAndCompact(store: SqliteLogStore, state: ClusterState): void {
  store.replaceState(state);
  store.compact(store.appliedIndex);
}

/**
 * Appends and commits a configuration in which this member is the only voter, followed by the commands of
 * `followUp`.
 */
function appendNewGroupEntries(store: SqliteLogStore, memberId: MemberId, followUp: FollowUpCommands): void {
  const { last, hard } = store.load();
  const config = { voters: [memberId], outgoing: [], learners: [], learnersNext: [] };
  const data = [new TextEncoder().encode(JSON.stringify(config)), ...followUp(store.state)];
  const entries = data.map(
    (bytes, at): Entry => ({
      index: (last.index + 1 + at) as LogIndex,
      term: hard.term,
      kind: at === 0 ? "config" : "command",
      data: bytes,
    }),
  );
  const commit = (last.index + entries.length) as LogIndex;
  commitBatch(store, { entries, committed: entries, hard: { ...hard, commit } });
}

function commitBatch(store: SqliteLogStore, batch: Partial<Parameters<SqliteLogStore["commit"]>[0]>): void {
  store.commit({ snapshot: null, entries: [], hard: null, committed: [], mustSync: true, ...batch });
}

function nextTerm(term: Term): Term {
  return (term + 1) as Term;
}

/**
 * Runs `body` on a copy of the database and its marker file, in a private directory that is removed
 * afterwards. The key is not copied, and no key is ever created beside the original database.
 */
export function withDatabaseCopy<Result>(
  databasePath: string,
  body: (copy: string, keyPath: string) => Result,
): Result {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-copy-"));
  try {
    const copy = join(directory, basename(databasePath));
    copyFileSync(databasePath, copy);
    for (const [from, to] of [
      [`${databasePath}-wal`, `${copy}-wal`],
      [markerPathOf(databasePath), markerPathOf(copy)],
    ] as const) {
      if (existsSync(from)) copyFileSync(from, to);
    }
    const keyPath = storeKeyPathOf(databasePath);
    return body(copy, existsSync(keyPath) ? keyPath : storeKeyPathOf(copy));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function requireDatabaseExists(databasePath: string): void {
  const size = statSync(databasePath, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) throw noMemberError(databasePath);
}

function noMemberError(databasePath: string): StoreError {
  return new StoreError(
    `there is no member in ${databasePath} to recover from: give the data-dir of a former member of the cluster`,
  );
}

/**
 * The range of file offsets that SQLite locks. Every process that has the database open holds a lock in this
 * range.
 */
const SQLITE_LOCK_RANGE = { first: 0x4000_0000, last: 0x4000_0000 + 511 };

/**
 * Throws if a process has the database open, because a copy of a database that is being written would look
 * damaged. The check reads the kernel's list of locks. SQLite would have to open the database to find out,
 * and opening it writes to it.
 */
function requireDatabaseNotInUse(databasePath: string): void {
  const { ino } = statSync(databasePath);
  for (const line of readFileSync("/proc/locks", "utf8").split("\n")) {
    const lock = /:(?<inode>\d+) (?<start>\d+) (?:\d+|EOF)$/.exec(line)?.groups;
    const start = Number(lock?.["start"]);
    if (Number(lock?.["inode"]) !== ino || start < SQLITE_LOCK_RANGE.first || start > SQLITE_LOCK_RANGE.last)
      continue;
    throw new StoreError(`${databasePath} is in use by a running guacamole: stop that member first`);
  }
}
