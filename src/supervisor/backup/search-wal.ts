/** Searches the WAL of a period for transactions that dropped or truncated tables, or changed many rows. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import type { Lsn } from "../../base/lsn.ts";
import { parseWalSegment } from "../../base/wal-names.ts";
import type { FoundChange, SearchRequest } from "../../cluster/backup/look-back.ts";
import { type AskedServer, databasesOf, rowsOf } from "../../postgres/backup/ask-catalog.ts";
import { bringSegment, type DumpedWal, dumpSegments } from "../../postgres/backup/dump-segments.ts";
import { changesOf, mayMatter, type Relation, relationsQuery } from "../../postgres/backup/judge-commit.ts";
import { type Commit, CommitReader } from "../../postgres/backup/read-commits.ts";
import { controlOf, formOf } from "../../postgres/control-data.ts";
import { segmentBefore } from "../../postgres/wal/read-ahead.ts";
import { RecoveryPages } from "../../postgres/wal/recovery-pages.ts";
import type { RehearsalRun } from "./rehearse.ts";

/** These constants limit the size of the result. */
const [CHANGES_MAX, NAMES_MAX, RELATIONS_MAX, NOTES_MAX] = [200, 20, 200, 20];

const WAL_END = `SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0' AS lsn`;

const timeOf = (atMs: number) => new Date(atMs).toISOString();

/**
 * Runs the search, and returns the changes found, with warnings about anything that was not read.
 * @param live the member's PostgreSQL server, which provides the end of the WAL and the names of databases
 * and tables.
 * @throws {Error} with the reason.
 */
export async function searchWal(run: RehearsalRun, live: AskedServer, request: SearchRequest) {
  const { sinceMs, untilMs, minRows } = request;
  const { dataDirectory } = run.paths;
  const [{ lsn: endLsn } = { lsn: 0 }] = await rowsOf<{ lsn: number }>(live, WAL_END);
  const form = formOf(await controlOf(live, dataDirectory));
  const wal = { ...request, ...live, dataDirectory, directory: run.directory, form, endLsn };
  const firstAt = await firstSegment(wal, request, live.major);
  const [reader, databases] = [new CommitReader(), await databasesOf(live)];
  const [changes, candidates, notes]: [FoundChange[], Commit[], Set<string>] = [[], [], new Set()];
  const note = (text: string) => notes.add(notes.size < NOTES_MAX ? text : "There are more such warnings.");
  const seen: { first?: Commit; lastMs: number } = { lastMs: 0 };
  const onLine = (line: string): void => {
    const commit = reader.read(line);
    if (commit === null) return;
    [seen.first, seen.lastMs] = [seen.first ?? commit, commit.atMs];
    if (commit.atMs < sinceMs || commit.atMs > untilMs) return;
    if (mayMatter(commit, minRows)) candidates.push(commit);
    // Transaction ids wrap around, so their difference is compared in 32 bits.
    if (((commit.xid - seen.first.xid) | 0) < 0 && seen.first.atMs < sinceMs)
      note(
        `The commit of ${timeOf(commit.atMs)} may have changes before the WAL that was read. Use an earlier --since.`,
      );
  };
  for await (const { at, name, problem } of dumpSegments(wal, firstAt, onLine)) {
    if (problem !== null)
      note(`The WAL file ${name} was not read completely, so changes may be missing: ${problem}.`);
    for (const [oid, commits] of Map.groupBy(candidates.splice(0), ({ databaseOid }) => databaseOid)) {
      const database = databases.get(oid);
      const asked = database === undefined ? [] : rowsOf<Relation>(live, relationsQuery(commits), database);
      const relations = await Promise.resolve(asked).catch((error: Error) => {
        note(`The names of the tables in the database ${database} could not be read: ${error.message}.`);
        return [];
      });
      changes.push(...commits.flatMap((commit) => describe(commit, database ?? oid, relations, minRows)));
    }
    changes.sort((one, other) => one.at.localeCompare(other.at));
    if (changes.splice(0, changes.length - CHANGES_MAX).length > 0)
      notes.add(`Only the last ${CHANGES_MAX} changes are listed. Use --until, or a higher --min-rows.`);
    run.onProgress(
      "searching",
      `${renderBytes(at - firstAt)} of ${renderBytes(endLsn - firstAt)} of WAL read`,
    );
    if (seen.lastMs > untilMs) break;
  }
  if (seen.first !== undefined && seen.first.atMs > sinceMs)
    notes.add(
      `Nothing before ${timeOf(seen.first.atMs)} was read. A search goes back no further than the oldest backup.`,
    );
  if (seen.lastMs <= untilMs && (await rowsOf(live, "SELECT WHERE pg_is_in_recovery()")).length > 0)
    notes.add("This standby may lag, and only the WAL that it has replayed was read. Leave --member out.");
  if (reader.isOverflowed)
    notes.add("Too many subtransactions were open at once to count them all, so changes may be missing.");
  const message =
    seen.first === undefined ? "no commit was read" : `the commits up to ${timeOf(seen.lastMs)} were read`;
  return { message, found: { changes, notes: [...notes] } };
}

function describe(
  commit: Commit,
  database: string,
  all: readonly Relation[],
  minRows: number,
): FoundChange[] {
  const catalog = new Map(all.flatMap((each) => [each.oid, each.file].map((id) => [id, each])));
  return changesOf(commit, catalog, minRows).map(({ relations, ...change }) => ({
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
async function firstSegment(
  wal: DumpedWal,
  { oldestWal, sinceMs }: SearchRequest,
  major: number,
): Promise<number> {
  const { segmentBytes } = wal.form;
  const names = oldestWal === null ? readdirSync(join(wal.dataDirectory, "pg_wal")) : [oldestWal];
  const redoLsn = Math.min(
    wal.endLsn,
    ...names.flatMap((name) => parseWalSegment(name, segmentBytes)?.startLsn ?? []),
  ) as Lsn;
  await using pages = new RecoveryPages((name) => bringSegment(wal, name), wal.history, wal.form);
  return (await segmentBefore({ pages, major, redoLsn }, sinceMs * 1_000)) * segmentBytes;
}
