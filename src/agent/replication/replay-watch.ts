import type { Lsn } from "../../base/lsn.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { isAwaitedByCommits } from "../../decision/replication/blocked-replay.ts";

/**
 * Measures for how long commits have been waiting for this standby, and for how long its replay has made no
 * progress.
 */
export class ReplayWatch {
  #awaitedSinceMs: number | null = null;
  #replayedLsn: Lsn | null = null;
  #replayAdvancedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Records an observation.
   * @returns the view, with both durations added while commits wait for this standby.
   */
  observe(view: MemberView, nowMs: number): MemberView {
    const replayedLsn = view.postgres.kind === "standby" ? view.postgres.replayedLsn : null;
    if (replayedLsn !== this.#replayedLsn) this.#replayAdvancedAtMs = nowMs;
    this.#replayedLsn = replayedLsn;
    this.#awaitedSinceMs = isAwaitedByCommits(view) ? (this.#awaitedSinceMs ?? nowMs) : null;
    if (this.#awaitedSinceMs === null) return view;
    return {
      ...view,
      awaitedByCommitsMs: nowMs - this.#awaitedSinceMs,
      replayStalledMs: nowMs - this.#replayAdvancedAtMs,
    };
  }
}
