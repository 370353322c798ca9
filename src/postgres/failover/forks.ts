/**
 * Reads the diverged WAL that earlier rewinds have saved (`archiveFork`), to list the transactions that only
 * this server had.
 */
import { closeSync, existsSync, openSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn, type Position, parseLsn } from "../../base/lsn.ts";
import type { Fork, ForkTransaction } from "../../cluster/failover/fork.ts";
import { BRIEF_MS_MAX, runProgram } from "../../system/program.ts";
import { hasPageAt, parseWalSegment, segmentName } from "../wal/wal-segments.ts";

const TRANSACTIONS_TOLD_MAX = 1_000;

/** Lists each saved piece of diverged WAL with its transactions, newest first. */
export async function listForks(forkedDirectory: string, binDirectory: string): Promise<readonly Fork[]> {
  if (!existsSync(forkedDirectory)) return [];
  const kept = readdirSync(forkedDirectory).flatMap((name) => {
    const place = parseForkName(name);
    return place === null ? [] : [{ ...place, directory: join(forkedDirectory, name) }];
  });
  const forks: Fork[] = [];
  for (const { timeline, forkLsn, directory } of kept) {
    const files = readdirSync(directory).map((name) => statSync(join(directory, name)));
    const read = await readTransactions(directory, forkLsn, binDirectory);
    forks.push({
      timeline,
      forkLsn,
      keptAtMs: statSync(directory).mtimeMs,
      bytes: files.reduce((sum, { size }) => sum + size, 0),
      ...read,
    });
  }
  return forks.sort((a, b) => b.keptAtMs - a.keptAtMs);
}

/**
 * Parses the name of a directory with diverged WAL. `2-0_3000148` means timeline 2, diverged at 0/3000148. A
 * second directory for the same position ends with `.2`. Returns null for any other name.
 */
export function parseForkName(name: string): { readonly timeline: TimelineId; readonly forkLsn: Lsn } | null {
  const match = /^([0-9]{1,10})-([0-9A-F]{1,8})_([0-9A-F]{1,8})(?:\.\d+)?$/.exec(name);
  const lsn = parseLsn(`${match?.[2]}/${match?.[3]}`);
  return match === null || !lsn.ok ? null : { timeline: Number(match[1]) as TimelineId, forkLsn: lsn.value };
}

/** `pg_waldump` reports the end of the WAL as an error, with one of these messages. */
const END_OF_WAL = /could not find file|error in WAL record|could not read from file/;
const NO_RECORD = /could not find a valid record/;
/**
 * Matches the logical message of guacamole's test write (`WRITE_STATEMENTS`). Test writes change no data, and
 * continue while a primary is isolated, so their transactions are not listed.
 */
const TEST_WRITE =
  /^rmgr: LogicalMessage .*? tx: +(\d+), .*? desc: MESSAGE transactional, prefix "guacamole";/;

async function readTransactions(
  directory: string,
  forkLsn: Lsn,
  binDirectory: string,
): Promise<Pick<Fork, "transactions" | "transactionCount" | "problem">> {
  const transactions: ForkTransaction[] = [];
  let transactionCount = 0;
  const names = readdirSync(directory).filter((name) => /^[0-9A-F]{24}$/.test(name));
  const segmentBytes = Math.max(0, ...names.map((name) => statSync(join(directory, name)).size));
  const starts =
    segmentBytes === 0
      ? []
      : runsOf(
          names.filter((name) => isWritten(directory, name, segmentBytes)),
          segmentBytes,
          forkLsn,
        );
  // An LSN of zero means that all WAL which the server had was saved, so no beginning can be missing.
  const hasBeginning = forkLsn === 0 || starts.some(({ lsn }) => lsn === forkLsn);
  let problem = hasBeginning
    ? null
    : `its WAL from ${formatLsn(forkLsn)} on was removed before it could be kept, so transactions may be missing here`;
  // The first segment of a timeline begins with its parent's records. So the highest LSN that was read is
  // tracked, to list no transaction twice.
  let readLsn = -1;
  const ownIds = new Set<number>();
  for (const start of starts) {
    const dumped = await runProgram({
      command: [
        join(binDirectory, "pg_waldump"),
        "--rmgr=Transaction",
        "--rmgr=LogicalMessage",
        `--path=${directory}`,
        `--start=${formatLsn(start.lsn)}`,
        ...[start.lsn, start.endLsn - 1].map((lsn) => segmentName(start.timeline, lsn as Lsn, segmentBytes)),
      ],
      stillMs: BRIEF_MS_MAX,
      onOutputLine: (line) => {
        const [, ownId] = TEST_WRITE.exec(line) ?? [];
        if (ownId !== undefined) ownIds.add(Number(ownId));
        const transaction = parseTransaction(line);
        if (transaction === null || transaction.lsn <= readLsn || ownIds.has(transaction.transactionId))
          return;
        readLsn = transaction.lsn;
        transactionCount += 1;
        if (transactions.length < TRANSACTIONS_TOLD_MAX) transactions.push(transaction);
      },
    });
    if (dumped.ok || END_OF_WAL.test(dumped.error.stderr)) continue;
    // A timeline may end exactly where the WAL diverges. So a run without any record is an error only if it
    // is the only run.
    if (starts.length === 1 || !NO_RECORD.test(dumped.error.stderr)) problem ??= dumped.error.message;
  }
  return { transactions, transactionCount, problem };
}

/**
 * Checks whether the segment contains WAL. A server also keeps preallocated and recycled files for later WAL.
 */
function isWritten(directory: string, name: string, segmentBytes: number): boolean {
  const file = openSync(join(directory, name), "r");
  try {
    return hasPageAt(file, 0, parseWalSegment(name, segmentBytes)?.startLsn ?? 0);
  } finally {
    closeSync(file);
  }
}

/** A sequence of WAL segments of one timeline without a gap. */
interface Run extends Position {
  readonly endLsn: Lsn;
}

/**
 * Groups the segments into runs without gaps, in the order in which they were written. `pg_waldump` waits for
 * seconds for each missing file, so it is given the end of each run.
 */
export function runsOf(names: readonly string[], segmentBytes: number, forkLsn: Lsn): readonly Run[] {
  const runs: Run[] = [];
  for (const name of names.toSorted()) {
    const segment = parseWalSegment(name, segmentBytes);
    if (segment === null) continue;
    const { timeline, startLsn } = segment;
    const last = runs.at(-1);
    const before = last?.timeline === timeline && last.endLsn === startLsn ? runs.pop() : undefined;
    const lsn = before?.lsn ?? (Math.max(forkLsn, startLsn) as Lsn);
    runs.push({ timeline, lsn, endLsn: (startLsn + segmentBytes) as Lsn });
  }
  return runs;
}

const KINDS = { COMMIT: "commit", COMMIT_PREPARED: "commit", PREPARE: "prepare" } as const;

/**
 * Parses a line of `pg_waldump`'s output. Returns null unless the line is the commit or the prepare of a
 * transaction.
 */
export function parseTransaction(line: string): ForkTransaction | null {
  const match =
    /^rmgr: Transaction .*? tx: +(\d+), lsn: ([0-9A-F]+\/[0-9A-F]+), .*desc: (COMMIT|COMMIT_PREPARED|PREPARE) (?:\d+: |gid [^:]*: )?(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[^;]*?)(?:;|$)/.exec(
      line,
    );
  const lsn = parseLsn(match?.[2] ?? "");
  if (match === null || !lsn.ok) return null;
  return {
    transactionId: Number(match[1]),
    kind: KINDS[match[3] as keyof typeof KINDS],
    at: match[4] ?? "",
    lsn: lsn.value,
  };
}
