/**
 * Gives the health checks the cluster information that they need to resolve a deadlock: a commit waits for a
 * standby, while that standby's login waits for a lock that the committing transaction holds.
 */
import { isStandbyKeptOut } from "../../decision/replication/make-room.ts";
import type { OwnMember } from "../own-member.ts";
import type { LoginLocks } from "./health-checks.ts";

/** Creates the callbacks for this member's server. */
export function loginLocks({
  selfId,
  consensus,
  log,
}: Pick<OwnMember, "selfId" | "consensus" | "log">): LoginLocks {
  return {
    isStandbyKeptOut: () => isStandbyKeptOut(consensus.state, consensus.observations, selfId),
    onEnded: (pid) => log.warn("member.room-made", { of: "login", pid }),
  };
}
