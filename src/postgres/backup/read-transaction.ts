/** Reads from the WAL which rows one committed transaction has deleted and updated. */
import { closeSync, openSync, writeSync } from "node:fs";
import { err, ok, type Result } from "../../base/result.ts";
import { dumpSegments, lsnOfLine, type WalDumpOptions } from "./dump-segments.ts";
import { type Commit, CommitReader, previousLsnOf, rowChangeOf } from "./read-commits.ts";

type Wal = Omit<WalDumpOptions, "endLsn">;

/**
 * Reads the transaction whose commit record directly follows the record at `lsn`.
 * @param rowsFile receives one line for each changed row, as `COPY` reads it: the file, the `ctid`, the
 * `ctid` of the row's next version, and whether the row was deleted.
 * @returns the commit, whose counts of rows are incomplete, or the reason why the transaction is not known.
 */
export async function readTransactionAfter(
  wal: Wal,
  lsn: number,
  rowsFile: string,
): Promise<Result<Commit, string>> {
  const { segmentBytes } = wal.form;
  const lastSegmentLsn = lsn - (lsn % segmentBytes);
  const commitLine = await firstLineAfter(wal, lastSegmentLsn, lsn);
  const commit = previousLsnOf(commitLine) === lsn ? new CommitReader().read(commitLine) : null;
  if (commit === null) return err("no commit follows the target in the WAL that this host can read");
  // Nothing says where a transaction begins, so each attempt reaches twice as far back.
  for (let bytes = 0; ; bytes = 2 * bytes + segmentBytes) {
    const startLsn = Math.max(0, lastSegmentLsn - bytes);
    const { reader, isWhole, gap } = await readRecords(
      { ...wal, endLsn: lsnOfLine(commitLine) },
      startLsn,
      commit,
      rowsFile,
    );
    if (isWhole) return ok(reader.read(commitLine) ?? commit);
    if (gap !== null || startLsn === 0) return err(`its beginning was not found in the WAL (${gap})`);
  }
}

/** Returns the line of the first record after `lsn`, or an empty string if the WAL ends before it. */
async function firstLineAfter(wal: Wal, segmentLsn: number, lsn: number): Promise<string> {
  let found = "";
  const onLine = (line: string): void => {
    if (found === "" && lsnOfLine(line) > lsn) found = line;
  };
  for await (const { problem } of dumpSegments({ ...wal, endLsn: Infinity }, segmentLsn, onLine))
    if (found !== "" || problem !== null) break;
  return found;
}

/**
 * Reads the transaction's records from `startLsn` on. They are whole if no WAL is missing after a list of
 * running transactions from before the transaction got its id. PostgreSQL assigns no id while it logs that
 * list.
 */
async function readRecords(wal: WalDumpOptions, startLsn: number, commit: Commit, rowsFile: string) {
  const [reader, xids, output] = [new CommitReader(), new Set(commit.xids), openSync(rowsFile, "w", 0o600)];
  const result = { reader, isWhole: false, gap: null as string | null, databaseOid: "" };
  const onLine = (line: string): void => {
    const nextXid = /desc: RUNNING_XACTS nextXid (\d+)/.exec(line)?.[1];
    // Transaction ids wrap around, so their difference is compared in 32 bits.
    if (nextXid !== undefined && ((Number(nextXid) - commit.xid) | 0) <= 0) result.isWhole = true;
    if (!xids.has(Number(/ tx: +(\d+)/.exec(line)?.[1]))) return;
    const row = rowChangeOf(line);
    // One row is enough for the reader to know the database.
    if (row === null || result.databaseOid === "") reader.read(line);
    if (row === null) return;
    result.databaseOid = row.databaseOid;
    writeSync(output, `${row.file}\t${row.ctid}\t${row.nextCtid ?? "\\N"}\t${row.kind === "delete"}\n`);
  };
  try {
    for await (const { name, problem } of dumpSegments(wal, startLsn, onLine))
      if (problem !== null) Object.assign(result, { isWhole: false, gap: `${name}: ${problem}` });
  } finally {
    closeSync(output);
  }
  return result;
}
