/**
 * Decides how long Helm's hook waits for the members' verdict on the chart's spec, and what the result is
 * (`roadmap/0027-kubernetes.md`).
 */
import type { SpecVerdict } from "../../cluster/kubernetes/pod.ts";
import type { PodView } from "./decide-rollout.ts";

/** The state of the spec and of the pods, as read from Kubernetes at one moment. */
export interface SpecObservation {
  readonly isApplied: boolean;
  readonly verdict: SpecVerdict | null;
  readonly pods: readonly PodView[];
}

/** What the hook remembers from its observations so far. */
export interface SpecWaitState {
  /**
   * The states that were observed so far, as JSON. Only a state that is not among them is progress, so a
   * flapping pod makes none.
   */
  readonly states: readonly string[];
  readonly progressAtMs: number;
  readonly hasSeenRollout: boolean;
  /**
   * The `atMs` of the first verdict that was observed after the rollout had finished. Null if the rollout has
   * not finished, or there is no verdict yet.
   */
  readonly firstVerdictAtMs: number | null;
}

export type SpecWaitDecision =
  | { readonly reason: "applied" | "accepted" | "not-known" }
  | { readonly reason: "refused"; readonly why: string }
  | { readonly reason: "waits"; readonly watch: SpecWaitState };

/**
 * The limit on waiting without progress. It is twice the interval at which the leader retries a refused spec.
 */
const NO_PROGRESS_MS_MAX = 120_000;
/**
 * The limit on waiting without progress while the spec is refused and the rollout is unfinished. It is longer
 * because a pod may have to pull an image and write a checkpoint.
 */
const ROLLOUT_NO_PROGRESS_MS_MAX = 600_000;

/** Returns the initial state, before any observation. */
export function newSpecWaitState(nowMs: number): SpecWaitState {
  return { states: [], progressAtMs: nowMs, hasSeenRollout: false, firstVerdictAtMs: null };
}

/**
 * Decides whether to keep waiting. The spec may need the libraries, mounts or release of the new pods, and a
 * changed Secret reaches a running pod with a delay. So a refusal is final only when it is repeated after the
 * rollout, or when there has been no progress for too long.
 */
export function decideSpecWait(
  previousWatch: SpecWaitState,
  { isApplied, verdict, pods }: SpecObservation,
  nowMs: number,
): SpecWaitDecision {
  if (isApplied) return { reason: "applied" };
  if (verdict !== null && verdict.refusal === null) return { reason: "accepted" };
  const isRolling = pods.some(({ isOutdated }) => isOutdated);
  const hasRolled = previousWatch.hasSeenRollout || isRolling;
  const isRolloutFinished = !isRolling && (!hasRolled || pods.every(({ isUp }) => isUp));
  const firstAtMs = isRolloutFinished ? (previousWatch.firstVerdictAtMs ?? verdict?.atMs ?? null) : null;
  const state = JSON.stringify([pods, verdict === null]);
  const isNewState = !previousWatch.states.includes(state);
  const progressAtMs = isNewState ? nowMs : previousWatch.progressAtMs;
  const noProgressMs = nowMs - progressAtMs;
  if (verdict?.refusal == null) {
    if (noProgressMs >= NO_PROGRESS_MS_MAX) return { reason: "not-known" };
  } else if (
    isRolloutFinished
      ? firstAtMs !== verdict.atMs || noProgressMs >= NO_PROGRESS_MS_MAX
      : noProgressMs >= ROLLOUT_NO_PROGRESS_MS_MAX
  )
    return { reason: "refused", why: verdict.refusal };
  const states = isNewState ? [...previousWatch.states, state] : previousWatch.states;
  return {
    reason: "waits",
    watch: { states, progressAtMs, hasSeenRollout: hasRolled, firstVerdictAtMs: firstAtMs },
  };
}
