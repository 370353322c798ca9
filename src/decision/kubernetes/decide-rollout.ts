/** Decides whether Helm may change a StatefulSet, by playing what its controller would do (`roadmap/0027-kubernetes.md`). */

/** One of the pods that the chart asks for. */
export interface PodView {
  readonly name: string;
  /** Null: there is no such pod now. */
  readonly uid: string | null;
  /** It is the primary or receives WAL, and does not end. */
  readonly isUp: boolean;
  /** It exists, and was made from another template than the chart's. */
  readonly isOutdated: boolean;
}

export interface RolloutView {
  /** How many pods the StatefulSet has now, and how many of them are ready. */
  readonly replicas: number;
  readonly readyReplicas: number;
  /** Its strategy is `OnDelete`: the controller restarts no pod. */
  readonly isManual: boolean;
  /** By ordinal. */
  readonly pods: readonly PodView[];
}

export type RolloutDecision =
  | { readonly reason: "keeps-majority" | "no-majority-to-lose" }
  /** `ending`: the pod whose restart does it. Null: the smaller number of pods does. */
  | { readonly reason: "takes-majority"; readonly ending: string | null; readonly down: readonly string[] };

/**
 * The controller goes from the last pod to the first. It restarts each outdated one, whether others are down or not, and goes on only when
 * that pod is ready. So a pod that is down harms only the restarts that come before its turn.
 */
export function decideRollout({ replicas, readyReplicas, isManual, pods }: RolloutView): RolloutDecision {
  const isMajority = (up: number, all: number) => 2 * up > all;
  const downAmong = (some: readonly PodView[]) => some.filter(({ isUp }) => !isUp).map(({ name }) => name);
  const upNow = Math.max(readyReplicas, pods.filter(({ isUp }) => isUp).length);
  if (!isMajority(upNow, replicas)) return { reason: "no-majority-to-lose" };
  const down = downAmong(pods);
  if (pods.length < replicas && !isMajority(pods.length - down.length, pods.length))
    return { reason: "takes-majority", ending: null, down };
  const last = isManual ? -1 : pods.findLastIndex(({ isOutdated, isUp }) => isOutdated && isUp);
  const ending = pods[last];
  if (ending === undefined) return { reason: "keeps-majority" };
  const before = downAmong(pods.slice(0, last));
  return isMajority(pods.length - before.length - 1, pods.length)
    ? { reason: "keeps-majority" }
    : { reason: "takes-majority", ending: ending.name, down: before };
}
