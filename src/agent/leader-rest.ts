/** When the leader's loop may sleep for long: nothing has happened for a while, and nobody can have been silent for long before it wakes. */
import type { ClusterState } from "../cluster/state.ts";
import type { ClusterDecision } from "../decision/cluster-decision.ts";
import { type ClusterView, silentMs } from "../decision/cluster-view.ts";
import { needsLease } from "../decision/failover/quorum.ts";

/** What follows on a change may wait for a time of its own, and is not to be late. */
const SETTLED_MS = 5_000;
/** Records that are due at a time, such as the end of a grant, are late by so much at most. */
const PAUSE_MS_MAX = 500;

export class LeaderRest {
  #steady: { readonly state: ClusterState; readonly sinceMs: number } | null = null;

  /** Call it at each turn. @returns milliseconds until the next one. Null: the cluster is not at rest. */
  pauseMs(view: ClusterView, decision: ClusterDecision): number | null {
    const { state, nowMs } = view;
    const longestMs = Math.max(...state.members.map(({ id }) => silentMs(view, id)));
    // From half of that time on, silence shows in decisions.
    const untilQuietMs = state.spec.timing.suspectMs / 2 - longestMs;
    const isSteady = decision.kind === "hold" && decision.reason === "steady" && decision.atMs === null;
    const untilDueMs = (state.scheduledSwitchover?.dueAtMs ?? Number.POSITIVE_INFINITY) - view.nowWallMs;
    if (!isSteady || untilQuietMs <= 0 || untilDueMs <= PAUSE_MS_MAX || needsLease(state)) {
      this.#steady = null;
      return null;
    }
    if (this.#steady?.state !== state) this.#steady = { state, sinceMs: nowMs };
    if (nowMs - Math.max(this.#steady.sinceMs, view.leadingSinceMs) < SETTLED_MS) return null;
    return Math.min(PAUSE_MS_MAX, Math.ceil(untilQuietMs));
  }
}
