/**
 * Decides which members vote in Raft. Every member receives the log, and an odd number of them vote.
 *
 * An even number of voters survives no more failures than one voter fewer, but needs one more
 * acknowledgement. So the number is even only during a change, and of two members only one votes. Current
 * voters keep their vote, because each change costs a commit. A learner gets a vote only after it has caught
 * up, so that no change waits for it.
 */
import type { MemberId } from "../../base/ids.ts";
import { isSameSet } from "../../base/same-set.ts";
import type { ConfigTarget, RaftStatus } from "../../cluster/consensus.ts";
import type { Member } from "../../cluster/member.ts";
import { votersMaxOf } from "../../cluster/spec/spec.ts";
import { type ClusterState, isNeededByEpoch, memberName } from "../../cluster/state.ts";
import type { Reason } from "../reasons.ts";

/** Everything that the decision about voters may depend on. */
export interface RaftGroupView {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  readonly raft: Pick<RaftStatus, "config" | "isReady" | "isConfigPending" | "followers">;
  /** The voters that have been unresponsive for so long that other members should replace them. */
  readonly longUnresponsiveIds: ReadonlySet<MemberId>;
  /**
   * The members that are being removed and whose PostgreSQL is still running. They stay in the Raft group,
   * because outside it they would not learn that they must stop PostgreSQL.
   */
  readonly stoppingIds: ReadonlySet<MemberId>;
}

export type ConfigDecision =
  | {
      readonly kind: "target";
      readonly target: ConfigTarget;
      readonly reason: Reason;
      readonly detail: string | null;
    }
  | { readonly kind: "hold"; readonly reason: Reason; readonly detail: string | null };

export function decideRaftConfig(view: RaftGroupView): ConfigDecision {
  const { raft } = view;
  if (!raft.isReady || raft.isConfigPending || raft.config.outgoing.length > 0)
    return hold("voters-changing");
  if (shouldTransferLeadership(view)) return hold("leader-leaving");
  const voters = chooseVoters(view);
  if (voters.length === 0) return hold("voters-catching-up", namesOf(view, voterCandidateIds(view)));
  const learners = remainingMemberIds(view).filter((id) => !voters.includes(id));
  if (isSameSet(voters, raft.config.voters) && isSameSet(learners, raft.config.learners))
    return holdUnchanged(view);
  if (!hasResponsiveMajority(view, voters) || !hasResponsiveMajority(view, raft.config.voters))
    return hold("voters-unheard", namesOf(view, voters));
  return changeDecision(view, { voters, learners });
}

/** The largest number of voters. More voters would make every Raft commit slower. */
const VOTERS_MAX = 7;

/**
 * Returns the number of voters to aim for: the largest odd number that exceeds neither `VOTERS_MAX`, the
 * limit in the spec, nor the number of members that can vote.
 */
function targetVoterCount(state: ClusterState, eligibleCount: number): number {
  const limit = Math.min(VOTERS_MAX, votersMaxOf(state.spec), eligibleCount);
  return limit % 2 === 1 ? limit : Math.max(0, limit - 1);
}

function chooseVoters(view: RaftGroupView): readonly MemberId[] {
  const eligible = eligibleVoters(view);
  const ranked = eligible.toSorted((a, b) => compareVoterRank(view, a, b)).map(({ id }) => id);
  return ranked.slice(0, targetVoterCount(view.state, ranked.length));
}

/**
 * Returns the members that can vote now: the current voters, and the learners that have caught up. Members
 * that an operator has set to `learner` are included only if there are no others.
 */
function eligibleVoters(view: RaftGroupView): readonly Member[] {
  const { state, raft } = view;
  const remainingIds = new Set(remainingMemberIds(view));
  const members = state.members.filter(({ id }) => remainingIds.has(id));
  const ableToVote = members.filter(
    ({ id }) => raft.config.voters.includes(id) || isCaughtUpLearner(view, id),
  );
  const allowedToVote = ableToVote.filter(({ voting }) => voting !== "learner");
  return allowedToVote.length > 0 ? allowedToVote : ableToVote;
}

/**
 * Returns the members that stay in the Raft group. A member that is being removed stays as long as commits
 * may depend on it, or its PostgreSQL is running. That gives the safe order: it leaves the synchronous
 * standbys, then stops PostgreSQL, and then leaves the group.
 */
function remainingMemberIds({ state, raft, stoppingIds }: RaftGroupView): readonly MemberId[] {
  const groupIds = [...raft.config.voters, ...raft.config.learners];
  return state.members
    .filter(({ id, isLeaving }) => {
      const isStillNeeded = isNeededByEpoch(state, id) || stoppingIds.has(id);
      return !isLeaving || (groupIds.includes(id) && isStillNeeded);
    })
    .map(({ id }) => id);
}

/** Checks whether the member is a learner that responds and has caught up, so that it could vote at once. */
function isCaughtUpLearner({ raft }: RaftGroupView, id: MemberId): boolean {
  const follower = raft.followers.find((each) => each.id === id);
  return raft.config.learners.includes(id) && follower?.isActive === true && follower.isCaughtUp;
}

