/** How much work a failure has cost. */

export interface Recovery {
  readonly beforePerSecond: number;
  /** The commits that are missing, as the time that they would have taken before. It includes a dip that follows a quick return. */
  readonly lostMs: number;
}

/** @param commitsMs counted from the failure, in any order. Those within `beforeMs` before it and `afterMs` after it count. */
export function judgeRecovery(commitsMs: readonly number[], beforeMs: number, afterMs: number): Recovery {
  const perMs = commitsMs.filter((atMs) => atMs >= -beforeMs && atMs < 0).length / beforeMs;
  if (perMs === 0) throw new Error("nothing was committed before the failure");
  const after = commitsMs.filter((atMs) => atMs >= 0 && atMs < afterMs);
  return { beforePerSecond: 1_000 * perMs, lostMs: afterMs - after.length / perMs };
}
