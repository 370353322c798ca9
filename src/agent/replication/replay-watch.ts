import type { Lsn } from "../../base/lsn.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { areCommitsWaitingForSelf, isReplayBlocked } from "../../decision/replication/blocked-replay.ts";

/**
 * Measures for how long commits have been waiting for this standby, and for how long its replay has made no
 * progress, or has been blocked.
 */
export class ReplayWatch {
  #commitsWaitingSinceMs: number | null = null;
  #replayedLsn: Lsn | null = null;
  #replayAdvancedAtMs = Number.NEGATIVE_INFINITY;
  #blockedSinceMs: number | null = null;

  /**
   * Records an observation.
   * @returns the view, with the durations that apply.
   */
  observe(view: MemberView, nowMs: number): MemberView {
    const replayedLsn = view.postgres.kind === "standby" ? view.postgres.replayedLsn : null;
    if (replayedLsn !== this.#replayedLsn) this.#replayAdvancedAtMs = nowMs;
    this.#replayedLsn = replayedLsn;
    this.#commitsWaitingSinceMs = areCommitsWaitingForSelf(view)
      ? (this.#commitsWaitingSinceMs ?? nowMs)
      : null;
    // One observation of a block proves little, because a slow replay looks blocked now and then.
    this.#blockedSinceMs = isReplayBlocked(view.postgres)
      ? Math.max(this.#blockedSinceMs ?? nowMs, this.#replayAdvancedAtMs)
      : null;
    const seen =
      this.#blockedSinceMs === null ? view : { ...view, replayBlockedMs: nowMs - this.#blockedSinceMs };
    if (this.#commitsWaitingSinceMs === null) return seen;
    return {
      ...seen,
      awaitedByCommitsMs: nowMs - this.#commitsWaitingSinceMs,
      replayStalledMs: nowMs - this.#replayAdvancedAtMs,
    };
  }
}
