/** When the leader's loop may sleep for long: nothing has happened for a while, and nobody can have been silent for long before it wakes. */
import { beatSlackMsOf, calmMsOf } from "../cluster/failover/patience.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { ClusterDecision } from "../decision/cluster-decision.ts";
import { type ClusterView, silentMs } from "../decision/cluster-view.ts";
import { needsLease } from "../decision/failover/quorum.ts";

/** What follows on a change may wait for a time of its own, and is not to be late. */
const SETTLED_MS = 5_000;
/** Records that are due at a time, such as the end of a grant, are late by so much at most, unless the Raft group is at rest too. */
const PAUSE_MS_MAX = 500;
/** Then each second look of the member starts a turn, and the timer stays behind that. */
const LOOKS_SLEPT = 1.5;
const LOOKS_MAX = 2.5;

export class LeaderRest {
  /** `state` null: the next one differs only by a note of the log. */
  #steady: { readonly state: ClusterState | null; readonly sinceMs: number } | null = null;
  #sleepsUntilMs = Number.NEGATIVE_INFINITY;

  /** Call it at each turn. @returns milliseconds until the next one. Null: the cluster is not at rest. */
  pauseMs(view: ClusterView, decision: ClusterDecision): number | null {
    const { state, nowMs } = view;
    const { timing } = state.spec;
    this.#sleepsUntilMs = Number.NEGATIVE_INFINITY;
    if (decision.reason === "log-noted" && this.#steady !== null) {
      this.#steady = { ...this.#steady, state: null };
      return null;
    }
    const longestMs = Math.max(...state.members.map(({ id }) => silentMs(view, id)));
    // From half of that time on, silence shows in decisions.
    const untilQuietMs = timing.suspectMs / 2 - longestMs;
    const isSteady = decision.kind === "hold" && decision.reason === "steady" && decision.atMs === null;
    const isWhole = state.members.every(({ id }) => view.observations.get(id)?.isConnected === true);
    const calmMs = isWhole && beatSlackMsOf(timing) > 0 ? calmMsOf(timing) : 0;
    const pauseMsMax = Math.max(PAUSE_MS_MAX, LOOKS_MAX * calmMs);
    const untilDueMs = (state.scheduledSwitchover?.dueAtMs ?? Number.POSITIVE_INFINITY) - view.nowWallMs;
    if (!isSteady || untilQuietMs <= 0 || untilDueMs <= pauseMsMax || needsLease(state)) {
      this.end();
      return null;
    }
    const isSame = this.#steady !== null && (this.#steady.state ?? state) === state;
    this.#steady = { state, sinceMs: isSame ? (this.#steady?.sinceMs ?? nowMs) : nowMs };
    if (nowMs - Math.max(this.#steady.sinceMs, view.leadingSinceMs) < SETTLED_MS) return null;
    this.#sleepsUntilMs = nowMs + LOOKS_SLEPT * calmMs;
    return Math.ceil(Math.min(pauseMsMax, untilQuietMs));
  }

  /** Whether a status without news, or with other positions, can wait for a later turn. */
  sleepsThrough(nowMs: number): boolean {
    return nowMs < this.#sleepsUntilMs;
  }

  end(): void {
    this.#steady = null;
    this.#sleepsUntilMs = Number.NEGATIVE_INFINITY;
  }
}
