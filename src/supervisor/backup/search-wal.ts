/** Searches the WAL of a period for transactions that dropped or truncated tables, or changed many rows. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import type { Lsn } from "../../base/lsn.ts";
import { parseWalSegment } from "../../base/wal-names.ts";
import type { FoundChange, WalSearchRequest } from "../../cluster/backup/search-or-copy.ts";
import { databasesOf, type QueriedServer, rowsOf } from "../../postgres/backup/ask-catalog.ts";
import { dumpSegments, fetchSegment, type WalDumpOptions } from "../../postgres/backup/dump-segments.ts";
import {
  destructiveChangesOf,
  mayHaveDestructiveChanges,
  type Relation,
  relationsQuery,
} from "../../postgres/backup/judge-commit.ts";
import { type Commit, CommitReader } from "../../postgres/backup/read-commits.ts";
import { requireControlData, walSizesOf } from "../../postgres/control-data.ts";
import { findSegmentBeforeTime } from "../../postgres/wal/read-ahead.ts";
import { RecoveryPages } from "../../postgres/wal/recovery-pages.ts";
import type { RestoreTestRun } from "./run-restore-test.ts";

/** These constants limit the size of the result. */
const [CHANGES_MAX, NAMES_MAX, RELATIONS_MAX, WARNINGS_MAX] = [200, 20, 200, 20];

const WAL_END_QUERY = `SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0' AS lsn`;

const timeOf = (atMs: number) => new Date(atMs).toISOString();

/**
 * Runs the search, and returns the changes found, with warnings about anything that was not read.
 * @param live the member's PostgreSQL server, which provides the end of the WAL and the names of databases
 * and tables.
 * @throws {Error} with the reason.
 */
export async function searchWal(run: RestoreTestRun, live: QueriedServer, request: WalSearchRequest) {
  const { sinceMs, untilMs, minRows } = request;
  const { dataDirectory } = run.paths;
  const [{ lsn: endLsn } = { lsn: 0 }] = await rowsOf<{ lsn: number }>(live, WAL_END_QUERY);
  const form = walSizesOf(await requireControlData(live, dataDirectory));
  const wal = { ...request, ...live, dataDirectory, directory: run.directory, form, endLsn };
  const firstSegmentLsn = await findFirstSegment(wal, request, live.major);
  const [reader, databases] = [new CommitReader(), await databasesOf(live)];
  const [candidates, warnings]: [Commit[], Set<string>] = [[], new Set()];
  let changes: FoundChange[] = [];
  const addWarning = (text: string) =>
    warnings.add(warnings.size < WARNINGS_MAX ? text : "There are more such warnings.");
  const commitsRead: { first?: Commit; lastMs: number } = { lastMs: 0 };
  const onLine = (line: string): void => {
    const commit = reader.read(line);
    if (commit === null) return;
    [commitsRead.first, commitsRead.lastMs] = [commitsRead.first ?? commit, commit.atMs];
    if (commit.atMs < sinceMs || commit.atMs > untilMs) return;
    if (mayHaveDestructiveChanges(commit, minRows)) candidates.push(commit);
    // Transaction ids wrap around, so their difference is compared in 32 bits.
    if (((commit.xid - commitsRead.first.xid) | 0) < 0 && commitsRead.first.atMs < sinceMs)
      addWarning(
        `The commit of ${timeOf(commit.atMs)} may have changes before the WAL that was read. Use an earlier --since.`,
      );
  };
  for await (const { at, name, problem } of dumpSegments(wal, firstSegmentLsn, onLine)) {
    if (problem !== null)
      addWarning(`The WAL file ${name} was not read completely, so changes may be missing: ${problem}.`);
    for (const [oid, commits] of Map.groupBy(candidates.splice(0), ({ databaseOid }) => databaseOid)) {
      const database = databases.get(oid);
      const relationsResult =
        database === undefined ? [] : rowsOf<Relation>(live, relationsQuery(commits), database);
      const relations = await Promise.resolve(relationsResult).catch((error: Error) => {
        addWarning(
          `The names of the tables in the database ${database} could not be read: ${error.message}.`,
        );
        return [];
      });
      changes.push(
        ...commits.flatMap((commit) => describeChanges(commit, database ?? oid, relations, request)),
      );
    }
    changes.sort((one, other) => one.at.localeCompare(other.at));
    if (changes.length > CHANGES_MAX)
      warnings.add(
        `Only ${CHANGES_MAX} changes are listed. Use --until, --table, --kind or a higher --min-rows.`,
      );
    changes = withinLimit(changes);
    run.onProgress(
      "searching",
      `${renderBytes(at - firstSegmentLsn)} of ${renderBytes(endLsn - firstSegmentLsn)} of WAL read`,
    );
    if (commitsRead.lastMs > untilMs) break;
  }
  if (commitsRead.first !== undefined && commitsRead.first.atMs > sinceMs)
    warnings.add(
      `Nothing before ${timeOf(commitsRead.first.atMs)} was read. A search goes back no further than the oldest backup.`,
    );
  if (commitsRead.lastMs <= untilMs && (await rowsOf(live, "SELECT WHERE pg_is_in_recovery()")).length > 0)
    warnings.add("This standby may lag, and only the WAL that it has replayed was read. Leave --member out.");
  if (reader.isOverflowed)
    warnings.add("Too many subtransactions were open at once to count them all, so changes may be missing.");
  const message =
    commitsRead.first === undefined
      ? "no commit was read"
      : `the commits up to ${timeOf(commitsRead.lastMs)} were read`;
  return { message, found: { changes, notes: [...warnings] } };
}

