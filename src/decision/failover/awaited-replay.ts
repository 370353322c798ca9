/**
 * Decides what a pledged standby does while the leader waits for its replay before appointing it
 * (`roadmap/0002-failover.md`).
 */
import type { MemberId } from "../../base/ids.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";
import { isReplayBlocked } from "../replication/blocked-replay.ts";

/** Returns the members for whose replay a leader says that it waits. */
export function awaitedMemberIds(observations: MemberView["observations"]): readonly MemberId[] {
  return [...observations.values()].flatMap(({ status, isConnected }) =>
    isConnected ? (status.leading?.awaitedId ?? []) : [],
  );
}

/** Checks whether a leader waits for this member's replay. */
export function isReplayAwaited({
  observations,
  selfId,
}: Pick<MemberView, "observations" | "selfId">): boolean {
  return awaitedMemberIds(observations).includes(selfId);
}

/**
 * Returns the plan of a standby whose replay the leader waits for, or null for any other standby. A pause or a
 * query that blocks the replay is ended, as the promotion would end it.
 */
export function decideAwaitedReplay(view: MemberView, postgres: StandbyStatus): Plan | null {
  if (postgres.isReplayUnproven !== true || !isReplayAwaited(view)) return null;
  return isReplayBlocked(postgres)
    ? act("replaying-own-wal", { kind: "free-replay", replayedLsn: postgres.replayedLsn })
    : wait("replaying-own-wal", null, "soon");
}
