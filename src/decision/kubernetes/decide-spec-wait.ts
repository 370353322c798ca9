/** Decides how long Helm waits for the members' word on its spec, and what that word is (`roadmap/0027-kubernetes.md`). */
import type { SpecVerdict } from "../../cluster/kubernetes/pod.ts";
import type { PodView } from "./decide-rollout.ts";

/** What Kubernetes shows at one moment. */
export interface SpecLook {
  readonly isApplied: boolean;
  readonly verdict: SpecVerdict | null;
  readonly pods: readonly PodView[];
}

/** What the looks so far have shown. */
export interface SpecWatch {
  /** Only a state that is not among these is progress: a pod that flaps makes none. */
  readonly states: readonly string[];
  readonly progressAtMs: number;
  readonly hasRolled: boolean;
  /** Of the verdict that was there when the pods had become the chart's. Null: they have not, or there was none yet. */
  readonly firstAtMs: number | null;
}

export type SpecWait =
  | { readonly reason: "applied" | "accepted" | "not-known" }
  | { readonly reason: "refused"; readonly why: string }
  | { readonly reason: "waits"; readonly watch: SpecWatch };

/** Twice the time after which the leader tries a refused spec again. */
const STILL_MS = 120_000;
/** A pod may pull an image, and write a checkpoint. */
const ROLLOUT_STILL_MS = 600_000;

/** Nothing was seen yet. */
export function newSpecWatch(nowMs: number): SpecWatch {
  return { states: [], progressAtMs: nowMs, hasRolled: false, firstAtMs: null };
}

/**
 * The spec may need the new pods: their libraries, mounts or release. And a Secret reaches a running pod late. So a refusal is final only when
 * it is repeated after the rollout.
 */
export function decideSpecWait(
  before: SpecWatch,
  { isApplied, verdict, pods }: SpecLook,
  nowMs: number,
): SpecWait {
  if (isApplied) return { reason: "applied" };
  if (verdict !== null && verdict.refusal === null) return { reason: "accepted" };
  const isRolling = pods.some(({ isOutdated }) => isOutdated);
  const hasRolled = before.hasRolled || isRolling;
  const isSettled = !isRolling && (!hasRolled || pods.every(({ isUp }) => isUp));
  const firstAtMs = isSettled ? (before.firstAtMs ?? verdict?.atMs ?? null) : null;
  const state = JSON.stringify([pods, verdict === null]);
  const isNew = !before.states.includes(state);
  const progressAtMs = isNew ? nowMs : before.progressAtMs;
  const stillMs = nowMs - progressAtMs;
  if (verdict?.refusal == null) {
    if (stillMs >= STILL_MS) return { reason: "not-known" };
  } else if (isSettled ? firstAtMs !== verdict.atMs || stillMs >= STILL_MS : stillMs >= ROLLOUT_STILL_MS)
    return { reason: "refused", why: verdict.refusal };
  const states = isNew ? [...before.states, state] : before.states;
  return { reason: "waits", watch: { states, progressAtMs, hasRolled, firstAtMs } };
}
