/** When throughput is back after a failure. */

export interface Recovery {
  readonly beforePerSecond: number;
  /** The longest time without a commit. */
  readonly silentMs: number;
  /** From the failure. Null: not while it was watched. */
  readonly backMs: number | null;
  /** The commits that are missing, as the time that they would have taken before. It also shows a dip that follows a quick return. */
  readonly lostMs: number;
}

const BACK_SHARE = 0.9;
/** A shorter span reaches the share by chance. */
const SPAN_MS = 2_000;

/**
 * It is back at the first commit after the longest silence from which `SPAN_MS` have 90 % of the throughput of before. What is served
 * before that silence, as while a switchover is prepared, is no recovery.
 *
 * @param commitsMs counted from the failure, in any order. Those within `beforeMs` before it and `afterMs` after it count.
 */
export function judgeRecovery(commitsMs: readonly number[], beforeMs: number, afterMs: number): Recovery {
  const perMs = commitsMs.filter((atMs) => atMs >= -beforeMs && atMs < 0).length / beforeMs;
  if (perMs === 0) throw new Error("nothing was committed before the failure");
  const after = commitsMs.filter((atMs) => atMs >= 0 && atMs < afterMs).sort((a, b) => a - b);
  const silences = [...after, afterMs].map((atMs, index) => atMs - (after[index - 1] ?? 0));
  const silentMs = silences.reduce((most, each) => Math.max(most, each));
  const wanted = Math.ceil(BACK_SHARE * perMs * SPAN_MS);
  const backMs = after
    .slice(silences.indexOf(silentMs))
    .find((atMs, index, rest) => (rest[index + wanted - 1] ?? Number.POSITIVE_INFINITY) < atMs + SPAN_MS);
  return {
    beforePerSecond: 1_000 * perMs,
    silentMs,
    backMs: backMs ?? null,
    lostMs: afterMs - after.length / perMs,
  };
}
