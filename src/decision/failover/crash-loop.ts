/**
 * Slows down failovers when one primary after the other fails.
 *
 * Another failover does not help in that case: a query may crash each primary, or all disks may be full. Each
 * failover also adds a timeline. So after several failures in a row the leader holds the next failover, and
 * shows the reason.
 *
 * But nobody can work during a hold, whereas a PostgreSQL without guacamole would be back after each crash.
 * So a hold lasts only a small share of the time that the crash loop has lasted (F8).
 */
import { type FailoverSpec, failoverOf } from "../../cluster/spec/spec.ts";
import type { FailoverRecord } from "../../cluster/state.ts";
import type { ClusterView } from "../cluster-view.ts";

const HOLD_FRACTION_OF_CRASH_LOOP = 0.1;
const HOLD_MS_MAX = 300_000;

interface FailureSeries {
  /** How many primaries have failed in a row, including the present one. */
  readonly count: number;
  /** How long the next failover is held, counted from the start of the present epoch. */
  readonly holdMs: number;
}

/**
 * Returns the crash loop that a failure of the present primary would continue, or null if there is none.
 * `count` is the number of failed primaries. `untilMs` is the time, by the monotonic clock, until which the
 * next failover is held. That time is in the past if the present epoch has lasted long enough.
 */
export function crashLoop(view: ClusterView): { readonly count: number; readonly untilMs: number } | null {
  const policy = failoverOf(view.state.spec);
  const { count, holdMs } = latestFailureSeries(view.state.failovers ?? [], policy);
  return count < policy.crashLoopCount ? null : { count, untilMs: view.reignSinceMs + holdMs };
}

/**
 * Measures the latest series of automatic failovers in which each came within `crashLoopMs` of the previous
 * one. The time of a hold does not count towards `crashLoopMs`.
 */
function latestFailureSeries(
  failovers: readonly FailoverRecord[],
  { crashLoopMs, crashLoopCount }: FailoverSpec,
): FailureSeries {
  let [count, seriesMs, holdMs] = [1, 0, 0];
  for (const [index, record] of failovers.entries()) {
    const previous = failovers[index - 1];
    // If the wall clock was changed between two failovers, the loop may go unnoticed, and then no failover is
    // held.
    const lastedMs = previous === undefined ? -1 : record.atMs - previous.atMs;
    const isShort = record.kind === "automatic" && lastedMs >= 0 && lastedMs <= crashLoopMs + holdMs;
    [count, seriesMs] = isShort ? [count + 1, seriesMs + lastedMs] : [1, 0];
    holdMs = count < crashLoopCount ? 0 : Math.min(HOLD_MS_MAX, seriesMs * HOLD_FRACTION_OF_CRASH_LOOP);
  }
  return { count, holdMs };
}