/** Returns the members that do not vote but are allowed to, whether or not they have caught up. */
function voterCandidateIds({ state, raft }: RaftGroupView): readonly MemberId[] {
  return state.members
    .filter(({ id, isLeaving, voting }) => {
      return !isLeaving && voting !== "learner" && !raft.config.voters.includes(id);
    })
    .map(({ id }) => id);
}

function compareVoterRank(view: RaftGroupView, a: Member, b: Member): number {
  return voterRankOf(view, a) - voterRankOf(view, b) || (a.name < b.name ? -1 : 1);
}

/**
 * Ranks a member as a voter, where a smaller rank is better. In order of importance, a member is preferred if
 * it has not been unresponsive for long, is set to `voter` by an operator, votes already, is the leader,
 * responds now, and has a PostgreSQL.
 */
function voterRankOf(
  { selfId, raft, longUnresponsiveIds: longSilentIds }: RaftGroupView,
  { id, kind, voting }: Member,
): number {
  const isVoter = raft.config.voters.includes(id);
  const isResponsive = id === selfId || raft.followers.some((each) => each.id === id && each.isActive);
  const demerits = [
    longSilentIds.has(id),
    voting !== "voter",
    !isVoter,
    id !== selfId,
    !isResponsive,
    kind === "witness",
  ];
  return demerits.reduce((rank, isDemerit) => rank * 2 + Number(isDemerit), 0);
}

/**
 * Checks whether a majority of `voters` responds now. Without such a majority, a configuration change would
 * halt the Raft group.
 */
function hasResponsiveMajority({ selfId, raft }: RaftGroupView, voters: readonly MemberId[]): boolean {
  const responsiveIds = voters.filter((id) => {
    return id === selfId || raft.followers.some((each) => each.id === id && each.isActive);
  });
  return responsiveIds.length * 2 > voters.length;
}

/**
 * Checks whether this leader is being removed and another voter can take over. The leader then transfers the
 * leadership first, and leaves the configuration change to the next leader.
 */
export function shouldTransferLeadership(view: RaftGroupView): boolean {
  return isLeavingLeader(view) && leadershipCandidates(view).length > 0;
}

function isLeavingLeader({ state, selfId }: RaftGroupView): boolean {
  return state.members.some(({ id, isLeaving }) => id === selfId && isLeaving === true);
}

/**
 * Returns the other voters that respond and are not being removed, to which the leadership can be
 * transferred.
 */
export function leadershipCandidates({ state, selfId, raft }: RaftGroupView): readonly MemberId[] {
  return raft.followers
    .filter(({ id, isActive }) => {
      const member = state.members.find((each) => each.id === id);
      const stays = member !== undefined && !member.isLeaving;
      return id !== selfId && isActive && stays && raft.config.voters.includes(id);
    })
    .map(({ id }) => id);
}

/**
 * Returns the decision to change the Raft configuration to `target`, with the reason that describes the
 * change best.
 */
function changeDecision(view: RaftGroupView, target: ConfigTarget): ConfigDecision {
  const { voters, learners } = view.raft.config;
  const decisionFor = (reason: Reason, ids: readonly MemberId[]): ConfigDecision => ({
    kind: "target",
    target,
    reason,
    detail: namesOf(view, ids),
  });
  const all = [...target.voters, ...target.learners];
  const removedIds = [...voters, ...learners].filter((id) => !all.includes(id));
  if (removedIds.length > 0) return decisionFor("voters-removing", removedIds);
  const promoted = target.voters.filter((id) => !voters.includes(id));
  const demoted = voters.filter((id) => !target.voters.includes(id));
  if (promoted.length > 0 && demoted.length > 0) return decisionFor("voters-replacing", demoted);
  if (promoted.length > 0) return decisionFor("voters-growing", promoted);
  if (demoted.length > 0) return decisionFor("voters-shrinking", demoted);
  return decisionFor(
    "learners-growing",
    target.learners.filter((id) => !learners.includes(id)),
  );
}

/**
 * Returns the hold for a configuration that needs no change, with the reason why a possible voter does not
 * vote.
 */
function holdUnchanged(view: RaftGroupView): ConfigDecision {
  const { state, raft } = view;
  const candidateIds = voterCandidateIds(view);
  const laggingIds = candidateIds.filter((id) => !isCaughtUpLearner(view, id));
  const count = raft.config.voters.length;
  const isFull = count >= Math.min(VOTERS_MAX, votersMaxOf(state.spec));
  if (candidateIds.length === 0 || isFull) return hold("voters-settled");
  if (laggingIds.length > 0) return hold("voters-catching-up", namesOf(view, laggingIds));
  return hold("voters-even", namesOf(view, candidateIds));
}

function namesOf({ state }: RaftGroupView, ids: readonly MemberId[]): string | null {
  return ids.length === 0
    ? null
    : ids
        .map((id) => memberName(state, id))
        .sort()
        .join(", ");
}

function hold(reason: Reason, detail: string | null = null): ConfigDecision {
  return { kind: "hold", reason, detail };
}
