/**
 * Verifies the whole Raft log before a member starts with it. A damaged log is refused, because it is better
 * to lose a member than to run one with a wrong log. A damaged log is never truncated, because the entries at
 * its end may have been acknowledged.
 */
import type { LogIndex, Term } from "../base/ids.ts";
import type { Entry, EntryId, IndexedConfig } from "../raft/engine/message.ts";
import type { StoredRaft } from "../raft/ports.ts";
import type { StoreDatabase } from "./database.ts";
import { chainHash } from "./hash-chain.ts";
import { entryOf, hardStateOf, type LogRow, type LogStatements } from "./log-rows.ts";
import { REJOIN_REMEDY, StoreError } from "./store-error.ts";
import { configOf, floorConfigOf } from "./stored-config.ts";

export interface VerifiedLog {
  readonly stored: StoredRaft;
  /** The chain hash of the floor, which is the last entry that was compacted away. */
  readonly floorChain: Uint8Array;
  /** The chain hash of the log's last entry. */
  readonly lastChain: Uint8Array;
  readonly stateHash: Uint8Array | null;
}

/**
 * Verifies the log's hash chain and its consistency with the hard state and the applied index, and returns
 * what is stored.
 * @param expectedContents `beginning` also accepts an empty log, and is used only while a new database's
 * first entries are being written. Otherwise pass `history`.
 * @throws {StoreError} with the first error that was found.
 */
export function verifyLog(
  database: StoreDatabase,
  statements: LogStatements,
  expectedContents: "history" | "beginning",
): VerifiedLog {
  const { path } = database;
  const refuse = (what: string): never => {
    throw new StoreError(
      `the Raft log in ${path} is damaged: ${what}. Do not repair it by hand: ${REJOIN_REMEDY}`,
    );
  };
  const identity = statements.readIdentity.get();
  const hardRow = statements.readHard.get();
  const floorRow = statements.readFloor.get();
  const appliedRow = statements.readApplied.get();
  if (identity === undefined) throw new StoreError(`${path} belongs to no member yet: form or join first`);
  if (hardRow === undefined) return refuse("the term and vote are missing");
  if (floorRow === undefined) return refuse("the beginning of the log is missing");
  if (appliedRow === undefined) return refuse("how far it was applied is missing");

  const floor: EntryId = { term: floorRow.term as Term, index: floorRow.index as LogIndex };
  const { last, lastChain, configs, flaw } = walkLog(database, statements, floor, floorRow.chain);
  if (flaw !== null) refuse(flaw);
  // Compaction has removed the entries up to the floor, so a row at or below the floor is damage.
  if (statements.anyBelow.get({ index: floor.index + 1 }) !== undefined)
    refuse("entries lie below its beginning");

  const hard = hardStateOf(hardRow);
  const applied = appliedRow.index as LogIndex;
  if (applied < floor.index) refuse(`applied up to ${applied}, but the log begins after ${floor.index}`);
  if (applied > last.index) refuse(`applied up to ${applied}, but the log ends at ${last.index}`);
  if (hard.commit > last.index) refuse(`committed up to ${hard.commit}, but the log ends at ${last.index}`);
  if (last.term > hard.term)
    refuse(`it holds an entry of term ${last.term}, but only term ${hard.term} is known`);
  const floorConfig = floorConfigOf(floorRow);
  // An empty log needs no configuration yet. A joining member starts without entries, and gets the
  // configuration with its first entries.
  const isNewEmptyLog = last.index === 0 && (identity.origin === "join" || expectedContents === "beginning");
  if (floorConfig === null && configs.length === 0 && !isNewEmptyLog)
    refuse("no configuration says who votes");
  const promotableFrom = identity.promotableFrom as LogIndex;
  return {
    stored: { hard, floor, floorConfig, configs, last, applied, promotableFrom },
    floorChain: floorRow.chain,
    lastChain,
    stateHash: appliedRow.stateHash,
  };
}

interface LogWalkResult {
  /** The last intact entry. */
  readonly last: EntryId;
  readonly lastChain: Uint8Array;
  readonly configs: readonly IndexedConfig[];
  /** A description of the damage in the entry after `last`. Null if the log is intact up to its end. */
  readonly flaw: string | null;
}

/**
 * Follows the hash chain from the last entry that was compacted away (`floor`) to the end of the log, or to
 * the first damaged entry.
 */
export function walkLog(
  database: StoreDatabase,
  statements: LogStatements,
  floor: EntryId,
  floorChain: Uint8Array,
): LogWalkResult {
  const batchSize = 1024;
  const configs: IndexedConfig[] = [];
  let last = floor;
  let chain = floorChain;
  for (;;) {
    const rows = statements.readLog.all(last.index + 1, batchSize);
    for (const row of rows) {
      const verified = verifyLogRow(database, row, last, chain);
      if (typeof verified === "string") return { last, lastChain: chain, configs, flaw: verified };
      const { entry } = verified;
      const config = configOf(entry);
      if (config !== null) configs.push(config);
      chain = verified.chain;
      last = { term: entry.term, index: entry.index };
    }
    if (rows.length < batchSize) return { last, lastChain: chain, configs, flaw: null };
  }
}

interface VerifiedEntry {
  readonly entry: Entry;
  /** The chain hash of this entry. */
  readonly chain: Uint8Array;
}

/**
 * Decodes and verifies the row that should follow the entry `last`. Returns the row's entry with its chain
 * hash, or a description of the damage.
 */
function verifyLogRow(
  database: StoreDatabase,
  row: LogRow,
  last: EntryId,
  previousChain: Uint8Array,
): VerifiedEntry | string {
  if (row.idx !== last.index + 1) return `entry ${last.index + 1} is missing`;
  if (row.term < last.term) return `the term of entry ${row.idx} is older than that of the one before`;
  // A value in a damaged row can have a different type than its column declares.
  const entry = row.chain instanceof Uint8Array ? entryOf(database, row) : null;
  const chain = entry === null ? null : chainHash(previousChain, entry);
  if (entry === null || chain === null || !Buffer.from(chain).equals(row.chain))
    return `entry ${row.idx} is not what was written (hash chain)`;
  return { entry, chain };
}
