import type { RunningFormerMember } from "../../cluster/members/former-clusters.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const MANUAL_REMEDY =
  "stop guacamole and PostgreSQL there, move guacamole's own directory away (/var/lib/guacamole by default, not the data-dir under [postgres]), and let the host join";
const CHOOSE_CLUSTER_HINT =
  "If this cluster is the one to keep, 'guacamole recover confirm CLUSTER' stops the other. If it is a drill or a copy, keep applications and the archive away from it.";

/** For each reason why a former member still runs, the warning's explanation and its hint. */
const TEXTS_BY_REASON: Readonly<Record<RunningFormerMember["why"], readonly [why: string, hint: string]>> = {
  "not-told": [
    "It is not told to stop, because this cluster came from a backup and may be a drill",
    CHOOSE_CLUSTER_HINT,
  ],
  "survivor-takes-part": [
    "It does not stop, because the recovered member is active in the old cluster again",
    CHOOSE_CLUSTER_HINT,
  ],
  "survivor-is-no-member": [
    "It does not stop, because the recovered member is not in that cluster",
    CHOOSE_CLUSTER_HINT,
  ],
  "lived-on": [
    "It does not stop, because the old cluster has kept running after the recovery",
    CHOOSE_CLUSTER_HINT,
  ],
  agrees: ["It stops unless another member of its cluster objects", CHOOSE_CLUSTER_HINT],
  "no-answer": [
    "It does not answer the request to stop",
    `If this cluster is the one to keep, ${MANUAL_REMEDY}.`,
  ],
  "other-recovery": [
    "It belongs to another recovery of that cluster, and neither stops the other",
    `Choose one of the two. On each host of the other, ${MANUAL_REMEDY}.`,
  ],
};

/**
 * Returns a warning for each member that still runs in a cluster from which this one was recovered. The
 * reports of all reachable members are combined.
 */
export function describeFormerMembers(snapshot: ClusterSnapshot): Warning[] {
  const allReports = snapshot.state.members.flatMap(({ id, name: reporter }) =>
    isUnreachable(snapshot, id)
      ? []
      : (statusOf(snapshot, id)?.formerMembers ?? []).map((former) => ({ ...former, reporter })),
  );
  return [...Map.groupBy(allReports, ({ name }) => name)].map(([name, reports]) => {
    // A member of a later release may report a reason that this release does not know.
    const [why, hint] = TEXTS_BY_REASON[reports[0]?.why ?? "agrees"] ?? [
      "It does not stop",
      CHOOSE_CLUSTER_HINT,
    ];
    return {
      code: "former-member-runs",
      about: name,
      reporters: reports.map(({ reporter }) => reporter),
      text: `The former member ${name} runs outside this cluster, so two primaries may accept writes. ${why}.`,
      hint,
    };
  });
}
