/**
 * Reads the WAL around the point where a recovery will stop, to find out what uncommitted transactions have
 * done by then (`roadmap/0020-restores.md`).
 *
 * PostgreSQL stops a recovery to a time just before the first commit or abort that is later than that time.
 * By then it has replayed the changes of that transaction and of all other open ones, and some of them, such
 * as the removal of a database's files, need no commit to be visible.
 */
import type { Lsn } from "../../base/lsn.ts";
import { type Effect, OpenEffects } from "./open-effects.ts";
import { meaningOf } from "./record-meaning.ts";
import type { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom, readChain } from "./replay-end.ts";

/** The WAL that a recovery replays. */
export interface WalSource {
  readonly pages: RecoveryPages;
  readonly major: number;
  /** The LSN of the record at which the recovery begins. */
  readonly redoLsn: Lsn;
}

/** Where a recovery will stop, and what open transactions have done by then. */
export interface WalAhead {
  /** The effects of the transactions that are open when the recovery stops, oldest first. */
  readonly effects: readonly Effect[];
  /** The LSN at which the recovery stops. */
  readonly endLsn: Lsn;
  /** False if the WAL ends before the recovery target. */
  readonly isReached: boolean;
  /**
   * The time of the commit or abort before which the recovery stops. Null if it stops at any other record, or
   * at the end of the WAL.
   */
  readonly nextCommitMs: number | null;
}

/**
 * A recovery target: a time in microseconds since 1970, or the LSN of the first record that is not replayed.
 */
export type RecoveryEnd = { readonly atUs: number } | { readonly lsn: Lsn };

/**
 * How many segments are read beyond a record to find a related one. A WAL switch may come between two records
 * of one statement.
 */
const REACH_SEGMENTS = 2;
/** Each attempt reads this factor more segments than the attempt before. */
const WIDENING = 4;

/**
 * Finds where a recovery stops, and the effects of the transactions that are open there. It reads only the
 * last segments before that point, however many the recovery replays.
 *
 * @param reach with `last-commit`, effects before the last replayed commit may be missing. With `all`,
 * reading goes back to the start of the oldest open transaction.
 */
export async function readAhead(
  source: WalSource,
  end: RecoveryEnd,
  reach: "last-commit" | "all",
): Promise<WalAhead> {
  const { pages, redoLsn } = source;
  const { segmentBytes } = pages.form;
  const last =
    "lsn" in end ? Math.floor((end.lsn - 1) / segmentBytes) : await segmentBefore(source, end.atUs);
  for (let count = 1; ; count *= WIDENING) {
    const segmentLsn = (last + 1 - count) * segmentBytes;
    const isAll = segmentLsn <= redoLsn;
    const from = isAll ? redoLsn : await firstRecordFrom(pages, segmentLsn);
    if (from === null) continue;
    const { isComplete, ...ahead } = await readFrom(source, from, end);
    if (isAll || isComplete || reach === "last-commit") return ahead;
  }
}

async function readFrom(
  { pages, major }: WalSource,
  from: Lsn,
  end: RecoveryEnd,
): Promise<WalAhead & { readonly isComplete: boolean }> {
  const [atUs, endLsn] = "lsn" in end ? [Infinity, end.lsn] : [end.atUs, Infinity];
  const reachBytes = REACH_SEGMENTS * pages.form.segmentBytes;
  const open = new OpenEffects(atUs, reachBytes);
  let reached: Pick<WalAhead, "endLsn" | "nextCommitMs"> | undefined;
  const walEnd = await readChain(pages, from, (record) => {
    const [meaning, lsn] = [meaningOf(record, major), record.start];
    const commitUs = meaning !== null && "xids" in meaning ? meaning.atUs : null;
    if (lsn >= endLsn || (commitUs ?? 0) > atUs)
      reached ??= { endLsn: lsn, nextCommitMs: commitUs === null ? null : Math.floor(commitUs / 1_000) };
    if (reached !== undefined)
      return (meaning === null || open.noteLater(meaning, lsn)) && lsn - reached.endLsn < reachBytes;
    if (meaning !== null) open.note(meaning, lsn);
    return true;
  });
  return {
    ...(reached ?? { endLsn: walEnd ?? from, nextCommitMs: null }),
    isReached: reached !== undefined,
    effects: open.all,
    isComplete: open.isComplete,
  };
}

/**
 * Searches for a segment shortly before a time. Returns the number of a late segment whose first commit is
 * not after `atUs`, or else the number of the recovery's first segment. The search doubles its step until it
 * passes that time, and then bisects.
 */
export async function segmentBefore(source: WalSource, atUs: number): Promise<number> {
  let early = Math.floor(source.redoLsn / source.pages.form.segmentBytes);
  let late = Infinity;
  for (let step = 1; early + 1 < late; step *= 2) {
    const tried = late === Infinity ? early + step : Math.floor((early + late) / 2);
    let [segment, firstUs] = [tried, await firstCommitUs(source, tried)];
    // A bulk load fills many segments without a commit, so later segments are checked too.
    for (let further = 1; firstUs === null && tried + further < late; further *= 2) {
      segment = tried + further;
      firstUs = await firstCommitUs(source, segment);
    }
    if (firstUs !== null && firstUs <= atUs) early = segment;
    else late = tried;
  }
  return early;
}

/**
 * Returns the time of the first commit or abort in a segment. Returns null if the segment has none, and
 * infinity if the WAL ends first.
 */
async function firstCommitUs({ pages, major }: WalSource, segment: number): Promise<number | null> {
  const { segmentBytes } = pages.form;
  const from = await firstRecordFrom(pages, segment * segmentBytes);
  let found: number | null = Infinity;
  if (from === null) return found;
  await readChain(pages, from, (record) => {
    const meaning = meaningOf(record, major);
    if (meaning !== null && "xids" in meaning) found = meaning.atUs;
    else if (record.end >= (segment + 1) * segmentBytes) found = null;
    return found === Infinity;
  });
  return found;
}
