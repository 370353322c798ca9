/**
 * Decides when a pod is taken out of the poolers' Service, whose endpoints Kubernetes maintains from the
 * pods' readiness (`roadmap/0027-kubernetes.md`).
 */
import type { Member } from "../../cluster/member.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../cluster-snapshot.ts";

/**
 * Checks whether this pod's pooler is not serving while another pod's pooler is. If no pooler serves, the pod
 * stays ready: clients would gain nothing, and rollouts and drains must be able to continue.
 */
export function isUnreadyForPooler(snapshot: ClusterSnapshot): boolean {
  const { selfId, selfStatus, state } = snapshot;
  if (selfStatus?.pod === undefined || selfStatus.pooler === undefined) return false;
  const serving = state.members.filter((member) => hasServingPoolerInPod(snapshot, member));
  return serving.length > 0 && serving.every(({ id }) => id !== selfId);
}

/**
 * Checks whether a member's pooler serves, like the `/pooler` health check, but also accepts the read-only
 * pooler of a standby cluster.
 */
function hasServingPoolerInPod(snapshot: ClusterSnapshot, { id, stopped }: Member): boolean {
  const status = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
  if (status?.pod === undefined || stopped?.isHostAway === true) return false;
  const state = status.pooler?.state;
  return state === "serving" || state === "paused" || state === "read-only";
}
