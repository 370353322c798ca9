import type { MemberId } from "../../base/ids.ts";
import type { EngineState, LeaderRole } from "./state.ts";

/** Answers the leader's questions about its followers: whether they respond, and how far behind they are. */

/**
 * Checks whether the follower has responded within the minimum election timeout plus `Timing.slackTicks`. A
 * new follower is active at first, before it has responded.
 */
export function isActive(state: EngineState, leader: LeaderRole, id: MemberId): boolean {
  const progress = leader.progress.get(id);
  return progress !== undefined && progress.ticksSinceResponse < state.followerTimeoutTicks;
}

/**
 * Checks whether the follower is active and has really responded in this term. Unlike `isActive`, the check
 * is false for a new follower that has not responded yet.
 */
export function hasRespondedRecently(state: EngineState, leader: LeaderRole, id: MemberId): boolean {
  return leader.progress.get(id)?.isKnown === true && isActive(state, leader, id);
}

/**
 * Returns the current interval between heartbeats, in ticks. The interval is longer by `Timing.slackTicks`
 * only while the group is idle: every follower has the whole log and responds, and no read or leadership
 * transfer is waiting. In all other cases progress depends on heartbeats, so they are sent at the normal
 * rate.
 */
export function heartbeatIntervalTicks(state: EngineState, leader: LeaderRole): number {
  const { heartbeatTicks } = state.timing;
  const idleIntervalTicks = heartbeatTicks + state.slackTicks;
  if (leader.transfer !== null || leader.reads.length > 0) return heartbeatTicks;
  for (const { state: mode, matchIndex, ticksSinceResponse: quietTicks } of leader.progress.values()) {
    const isAnswering = quietTicks <= idleIntervalTicks + heartbeatTicks;
    if (mode !== "replicate" || matchIndex < state.log.last.index || !isAnswering) return heartbeatTicks;
  }
  return idleIntervalTicks;
}

/**
 * Checks whether the follower is ready to become a voter. It must have responded recently, be in the
 * `replicate` state, and lack no more entries than one append message may carry.
 */
export function isCaughtUp(state: EngineState, leader: LeaderRole, id: MemberId): boolean {
  const progress = leader.progress.get(id);
  if (progress === undefined || !hasRespondedRecently(state, leader, id) || progress.state !== "replicate")
    return false;
  return state.log.last.index - progress.matchIndex <= state.limits.appendEntriesMax;
}
