import type { Lsn } from "../../base/lsn.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { isAwaitedByCommits } from "../../decision/replication/held-replay.ts";

/** For how long commits have been waiting for this standby, and its replay has stood still. */
export class ReplayWatch {
  #awaitedSinceMs: number | null = null;
  #replayedLsn: Lsn | null = null;
  #movedAtMs = Number.NEGATIVE_INFINITY;

  /** Adds a look. @returns the view with both times, while commits wait. */
  note(view: MemberView, nowMs: number): MemberView {
    const replayedLsn = view.postgres.kind === "standby" ? view.postgres.replayedLsn : null;
    if (replayedLsn !== this.#replayedLsn) this.#movedAtMs = nowMs;
    this.#replayedLsn = replayedLsn;
    this.#awaitedSinceMs = isAwaitedByCommits(view) ? (this.#awaitedSinceMs ?? nowMs) : null;
    if (this.#awaitedSinceMs === null) return view;
    return { ...view, awaitedMs: nowMs - this.#awaitedSinceMs, replayStillMs: nowMs - this.#movedAtMs };
  }
}
