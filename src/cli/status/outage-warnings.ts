/** Chooses the warnings that a person reads in an outage. Programs still get all of them. */
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";

type Warnings = ClusterDocument["warnings"];

/**
 * Leaves out the warnings that repeat the outage's cause, or predict another outage. The warning of a lost
 * majority already names the unreachable members, and none of them can be replaced without a majority.
 */
export function warningsInOutage(warnings: Warnings): Warnings {
  const isMajorityLost = warnings.some(({ code }) => code === "majority-lost");
  const repeats = ["not-writable", "no-failover", ...(isMajorityLost ? ["member-unreachable"] : [])];
  return warnings.filter(({ code }) => !repeats.includes(code));
}
