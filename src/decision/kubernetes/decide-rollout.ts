/**
 * Decides whether a Helm change would cost the cluster its Raft majority, by simulating what the StatefulSet
 * controller would do (`roadmap/0027-kubernetes.md`).
 */

/** One of the pods that the chart asks for. */
export interface PodView {
  readonly name: string;
  /** Null if the pod does not exist now. */
  readonly uid: string | null;
  /** Whether the pod's member is the primary or receives WAL, and the pod is not terminating. */
  readonly isUp: boolean;
  /** Whether the pod exists and was created from a template that differs from the chart's. */
  readonly isOutdated: boolean;
}

export interface RolloutView {
  /** How many pods the StatefulSet has now, and how many of them are ready. */
  readonly replicas: number;
  readonly readyReplicas: number;
  /** Whether the update strategy is `OnDelete`, with which the controller restarts no pod. */
  readonly isManual: boolean;
  /** The pods that the chart asks for, ordered by ordinal. */
  readonly pods: readonly PodView[];
}

export type RolloutDecision =
  | { readonly reason: "keeps-majority" | "no-majority-to-lose" }
  /**
   * `ending` is the pod whose restart would lose the majority, or null if scaling down would lose it. `down`
   * lists the pods that would be down then.
   */
  | { readonly reason: "takes-majority"; readonly ending: string | null; readonly down: readonly string[] };

/**
 * Decides whether the rollout would lose the Raft majority. The StatefulSet controller goes from the last pod
 * to the first. It restarts each outdated pod whether or not others are down, and continues only when that
 * pod is ready. So a pod that is down only endangers the restarts of pods with a higher ordinal.
 */
export function decideRollout({ replicas, readyReplicas, isManual, pods }: RolloutView): RolloutDecision {
  const isMajority = (up: number, all: number) => 2 * up > all;
  const downAmong = (candidates: readonly PodView[]) =>
    candidates.filter(({ isUp }) => !isUp).map(({ name }) => name);
  const upCount = Math.max(readyReplicas, pods.filter(({ isUp }) => isUp).length);
  if (!isMajority(upCount, replicas)) return { reason: "no-majority-to-lose" };
  const down = downAmong(pods);
  if (pods.length < replicas && !isMajority(pods.length - down.length, pods.length))
    return { reason: "takes-majority", ending: null, down };
  const firstRestartIndex = isManual ? -1 : pods.findLastIndex(({ isOutdated, isUp }) => isOutdated && isUp);
  const ending = pods[firstRestartIndex];
  if (ending === undefined) return { reason: "keeps-majority" };
  const downBelow = downAmong(pods.slice(0, firstRestartIndex));
  return isMajority(pods.length - downBelow.length - 1, pods.length)
    ? { reason: "keeps-majority" }
    : { reason: "takes-majority", ending: ending.name, down: downBelow };
}
