import type { MemberId } from "../../base/ids.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";

/**
 * Returns the path of a log file on a member's host. The path contains `$PGDATA` if the member has not
 * reported its directory.
 */
export function logPathOf(snapshot: ClusterSnapshot, id: MemberId, file = "postgresql.log"): string {
  return `${statusOf(snapshot, id)?.stateDirectory ?? "$PGDATA.guacamole"}/${file}`;
}
