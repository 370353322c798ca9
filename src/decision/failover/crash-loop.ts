/**
 * Another failover does not help if one primary after the other fails: because of a query that crashes each of them, or full disks
 * everywhere. Each failover adds a timeline, so after some failures in a row the next one is held, and the reason is shown. But nobody can work
 * during a hold, while PostgreSQL alone would be back after each crash. So a hold is a small share of the time that the loop has lasted (F8).
 */
import { type FailoverSpec, failoverOf } from "../../cluster/spec/spec.ts";
import type { FailoverRecord } from "../../cluster/state.ts";
import type { ClusterView } from "../cluster-view.ts";

const HOLD_SHARE = 0.1;
const LONGEST_HOLD_MS = 300_000;

interface Loop {
  /** How many primaries have failed in a row, with the present one. */
  readonly count: number;
  /** From the beginning of the present epoch on. */
  readonly holdMs: number;
}

/**
 * The crash loop that the end of this epoch would continue: how many primaries failed, and until when the next failover is held (by the
 * monotonic clock; in the past if this epoch has lasted long enough). Null: there is none.
 */
export function crashLoop(view: ClusterView): { readonly count: number; readonly untilMs: number } | null {
  const policy = failoverOf(view.state.spec);
  const { count, holdMs } = latestLoop(view.state.failovers ?? [], policy);
  return count < policy.crashLoopCount ? null : { count, untilMs: view.reignSinceMs + holdMs };
}

/** Of the latest automatic failovers, each of which came within `crashLoopMs` after the previous one, not counting holds. */
function latestLoop(
  failovers: readonly FailoverRecord[],
  { crashLoopMs, crashLoopCount }: FailoverSpec,
): Loop {
  let [count, loopedMs, holdMs] = [1, 0, 0];
  for (const [at, record] of failovers.entries()) {
    const previous = failovers[at - 1];
    // If the wall clock was changed meanwhile, this finds no loop, and nothing is held.
    const lastedMs = previous === undefined ? -1 : record.atMs - previous.atMs;
    const isShort = record.kind === "automatic" && lastedMs >= 0 && lastedMs <= crashLoopMs + holdMs;
    [count, loopedMs] = isShort ? [count + 1, loopedMs + lastedMs] : [1, 0];
    holdMs = count < crashLoopCount ? 0 : Math.min(LONGEST_HOLD_MS, loopedMs * HOLD_SHARE);
  }
  return { count, holdMs };
}
