/**
 * Decides which members vote. Every member receives the log, and an odd number of them vote.
 *
 * An even number of voters survives no more failures than one voter fewer, and needs one more answer. So there is an even number only
 * during a change, and of two members one votes. Present voters keep their vote, because each change costs a commit. A new one gets a
 * vote only after it has caught up, so no change waits for it.
 */
import type { MemberId } from "../../base/ids.ts";
import { isSameSet } from "../../base/same-set.ts";
import type { ConfigTarget, RaftStatus } from "../../cluster/consensus.ts";
import type { Member } from "../../cluster/member.ts";
import { votersMaxOf } from "../../cluster/spec/spec.ts";
import { type ClusterState, isNamedByReign, memberName } from "../../cluster/state.ts";
import type { Reason } from "../reasons.ts";

/** Everything that the decision about voters may depend on. */
export interface GroupView {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  readonly raft: Pick<RaftStatus, "config" | "isReady" | "isConfigPending" | "followers">;
  /** Voters that were silent so long that another member should replace them. */
  readonly longSilentIds: ReadonlySet<MemberId>;
  /**
   * Members that are being removed and whose PostgreSQL still runs. Outside the group they would not hear that they have to stop it.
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

export function decideConfig(view: GroupView): ConfigDecision {
  const { raft } = view;
  if (!raft.isReady || raft.isConfigPending || raft.config.outgoing.length > 0)
    return hold("voters-changing");
  if (mayHandOver(view)) return hold("leader-leaving");
  const voters = chooseVoters(view);
  if (voters.length === 0) return hold("voters-catching-up", namesOf(view, spareIds(view)));
  const learners = staying(view).filter((id) => !voters.includes(id));
  if (isSameSet(voters, raft.config.voters) && isSameSet(learners, raft.config.learners))
    return settled(view);
  if (!isHeardByMost(view, voters) || !isHeardByMost(view, raft.config.voters))
    return hold("voters-unheard", namesOf(view, voters));
  return explain(view, { voters, learners });
}

/** The largest number of voters. More make every commit slower. */
const VOTERS_MAX = 7;

/** The largest odd number up to the operators' limit and the number of members that can vote. */
function votersWanted(state: ClusterState, usable: number): number {
  const most = Math.min(VOTERS_MAX, votersMaxOf(state.spec), usable);
  return most % 2 === 1 ? most : Math.max(0, most - 1);
}

function chooseVoters(view: GroupView): readonly MemberId[] {
  const present = usableMembers(view);
  const ranked = present.toSorted((a, b) => compareMerit(view, a, b)).map(({ id }) => id);
  return ranked.slice(0, votersWanted(view.state, ranked.length));
}

/**
 * Members that can vote now: present voters, and learners that have caught up. Members that should not vote are included only if there
 * is no other.
 */
function usableMembers(view: GroupView): readonly Member[] {
  const { state, raft } = view;
  const kept = new Set(staying(view));
  const members = state.members.filter(({ id }) => kept.has(id));
  const able = members.filter(({ id }) => raft.config.voters.includes(id) || isSpare(view, id));
  const willing = able.filter(({ voting }) => voting !== "learner");
  return willing.length > 0 ? willing : able;
}

/**
 * Members that stay in the group: those that are not being removed, and those that are while a rule of the epoch names them or their
 * PostgreSQL runs. This is the safe order: first out of the cohort, then stopped, then out of the group.
 */
function staying({ state, raft, stoppingIds }: GroupView): readonly MemberId[] {
  const known = [...raft.config.voters, ...raft.config.learners];
  return state.members
    .filter(({ id, isLeaving }) => {
      const isAwaited = isNamedByReign(state, id) || stoppingIds.has(id);
      return !isLeaving || (known.includes(id) && isAwaited);
    })
    .map(({ id }) => id);
}

/** The learner has caught up and is heard, so it could vote at once. */
function isSpare({ raft }: GroupView, id: MemberId): boolean {
  const follower = raft.followers.find((each) => each.id === id);
  return raft.config.learners.includes(id) && follower?.isActive === true && follower.isCaughtUp;
}

/** Learners that may become voters. */
function spareIds({ state, raft }: GroupView): readonly MemberId[] {
  return state.members
    .filter(({ id, isLeaving, voting }) => {
      return !isLeaving && voting !== "learner" && !raft.config.voters.includes(id);
    })
    .map(({ id }) => id);
}

function compareMerit(view: GroupView, a: Member, b: Member): number {
  return rankOf(view, a) - rankOf(view, b) || (a.name < b.name ? -1 : 1);
}

/** Smaller is better. Present voters stay, the leader first; then members with a PostgreSQL; silent ones come last. */
function rankOf({ selfId, raft, longSilentIds }: GroupView, { id, kind, voting }: Member): number {
  const isVoter = raft.config.voters.includes(id);
  const isHeard = id === selfId || raft.followers.some((each) => each.id === id && each.isActive);
  const demerits = [
    longSilentIds.has(id),
    voting !== "voter",
    !isVoter,
    id !== selfId,
    !isHeard,
    kind === "witness",
  ];
  return demerits.reduce((rank, isDemerit) => rank * 2 + Number(isDemerit), 0);
}

/** Whether a majority of these is heard now. Otherwise the group would stop with the change. */
function isHeardByMost({ selfId, raft }: GroupView, voters: readonly MemberId[]): boolean {
  const heard = voters.filter((id) => {
    return id === selfId || raft.followers.some((each) => each.id === id && each.isActive);
  });
  return heard.length * 2 > voters.length;
}

/**
 * A leader that is being removed transfers the leadership first, if another member can take over, and leaves the change of the group to
 * it.
 */
export function mayHandOver(view: GroupView): boolean {
  return isLeavingLeader(view) && successors(view).length > 0;
}

function isLeavingLeader({ state, selfId }: GroupView): boolean {
  return state.members.some(({ id, isLeaving }) => id === selfId && isLeaving === true);
}

/** Voters that stay and are heard. */
export function successors({ state, selfId, raft }: GroupView): readonly MemberId[] {
  return raft.followers
    .filter(({ id, isActive }) => {
      const member = state.members.find((each) => each.id === id);
      const stays = member !== undefined && !member.isLeaving;
      return id !== selfId && isActive && stays && raft.config.voters.includes(id);
    })
    .map(({ id }) => id);
}

function explain(view: GroupView, target: ConfigTarget): ConfigDecision {
  const { voters, learners } = view.raft.config;
  const told = (reason: Reason, ids: readonly MemberId[]): ConfigDecision => ({
    kind: "target",
    target,
    reason,
    detail: namesOf(view, ids),
  });
  const all = [...target.voters, ...target.learners];
  const gone = [...voters, ...learners].filter((id) => !all.includes(id));
  if (gone.length > 0) return told("voters-removing", gone);
  const promoted = target.voters.filter((id) => !voters.includes(id));
  const demoted = voters.filter((id) => !target.voters.includes(id));
  if (promoted.length > 0 && demoted.length > 0) return told("voters-replacing", demoted);
  if (promoted.length > 0) return told("voters-growing", promoted);
  if (demoted.length > 0) return told("voters-shrinking", demoted);
  return told(
    "learners-growing",
    target.learners.filter((id) => !learners.includes(id)),
  );
}

/** Nothing to change, with the reason why a possible voter does not vote. */
function settled(view: GroupView): ConfigDecision {
  const { state, raft } = view;
  const spare = spareIds(view);
  const behind = spare.filter((id) => !isSpare(view, id));
  const count = raft.config.voters.length;
  const isFull = count >= Math.min(VOTERS_MAX, votersMaxOf(state.spec));
  if (spare.length === 0 || isFull) return hold("voters-settled");
  if (behind.length > 0) return hold("voters-catching-up", namesOf(view, behind));
  return hold("voters-even", namesOf(view, spare));
}

function namesOf({ state }: GroupView, ids: readonly MemberId[]): string | null {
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
