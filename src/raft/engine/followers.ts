import type { MemberId } from "../../base/ids.ts";
import type { EngineState, LeaderRole } from "./state.ts";

/** What a leader knows about its followers: whether they are heard, and how close they are. */

/** The follower was heard within the minimum election timeout. A new follower counts as heard at first. */
export function isActive(state: EngineState, leader: LeaderRole, id: MemberId): boolean {
  const progress = leader.progress.get(id);
  return progress !== undefined && progress.quietTicks < state.activeTicks;
}

/** The follower has answered in this term, and within the minimum election timeout. */
export function isHeard(state: EngineState, leader: LeaderRole, id: MemberId): boolean {
  return leader.progress.get(id)?.isKnown === true && isActive(state, leader, id);
}

/** After how many ticks the next heartbeat is due. It is late only at rest: any doubt is settled by heartbeats, and so quickly. */
export function beatTicks(state: EngineState, leader: LeaderRole): number {
  const { heartbeatTicks } = state.timing;
  const restTicks = heartbeatTicks + state.slackTicks;
  if (leader.transfer !== null || leader.reads.length > 0) return heartbeatTicks;
  for (const { state: mode, matchIndex, quietTicks } of leader.progress.values()) {
    const isAnswering = quietTicks <= restTicks + heartbeatTicks;
    if (mode !== "replicate" || matchIndex < state.log.last.index || !isAnswering) return heartbeatTicks;
  }
  return restTicks;
}

/** The follower could vote: it is heard, replicates, and lacks no more than what is in flight. */
export function isCaughtUp(state: EngineState, leader: LeaderRole, id: MemberId): boolean {
  const progress = leader.progress.get(id);
  if (progress === undefined || !isHeard(state, leader, id) || progress.state !== "replicate") return false;
  return state.log.last.index - progress.matchIndex <= state.limits.appendEntriesMax;
}
