/**
 * Reads the diverged WAL that earlier rewinds have saved (`archiveDivergedWal`), to list the transactions that only
 * this server had.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn, type Position, parseLsn } from "../../base/lsn.ts";
import type { DivergedTransaction, DivergedWal } from "../../cluster/failover/diverged-wal.ts";
import { withFile } from "../../disk/with-file.ts";
import { runProgram, SHORT_PROGRAM_MS_MAX } from "../../system/program.ts";
import { hasPageAt, parseWalSegment, segmentName } from "../wal/wal-segments.ts";

const TRANSACTIONS_LISTED_MAX = 1_000;

/** Lists each saved piece of diverged WAL with its transactions, newest first. */
export async function listDivergedWal(
  forkedDirectory: string,
  binDirectory: string,
): Promise<readonly DivergedWal[]> {
  if (!existsSync(forkedDirectory)) return [];
  const savedDirectories = readdirSync(forkedDirectory).flatMap((name) => {
    const divergence = parseDivergedWalName(name);
    return divergence === null ? [] : [{ ...divergence, directory: join(forkedDirectory, name) }];
  });
  const divergences: DivergedWal[] = [];
  for (const { timeline, forkLsn, directory } of savedDirectories) {
    const files = readdirSync(directory).map((name) => statSync(join(directory, name)));
    const contents = await readTransactions(directory, forkLsn, binDirectory);
    divergences.push({
      timeline,
      forkLsn,
      keptAtMs: statSync(directory).mtimeMs,
      bytes: files.reduce((sum, { size }) => sum + size, 0),
      ...contents,
    });
  }
  return divergences.sort((a, b) => b.keptAtMs - a.keptAtMs);
}

/**
 * Parses the name of a directory with diverged WAL. `2-0_3000148` means timeline 2, diverged at 0/3000148. A
 * second directory for the same position ends with `.2`. Returns null for any other name.
 */
export function parseDivergedWalName(
  name: string,
): { readonly timeline: TimelineId; readonly forkLsn: Lsn } | null {
  const match = /^([0-9]{1,10})-([0-9A-F]{1,8})_([0-9A-F]{1,8})(?:\.\d+)?$/.exec(name);
  const lsn = parseLsn(`${match?.[2]}/${match?.[3]}`);
  return match === null || !lsn.ok ? null : { timeline: Number(match[1]) as TimelineId, forkLsn: lsn.value };
}

/** `pg_waldump` reports the end of the WAL as an error, with one of these messages. */
const END_OF_WAL = /could not find file|error in WAL record|could not read from file/;
const NO_RECORD = /could not find a valid record/;
/**
 * Matches the logical message of guacamole's test write (`TEST_WRITE_STATEMENTS`). Test writes change no data, and
 * continue while a primary is isolated, so their transactions are not listed.
 */
const TEST_WRITE =
  /^rmgr: LogicalMessage .*? tx: +(\d+), .*? desc: MESSAGE transactional, prefix "guacamole";/;

