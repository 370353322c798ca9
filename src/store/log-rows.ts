/**
 * Reads and writes the rows of Raft's own tables: the log, the hard state (term, vote and commit index), the
 * floor (the last entry that was compacted away) and the applied index.
 */
import { and, asc, eq, gte, lt, lte, sql } from "drizzle-orm";
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Entry, EntryId, EntryKind, HardState, IndexedConfig } from "../raft/engine/message.ts";
import type { StoreDatabase } from "./database.ts";
import { entryLocation } from "./encrypted-locations.ts";
import { CHAIN_START } from "./hash-chain.ts";
import { rowChecksum } from "./row-checksum.ts";
import { raftApplied, raftFloor, raftHard, raftIdentity, raftLog } from "./schema.ts";
import { prepareRawStatement, prepareUpsert } from "./statement.ts";

/** A row of the table `raft_log`. The fields have the names of the columns. */
export interface LogRow {
  readonly idx: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** The entry's data, encrypted. */
  readonly data: Uint8Array;
  /** The entry's chain hash, which covers the entry and the previous row's hash. */
  readonly chain: Uint8Array;
}

export type LogStatements = ReturnType<typeof prepareLogStatements>;

/** Decrypts a row of the log into an entry. Returns null if the row is damaged. */
export function entryOf({ cipher }: StoreDatabase, row: LogRow): Entry | null {
  const entryHeader = { index: row.idx as LogIndex, term: row.term as Term, kind: row.kind };
  const data = cipher.decrypt(entryLocation(entryHeader), row.data);
  return data === null ? null : { ...entryHeader, data };
}

/** Encrypts an entry and inserts it into the log. @param chain the chain hash of this entry. */
export function appendEntry(
  { cipher }: StoreDatabase,
  statements: LogStatements,
  entry: Entry,
  chain: Uint8Array,
): void {
  const { index, term, kind, data } = entry;
  statements.appendLog.run(index, term, kind, cipher.encrypt(entryLocation(entry), data), chain);
}

export function hardStateOf(row: {
  readonly term: number;
  readonly vote: string | null;
  readonly commitIndex: number;
}): HardState {
  return { term: row.term as Term, vote: row.vote as MemberId | null, commit: row.commitIndex as LogIndex };
}

export function writeHardState(statements: LogStatements, { term, vote, commit }: HardState): void {
  statements.writeHard.run(0, term, vote, commit, rowChecksum("raft_hard", term, vote, commit));
}

export function writeAppliedIndex(
  statements: LogStatements,
  index: LogIndex,
  stateHash: Uint8Array | null,
): void {
  statements.writeApplied.run(0, index, stateHash, rowChecksum("raft_applied", index, stateHash));
}

export function writeLogFloor(
  statements: LogStatements,
  { index, term }: EntryId,
  floorConfig: IndexedConfig | null,
  chain: Uint8Array,
): void {
  const config = floorConfig === null ? null : JSON.stringify(floorConfig.config);
  const configIndex = floorConfig?.index ?? null;
  const checksum = rowChecksum("raft_floor", index, term, config, chain, configIndex);
  statements.writeFloor.run(0, index, term, config, chain, configIndex, checksum);
}

/** Writes the rows of an empty log. Call it in the transaction that sets the database's identity. */
export function initializeLog(database: StoreDatabase): void {
  const statements = prepareLogStatements(database);
  writeLogFloor(statements, { index: 0 as LogIndex, term: 0 as Term }, null, CHAIN_START);
  writeAppliedIndex(statements, 0 as LogIndex, null);
  writeHardState(statements, { term: 0 as Term, vote: null, commit: 0 as LogIndex });
}

export function prepareLogStatements(database: StoreDatabase) {
  const { raw, drizzle: db } = database;
  const placeholder = sql.placeholder;
  return {
    readIdentity: db.select().from(raftIdentity).prepare(),
    readHard: db.select().from(raftHard).prepare(),
    readFloor: db.select().from(raftFloor).prepare(),
    readApplied: db.select().from(raftApplied).prepare(),
    anyBelow: db
      .select({ index: raftLog.index })
      .from(raftLog)
      .where(and(lt(raftLog.index, placeholder("index"))))
      .limit(1)
      .prepare(),
    writeHard: prepareUpsert<[number, number, string | null, number, number]>(
      database,
      raftHard,
      raftHard.id,
      ["id", "term", "vote", "commitIndex", "checksum"],
    ),
    writeApplied: prepareUpsert<[number, number, Uint8Array | null, number]>(
      database,
      raftApplied,
      raftApplied.id,
      ["id", "index", "stateHash", "checksum"],
    ),
    writeFloor: prepareUpsert<[number, number, number, string | null, Uint8Array, number | null, number]>(
      database,
      raftFloor,
      raftFloor.id,
      ["id", "index", "term", "config", "chain", "configIndex", "checksum"],
    ),
    readLog: prepareRawStatement<[number, number], LogRow>(
      raw,
      db
        .select()
        .from(raftLog)
        .where(gte(raftLog.index, placeholder("from")))
        .orderBy(asc(raftLog.index))
        .limit(placeholder("countMax")),
      ["from", "countMax"],
    ),
    placeAt: prepareRawStatement<[number], { readonly term: number; readonly chain: Uint8Array }>(
      raw,
      db
        .select({ term: raftLog.term, chain: raftLog.chain })
        .from(raftLog)
        .where(eq(raftLog.index, placeholder("index"))),
      ["index"],
    ),
    truncateLog: prepareRawStatement<[number]>(
      raw,
      db.delete(raftLog).where(gte(raftLog.index, placeholder("from"))),
      ["from"],
    ),
    forgetLog: prepareRawStatement<[number]>(
      raw,
      db.delete(raftLog).where(lte(raftLog.index, placeholder("upTo"))),
      ["upTo"],
    ),
    appendLog: prepareRawStatement<[number, number, string, Uint8Array, Uint8Array]>(
      raw,
      db.insert(raftLog).values({
        index: placeholder("index"),
        term: placeholder("term"),
        kind: placeholder("kind"),
        data: placeholder("data"),
        chain: placeholder("chain"),
      }),
      ["index", "term", "kind", "data", "chain"],
    ),
  };
}
