/** Decides when a pod leaves the poolers' Service, which Kubernetes keeps by the pods' readiness (`roadmap/0027-kubernetes.md`). */
import type { Member } from "../../cluster/member.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../cluster-snapshot.ts";

/** Its pooler does not serve, and that of another pod does. If none does, clients gain nothing, and updates and drains must go on. */
export function isPoolerOut(snapshot: ClusterSnapshot): boolean {
  const { selfId, selfStatus, state } = snapshot;
  if (selfStatus?.pod === undefined || selfStatus.pooler === undefined) return false;
  const serving = state.members.filter((member) => servesInPod(snapshot, member));
  return serving.length > 0 && serving.every(({ id }) => id !== selfId);
}

/** As `/pooler`, but the readers of a site that follows count, too. */
function servesInPod(snapshot: ClusterSnapshot, { id, stopped }: Member): boolean {
  const status = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
  if (status?.pod === undefined || stopped?.isHostAway === true) return false;
  const state = status.pooler?.state;
  return state === "serving" || state === "paused" || state === "read-only";
}
