/** Plans what a member does while it is being removed from the cluster. */
import { isNeededByEpoch, memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/** Checks whether this member is being removed, and no commit depends on it any more. */
export function isFreeToLeave({ state, selfId }: MemberView): boolean {
  return memberById(state, selfId)?.isLeaving === true && !isNeededByEpoch(state, selfId);
}

/** Stops PostgreSQL, so that nobody reads outdated data from it. The data directory stays. */
export function decideLeaving({ postgres }: MemberView): Plan {
  const isUp =
    postgres.kind === "standby" || postgres.kind === "starting" || postgres.kind === "unresponsive";
  return isUp ? act("leaving", { kind: "stop", mode: "fast" }) : wait("leaving");
}