async function readTransactions(
  directory: string,
  forkLsn: Lsn,
  binDirectory: string,
): Promise<Pick<DivergedWal, "transactions" | "transactionCount" | "problem">> {
  const transactions: DivergedTransaction[] = [];
  let transactionCount = 0;
  const names = readdirSync(directory).filter((name) => /^[0-9A-F]{24}$/.test(name));
  const segmentBytes = Math.max(0, ...names.map((name) => statSync(join(directory, name)).size));
  const runs =
    segmentBytes === 0
      ? []
      : segmentRunsOf(
          names.filter((name) => isWritten(directory, name, segmentBytes)),
          segmentBytes,
          forkLsn,
        );
  // An LSN of zero means that all WAL which the server had was saved, so no beginning can be missing.
  const hasBeginning = forkLsn === 0 || runs.some(({ lsn }) => lsn === forkLsn);
  let problem = hasBeginning
    ? null
    : `its WAL from ${formatLsn(forkLsn)} on was removed before it could be kept, so transactions may be missing here`;
  // The first segment of a timeline begins with its parent's records. So the highest LSN that was read is
  // tracked, to list no transaction twice.
  let lastReadLsn = -1;
  const testWriteIds = new Set<number>();
  for (const run of runs) {
    const dump = await runProgram({
      command: [
        join(binDirectory, "pg_waldump"),
        "--rmgr=Transaction",
        "--rmgr=LogicalMessage",
        `--path=${directory}`,
        `--start=${formatLsn(run.lsn)}`,
        ...[run.lsn, run.endLsn - 1].map((lsn) => segmentName(run.timeline, lsn as Lsn, segmentBytes)),
      ],
      stillMs: SHORT_PROGRAM_MS_MAX,
      onOutputLine: (line) => {
        const [, testWriteId] = TEST_WRITE.exec(line) ?? [];
        if (testWriteId !== undefined) testWriteIds.add(Number(testWriteId));
        const transaction = parseTransaction(line);
        if (
          transaction === null ||
          transaction.lsn <= lastReadLsn ||
          testWriteIds.has(transaction.transactionId)
        )
          return;
        lastReadLsn = transaction.lsn;
        transactionCount += 1;
        if (transactions.length < TRANSACTIONS_LISTED_MAX) transactions.push(transaction);
      },
    });
    if (dump.ok || END_OF_WAL.test(dump.error.stderr)) continue;
    // A timeline may end exactly where the WAL diverges. So a run without any record is an error only if it
    // is the only run.
    if (runs.length === 1 || !NO_RECORD.test(dump.error.stderr)) problem ??= dump.error.message;
  }
  return { transactions, transactionCount, problem };
}

/**
 * Checks whether the segment contains WAL. A server also keeps preallocated and recycled files for later WAL.
 */
function isWritten(directory: string, name: string, segmentBytes: number): boolean {
  const startLsn = parseWalSegment(name, segmentBytes)?.startLsn ?? 0;
  return withFile(join(directory, name), (file) => hasPageAt(file, 0, startLsn));
}

/** A sequence of WAL segments of one timeline without a gap. */
interface SegmentRun extends Position {
  readonly endLsn: Lsn;
}

/**
 * Groups the segments into runs without gaps, in the order in which they were written. `pg_waldump` waits for
 * seconds for each missing file, so it is given the end of each run.
 */
export function segmentRunsOf(
  names: readonly string[],
  segmentBytes: number,
  forkLsn: Lsn,
): readonly SegmentRun[] {
  const runs: SegmentRun[] = [];
  for (const name of names.toSorted()) {
    const segment = parseWalSegment(name, segmentBytes);
    if (segment === null) continue;
    const { timeline, startLsn } = segment;
    const last = runs.at(-1);
    const continuedRun = last?.timeline === timeline && last.endLsn === startLsn ? runs.pop() : undefined;
    const lsn = continuedRun?.lsn ?? (Math.max(forkLsn, startLsn) as Lsn);
    runs.push({ timeline, lsn, endLsn: (startLsn + segmentBytes) as Lsn });
  }
  return runs;
}

const TRANSACTION_KINDS = { COMMIT: "commit", COMMIT_PREPARED: "commit", PREPARE: "prepare" } as const;

/**
 * Parses a line of `pg_waldump`'s output. Returns null unless the line is the commit or the prepare of a
 * transaction.
 */
export function parseTransaction(line: string): DivergedTransaction | null {
  const match =
    /^rmgr: Transaction .*? tx: +(\d+), lsn: ([0-9A-F]+\/[0-9A-F]+), .*desc: (COMMIT|COMMIT_PREPARED|PREPARE) (?:\d+: |gid [^:]*: )?(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[^;]*?)(?:;|$)/.exec(
      line,
    );
  const lsn = parseLsn(match?.[2] ?? "");
  if (match === null || !lsn.ok) return null;
  return {
    transactionId: Number(match[1]),
    kind: TRANSACTION_KINDS[match[3] as keyof typeof TRANSACTION_KINDS],
    at: match[4] ?? "",
    lsn: lsn.value,
  };
}