/** Leaves out the oldest changes of the most frequent kind, so that routine deletes displace no DROP. */
function withinLimit(changes: readonly FoundChange[]): FoundChange[] {
  const kinds = [...Map.groupBy(changes, ({ kind }) => kind).values()];
  for (let count = changes.length; count > CHANGES_MAX; count -= 1)
    kinds.reduce((one, other) => (other.length > one.length ? other : one)).shift();
  const kept = new Set(kinds.flat());
  return changes.filter((change) => kept.has(change));
}

function describeChanges(
  commit: Commit,
  database: string,
  catalogRows: readonly Relation[],
  { minRows, table, kind }: WalSearchRequest,
): FoundChange[] {
  const catalog = new Map(catalogRows.flatMap((each) => [each.oid, each.file].map((id) => [id, each])));
  // A table that no longer exists has no name, so it may be the wanted one.
  const mayBeWanted = (relation: Relation | undefined) =>
    relation === undefined ||
    [relation.name, relation.root].some((name) => name === table || name?.endsWith(`.${table}`));
  const wanted = destructiveChangesOf(commit, catalog, minRows)
    .filter((change) => change.kind === (kind ?? change.kind))
    .filter(
      ({ relations }) =>
        table === undefined || relations.length === 0 || relations.some((id) => mayBeWanted(catalog.get(id))),
    );
  return wanted.map(({ relations, ...change }) => ({
    ...{ at: timeOf(commit.atMs), ...change, database, toLsn: commit.toLsn },
    tables: relations.flatMap((id) => catalog.get(id)?.name ?? []).slice(0, NAMES_MAX),
    relations: relations.length > RELATIONS_MAX ? [] : relations,
  }));
}

/**
 * Returns the start LSN of the segment at which the search begins, which is found by sampling a few segments.
 * The search goes back no further than the oldest backup, or without a backup than the oldest file in
 * `pg_wal`.
 */
async function findFirstSegment(
  wal: WalDumpOptions,
  { oldestWal, sinceMs }: WalSearchRequest,
  major: number,
): Promise<number> {
  const { segmentBytes } = wal.form;
  const names = oldestWal === null ? readdirSync(join(wal.dataDirectory, "pg_wal")) : [oldestWal];
  const redoLsn = Math.min(
    wal.endLsn,
    ...names.flatMap((name) => parseWalSegment(name, segmentBytes)?.startLsn ?? []),
  ) as Lsn;
  await using pages = new RecoveryPages((name) => fetchSegment(wal, name), wal.history, wal.form);
  return (await findSegmentBeforeTime({ pages, major, redoLsn }, sinceMs * 1_000)) * segmentBytes;
}
