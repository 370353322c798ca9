/**
 * Gives the health checks the cluster information that they need to resolve a deadlock: a commit waits for a
 * standby, while that standby's login waits for a lock that the committing transaction holds.
 */
import { isSyncStandbyUnableToLogIn } from "../../decision/replication/decide-evictions.ts";
import type { ThisMember } from "../this-member.ts";
import type { LoginDeadlockCallbacks } from "./health-checks.ts";

/** Creates the callbacks for this member's server. */
export function createLoginDeadlockCallbacks({
  selfId,
  consensus,
  log,
}: Pick<ThisMember, "selfId" | "consensus" | "log">): LoginDeadlockCallbacks {
  return {
    isSyncStandbyLockedOut: () => isSyncStandbyUnableToLogIn(consensus.state, consensus.observations, selfId),
    onTerminated: (pid) => log.warn("member.room-made", { of: "login", pid }),
  };
}
