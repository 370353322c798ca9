import type { MemberId } from "../../base/ids.ts";
import { hasRespondedRecently, isCaughtUp } from "./followers.ts";
import { encodeConfig } from "./membership.ts";
import type { ClusterConfig, EntryId } from "./message.ts";
import { hasQuorum, isJoint } from "./quorum.ts";
import { syncProgress } from "./roles.ts";
import type { EngineState, LeaderRole } from "./state.ts";

/**
 * Changes the configuration of the Raft group, by joint consensus (Raft §6). A configuration takes effect as
 * soon as its entry is appended.
 *
 * ```
 *     {1,2,3} --one voter more or less-------------------------> {1,2,3,4}
 *     {1,2,3} --anything else--> {4,5,6} and {1,2,3} --committed--> {4,5,6}
 * ```
 *
 * If the old and the new voters differ by one member, every old majority overlaps with every new majority, so
 * one entry is enough. Otherwise the configuration is joint, and needs a quorum of both sets of voters until
 * it is committed. Then the leader leaves the joint configuration, with an entry that changes nothing else.
 * That entry does not repeat the requested target, because two targets could then replace each other for
 * ever.
 */

/** The configuration that a change should reach: the voters, and the learners, which only receive the log. */
export interface ConfigTarget {
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
}

export type ConfigRefusal =
  | "not-leader"
  | "transferring"
  /** This leader has not committed an entry of its own term yet. */
  | "not-ready"
  /** Another change is not committed yet, or the group has not left that change's joint configuration. */
  | "config-pending"
  | "no-voters"
  | "too-many-voters"
  /**
   * A new voter has not responded recently, or is far behind. The member must be a learner until it has
   * caught up.
   */
  | "not-caught-up"
  /**
   * Too few voters of the new configuration have responded recently, so the group would have no quorum after
   * the change.
   */
  | "quorum-unreachable";

export type ConfigAnswer =
  /** `id` identifies the appended configuration entry. It is null if there was nothing to change. */
  | { readonly ok: true; readonly id: EntryId | null }
  | { readonly ok: false; readonly reason: ConfigRefusal; readonly leaderId: MemberId | null };

/** The largest number of voters. More voters would make each commit slower, and the group hardly safer. */
export const VOTERS_MAX = 7;

/**
 * Changes the group's configuration to `target`. Only the leader can do so. A change takes one entry, or two
 * entries if it needs a joint configuration.
 *
 * A leader makes only one change at a time, and only after an entry of its own term is committed. Otherwise
 * two leaders of different terms could each change one member, and then decide with quorums that do not
 * overlap (Ongaro on raft-dev, 2015).
 */
export function changeConfig(state: EngineState, target: ConfigTarget): ConfigAnswer {
  const { role, leaderId, membership } = state;
  const refuse = (reason: ConfigRefusal): ConfigAnswer => ({ ok: false, reason, leaderId });
  if (role.kind !== "leader") return refuse("not-leader");
  const { config } = membership.latest;
  const nextConfig = planConfig(config, target);
  if (nextConfig === null) return { ok: true, id: null };
  if (role.transfer !== null) return refuse("transferring");
  if (!hasCommittedOwnTerm(state)) return refuse("not-ready");
  if (state.isConfigPending || isJoint(config)) return refuse("config-pending");
  if (nextConfig.voters.length === 0) return refuse("no-voters");
  if (nextConfig.voters.length > VOTERS_MAX) return refuse("too-many-voters");
  const isNewVoter = (id: MemberId): boolean => id !== state.id && !config.voters.includes(id);
  if (nextConfig.voters.some((id) => isNewVoter(id) && !isCaughtUp(state, role, id)))
    return refuse("not-caught-up");
  if (!hasQuorum(nextConfig, (id) => id === state.id || hasRespondedRecently(state, role, id)))
    return refuse("quorum-unreachable");
  return { ok: true, id: appendConfig(state, nextConfig) };
}

/**
 * Appends the entry that leaves a joint configuration, once that configuration is committed. An earlier
 * leader may have started the change.
 */
export function leaveJointConfig(state: EngineState, leader: LeaderRole): void {
  const { config } = state.membership.latest;
  if (!isJoint(config) || leader.transfer !== null) return;
  if (state.isConfigPending || !hasCommittedOwnTerm(state)) return;
  appendConfig(state, {
    voters: config.voters,
    outgoing: [],
    learners: [...config.learners, ...config.learnersNext],
    learnersNext: [],
  });
}

/**
 * Returns the next configuration that leads to `target`. Returns null if the target is reached already, or
 * will be reached when the group leaves its joint configuration.
 */
export function planConfig(current: ClusterConfig, target: ConfigTarget): ClusterConfig | null {
  const voters = unique(target.voters);
  const learners = unique(target.learners).filter((id) => !voters.includes(id));
  const learnersAfterJoint = [...current.learners, ...current.learnersNext];
  if (isSameSet(voters, current.voters) && isSameSet(learners, learnersAfterJoint)) return null;
  const added = voters.filter((id) => !current.voters.includes(id));
  const removed = current.voters.filter((id) => !voters.includes(id));
  if (added.length + removed.length <= 1) return { voters, outgoing: [], learners, learnersNext: [] };
  return {
    voters,
    outgoing: current.voters,
    // No member is a voter and a learner at once. So an outgoing voter becomes a learner only when the group
    // leaves the joint configuration, and votes until then.
    learners: learners.filter((id) => !current.voters.includes(id)),
    learnersNext: learners.filter((id) => current.voters.includes(id)),
  };
}

function appendConfig(state: EngineState, config: ClusterConfig): EntryId | null {
  const [id] = state.appendAsLeader([{ kind: "config", data: encodeConfig(config) }]);
  syncProgress(state);
  return id ?? null;
}

function hasCommittedOwnTerm({ log, term }: EngineState): boolean {
  return log.termAt(log.commitIndex) === term;
}

function unique(ids: readonly MemberId[]): readonly MemberId[] {
  return [...new Set(ids)];
}

function isSameSet(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}
