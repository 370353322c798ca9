/**
 * Reads the WAL around the end of a recovery (`roadmap/0020-restores.md`). PostgreSQL ends one to a time before the first later commit, and
 * has replayed by then what that transaction and others have done.
 */
import type { Lsn } from "../../base/lsn.ts";
import { type Effect, OpenEffects } from "./open-effects.ts";
import { meaningOf } from "./record-meaning.ts";
import type { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom, readChain } from "./replay-end.ts";

export interface WalSource {
  readonly pages: RecoveryPages;
  readonly major: number;
  /** Where the recovery begins: the start of a record. */
  readonly redoLsn: Lsn;
}

export interface WalAhead {
  /** Of the transactions that are open at the end, the oldest first. */
  readonly effects: readonly Effect[];
  /** Where the recovery ends. */
  readonly endLsn: Lsn;
  /** False: the WAL ends first. */
  readonly isReached: boolean;
  /** The time of the commit before which it ends. Null: it ends elsewhere. */
  readonly nextCommitMs: number | null;
}

/** Microseconds since 1970, or the position of the first record that is not replayed. */
export type RecoveryEnd = { readonly atUs: number } | { readonly lsn: Lsn };

/** A switch of segments may come between two records of one statement. */
const REACH_SEGMENTS = 2;
const WIDENING = 4;

/**
 * It reads a few segments, however many the recovery replays.
 *
 * @param reach `last-commit`: effects before that commit may be left out. `all`: it goes back to the start of the oldest open transaction.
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

/** The number of a late segment whose first commit is not after this time, or of the first segment. Steps double, and then halve. */
export async function segmentBefore(source: WalSource, atUs: number): Promise<number> {
  let early = Math.floor(source.redoLsn / source.pages.form.segmentBytes);
  let late = Infinity;
  for (let step = 1; early + 1 < late; step *= 2) {
    const tried = late === Infinity ? early + step : Math.floor((early + late) / 2);
    let [segment, firstUs] = [tried, await firstCommitUs(source, tried)];
    // A bulk load fills many segments without a commit.
    for (let further = 1; firstUs === null && tried + further < late; further *= 2) {
      segment = tried + further;
      firstUs = await firstCommitUs(source, segment);
    }
    if (firstUs !== null && firstUs <= atUs) early = segment;
    else late = tried;
  }
  return early;
}

/** Null: no transaction ends in this segment. Infinity: the WAL has ended. */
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
