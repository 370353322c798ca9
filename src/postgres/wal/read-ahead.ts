/**
 * Reads the WAL around the point where a recovery will stop, to find out what uncommitted transactions have
 * done by then (`roadmap/0020-restores.md`).
 *
 * PostgreSQL stops a recovery to a time just before the first commit or abort that is later than that time.
 * By then it has replayed the changes of that transaction and of all other open ones, and some of them, such
 * as the removal of a database's files, need no commit to be visible.
 */
import type { Lsn } from "../../base/lsn.ts";
import { type UncommittedEffect, UncommittedEffectTracker } from "./open-effects.ts";
import { readDecodedChain } from "./record-meaning.ts";
import type { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom } from "./replay-end.ts";

/** The WAL that a recovery replays. */
export interface WalSource {
  readonly pages: RecoveryPages;
  readonly major: number;
  /** The LSN of the record at which the recovery begins. */
  readonly redoLsn: Lsn;
}

/** Where a recovery will stop, and what open transactions have done by then. */
export interface RecoveryForecast {
  /** The effects of the transactions that are open when the recovery stops, oldest first. */
  readonly effects: readonly UncommittedEffect[];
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
const LOOKAHEAD_SEGMENTS = 2;
/** Each attempt reads this factor more segments than the attempt before. */
const READ_RANGE_GROWTH_FACTOR = 4;

/**
 * Finds where a recovery stops, and the effects of the transactions that are open there. It reads only the
 * last segments before that point, however many the recovery replays.
 *
 * @param reach with `last-commit`, effects before the last replayed commit may be missing. With `all`,
 * reading goes back to the start of the oldest open transaction.
 */
export async function forecastRecovery(
  source: WalSource,
  end: RecoveryEnd,
  reach: "last-commit" | "all",
): Promise<RecoveryForecast> {
  const { pages, redoLsn } = source;
  const { segmentBytes } = pages.form;
  const lastSegment =
    "lsn" in end ? Math.floor((end.lsn - 1) / segmentBytes) : await findSegmentBeforeTime(source, end.atUs);
  for (let segmentCount = 1; ; segmentCount *= READ_RANGE_GROWTH_FACTOR) {
    const segmentLsn = (lastSegment + 1 - segmentCount) * segmentBytes;
    const isFromRedo = segmentLsn <= redoLsn;
    const fromLsn = isFromRedo ? redoLsn : await firstRecordFrom(pages, segmentLsn);
    if (fromLsn === null) continue;
    const { isComplete, ...forecast } = await forecastRecoveryFromLsn(source, fromLsn, end);
    if (isFromRedo || isComplete || reach === "last-commit") return forecast;
  }
}

async function forecastRecoveryFromLsn(
  { pages, major }: WalSource,
  fromLsn: Lsn,
  end: RecoveryEnd,
): Promise<RecoveryForecast & { readonly isComplete: boolean }> {
  const [atUs, endLsn] = "lsn" in end ? [Infinity, end.lsn] : [end.atUs, Infinity];
  const lookaheadBytes = LOOKAHEAD_SEGMENTS * pages.form.segmentBytes;
  const openEffects = new UncommittedEffectTracker(atUs, lookaheadBytes);
  let stopPoint: Pick<RecoveryForecast, "endLsn" | "nextCommitMs"> | undefined;
  const walEnd = await readDecodedChain({ pages, major }, fromLsn, (record, meaning) => {
    const lsn = record.start;
    const commitUs = meaning !== null && "xids" in meaning ? meaning.atUs : null;
    if (lsn >= endLsn || (commitUs ?? 0) > atUs)
      stopPoint ??= { endLsn: lsn, nextCommitMs: commitUs === null ? null : Math.floor(commitUs / 1_000) };
    if (stopPoint !== undefined)
      return (
        (meaning === null || openEffects.completeEarlierEffects(meaning, lsn)) &&
        lsn - stopPoint.endLsn < lookaheadBytes
      );
    if (meaning !== null) openEffects.addReplayed(meaning, lsn);
    return true;
  });
  return {
    ...(stopPoint ?? { endLsn: walEnd ?? fromLsn, nextCommitMs: null }),
    isReached: stopPoint !== undefined,
    effects: openEffects.all,
    isComplete: openEffects.isComplete,
  };
}

/**
 * Searches for a segment shortly before a time. Returns the number of a late segment whose first commit is
 * not after `atUs`, or else the number of the recovery's first segment. The search doubles its step until it
 * passes that time, and then bisects.
 */
export async function findSegmentBeforeTime(source: WalSource, atUs: number): Promise<number> {
  let lowSegment = Math.floor(source.redoLsn / source.pages.form.segmentBytes);
  let highSegment = Infinity;
  for (let step = 1; lowSegment + 1 < highSegment; step *= 2) {
    const candidate =
      highSegment === Infinity ? lowSegment + step : Math.floor((lowSegment + highSegment) / 2);
    let [segment, firstUs] = [candidate, await firstCommitUs(source, candidate)];
    // A bulk load fills many segments without a commit, so later segments are checked too.
    for (
      let extraSegments = 1;
      firstUs === null && candidate + extraSegments < highSegment;
      extraSegments *= 2
    ) {
      segment = candidate + extraSegments;
      firstUs = await firstCommitUs(source, segment);
    }
    if (firstUs !== null && firstUs <= atUs) lowSegment = segment;
    else highSegment = candidate;
  }
  return lowSegment;
}

/**
 * Returns the time of the first commit or abort in a segment. Returns null if the segment has none, and
 * infinity if the WAL ends first.
 */
async function firstCommitUs({ pages, major }: WalSource, segment: number): Promise<number | null> {
  const { segmentBytes } = pages.form;
  const fromLsn = await firstRecordFrom(pages, segment * segmentBytes);
  let commitUs: number | null = Infinity;
  if (fromLsn === null) return commitUs;
  await readDecodedChain({ pages, major }, fromLsn, (record, meaning) => {
    if (meaning !== null && "xids" in meaning) commitUs = meaning.atUs;
    else if (record.end >= (segment + 1) * segmentBytes) commitUs = null;
    return commitUs === Infinity;
  });
  return commitUs;
}
