import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { describeReplicaIdentityRemedies, describeTablesRefusingUpdates } from "./announce-publications.ts";

/**
 * Returns a warning for each database with published tables on which PostgreSQL refuses UPDATE or DELETE,
 * according to the primary's last check.
 */
export function describeReplicaIdentityProblems(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const refusals = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.declared?.refusals;
  return (refusals ?? []).map((each) => ({
    code: "publication-stops-writes",
    about: each.database,
    text: describeTablesRefusingUpdates(each),
    hint: `${describeReplicaIdentityRemedies(each)} This warning ends within a minute after that.`,
  }));
}
