/** What the health checks need of the cluster to end a deadlock between a commit and a standby's login. */
import { isStandbyKeptOut } from "../../decision/replication/make-room.ts";
import type { OwnMember } from "../own-member.ts";
import type { LoginLocks } from "./health-checks.ts";

/** For the member's own server. */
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
