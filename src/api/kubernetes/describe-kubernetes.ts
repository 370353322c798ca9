import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/** Returns warnings about the Services and the chart's Secret that the Raft leader cannot maintain. */
export function describeKubernetesProblems(snapshot: ClusterSnapshot): Warning[] {
  const { leaderId } = snapshot.raft;
  if (leaderId === null || isUnreachable(snapshot, leaderId)) return [];
  const leader = memberName(snapshot.state, leaderId);
  const status = statusOf(snapshot, leaderId);
  const membersInPods = snapshot.state.members.filter(({ id }) => statusOf(snapshot, id)?.pod !== undefined);
  if (status !== null && status.pod === undefined && membersInPods.length > 0)
    return [
      {
        code: "kubernetes-not-kept",
        reporters: [],
        text: `The Raft leader ${leader} does not run in a pod, so the Services would not be updated after a failover.`,
        hint: `'guacamole member demote-voter ${leader}' lets a pod become the Raft leader.`,
      },
    ];
  return (status?.pod?.troubles ?? []).map(({ about, isAstray, text, hint }) => ({
    code: isAstray === true ? "service-astray" : "kubernetes-not-kept",
    about,
    reporters: [],
    text,
    hint,
  }));
}
