import type { MemberId } from "../../base/ids.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";

/** Where a log is on a member's host. Members of earlier releases do not report their directory. */
export function logPathOf(snapshot: ClusterSnapshot, id: MemberId, file = "postgresql.log"): string {
  return `${statusOf(snapshot, id)?.stateDirectory ?? "$PGDATA.guacamole"}/${file}`;
}
