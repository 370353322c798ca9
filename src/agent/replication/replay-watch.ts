import type { Lsn } from "../../base/lsn.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { areCommitsWaitingForSelf } from "../../decision/replication/blocked-replay.ts";

/**
 * Measures for how long commits have been waiting for this standby, and for how long its replay has made no
 * progress.
 */
export class ReplayWatch {
  #commitsWaitingSinceMs: number | null = null;
  #replayedLsn: Lsn | null = null;
  #replayAdvancedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Records an observation.
   * @returns the view with these durations.
   */
  observe(view: MemberView, nowMs: number): MemberView {
    const replayedLsn = view.postgres.kind === "standby" ? view.postgres.replayedLsn : null;
    if (replayedLsn !== this.#replayedLsn) this.#replayAdvancedAtMs = nowMs;
    this.#replayedLsn = replayedLsn;
    this.#commitsWaitingSinceMs = areCommitsWaitingForSelf(view)
      ? (this.#commitsWaitingSinceMs ?? nowMs)
      : null;
    const replayStalledMs = nowMs - this.#replayAdvancedAtMs;
    return this.#commitsWaitingSinceMs === null
      ? { ...view, replayStalledMs }
      : { ...view, replayStalledMs, awaitedByCommitsMs: nowMs - this.#commitsWaitingSinceMs };
  }
}
