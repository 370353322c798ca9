/**
 * Another failover does not help if one primary after the other fails: because of a query that crashes each of them, or full disks
 * everywhere. After some failures in a row the next failover is held, longer each time, and the reason is shown. But never for ever,
 * because the cause may disappear (F8).
 */
import { failoverOf } from "../../cluster/spec/spec.ts";
import type { FailoverRecord } from "../../cluster/state.ts";
import type { ClusterView } from "../cluster-view.ts";

const FIRST_HOLD_MS = 15_000;
const LONGEST_HOLD_MS = 300_000;

/**
 * The crash loop that the end of this epoch would continue: how many primaries failed, and until when the next failover is held (by the
 * monotonic clock; in the past if this epoch has lasted long enough). Null: there is none.
 */
export function crashLoop(view: ClusterView): { readonly count: number; readonly untilMs: number } | null {
  const { crashLoopCount, crashLoopMs } = failoverOf(view.state.spec);
  const count = shortReigns(view.state.failovers ?? [], crashLoopMs, crashLoopCount) + 1;
  if (count < crashLoopCount) return null;
  return { count, untilMs: view.reignSinceMs + holdMs(count, crashLoopCount) };
}

/** No hold for the first failures, then twice as long each time. */
function holdMs(count: number, crashLoopCount: number): number {
  if (count < crashLoopCount) return 0;
  return Math.min(LONGEST_HOLD_MS, FIRST_HOLD_MS * 2 ** (count - crashLoopCount));
}

/** How many of the latest automatic failovers came within `crashLoopMs` after the previous one, not counting holds. */
function shortReigns(
  failovers: readonly FailoverRecord[],
  crashLoopMs: number,
  crashLoopCount: number,
): number {
  let count = 0;
  for (const [at, record] of failovers.entries()) {
    const previous = failovers[at - 1];
    if (record.kind !== "automatic" || previous === undefined) count = 0;
    else {
      // If the wall clock was changed meanwhile, this finds no loop, and nothing is held.
      const lastedMs = record.atMs - previous.atMs;
      const isShort = lastedMs >= 0 && lastedMs <= crashLoopMs + holdMs(count + 1, crashLoopCount);
      count = isShort ? count + 1 : 0;
    }
  }
  return count;
}
