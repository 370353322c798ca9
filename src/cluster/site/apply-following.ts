/** A cluster begins to follow a primary elsewhere, keeps track of it, and is promoted. */

import { EPOCH_ZERO, type Epoch, FIRST_TIMELINE, type TimelineId } from "../../base/ids.ts";
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { followingEpoch } from "../failover/following-epoch.ts";
import { epochOfTimeline, withTimeline } from "../failover/timelines.ts";
import { admit, refuseFor } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { closeOperation, logOperation } from "../history/operations.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import {
  type Ending,
  type Following,
  isBeforeMarks,
  isSameHistory,
  MARKS_MAX,
  marksOf,
  sharedTimeline,
  withMarks,
} from "./following.ts";
import { type Link, NO_STANDING, nextTerm, openOffer, takenFrom } from "./link.ts";
import { withSpent } from "./shared-secret.ts";
import { otherData } from "./site-major.ts";

/** Instead of `initialize`: the head copies the source, and the others copy the head. */
export function follow(state: ClusterState, command: Command, change: ChangeOf<"follow">): Applied {
  const { operationId, headId, systemIdentifier, address, history, from, notices = [] } = change;
  if (state.initialization !== null) return refuse(state, "already-initialized");
  const head = memberById(state, headId);
  if (head === undefined) return refuse(state, "member-unknown");
  if (head.kind !== "data") return refuse(state, "member-unsuitable");
  const following: Following = {
    epoch: followingEpoch(state, EPOCH_ZERO),
    sinceMs: command.atMs,
    source: "source" in from ? from.source : null,
    headId,
    address,
    history,
    timelines: [],
    endedEpoch: EPOCH_ZERO,
    ending: null,
  };
  const fields = { member: head.name, source: address };
  const begun = admit(state, command, {
    id: operationId,
    kind: "initialize",
    memberId: headId,
    phase: "cloning",
    line: line("follow.begun", fields),
  });
  if (!begun.ok) return begun.error;
  return accept(
    {
      ...notices.reduce(
        (told, notice) => logOperation(told, command, operationId, "cloning", notice),
        withSpent(begun.value, change.spentHashes),
      ),
      initialization: { memberId: headId, operationId, options: { encoding: "", locale: "" } },
      systemIdentifier,
      following,
      ...("link" in from ? { link: { ...from.link, isFirst: false, own: NO_STANDING } } : {}),
    },
    event(command, "site.following", fields),
  );
}

/** An operator says where the source is now, or that it counts whatever its history is. */
export function changeSource(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"change-source">,
): Applied {
  const { following } = state;
  if (following == null) return refuse(state, "not-following");
  if (following.ending !== null) return refuseFor(state, following.ending.operationId);
  if ((change.source === null) !== (state.link != null)) return refuse(state, "site-linked");
  // `begin-renewal` is the way to data of another major.
  if (change.isAnew === true && otherData(state) !== null) return refuse(state, "stale-operation");
  const { halt: _halt, ...going } = following;
  // With no timeline in common, every member's WAL is of another history.
  const history = { timeline: 0 as TimelineId, ancestors: [], mark: null };
  const next =
    change.isAnew === true
      ? { ...anotherEpoch(state, command, going), address: null, history, timelines: [] }
      : following;
  const hosts = change.source?.hosts.join(", ") ?? "";
  return accept(
    { ...state, following: { ...next, source: change.source } },
    event(command, "site.source-set", { hosts, isAnew: change.isAnew === true }),
  );
}

/** Another timeline is another epoch: each member compares its WAL with it before it receives any. */
export function recordSource(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"record-source">,
): Applied {
  const following = steady(state, change);
  if (following === null || following.halt !== undefined) return refuse(state, "stale-epoch");
  const { address, history } = change;
  const told = event(command, "site.source-moved", { source: address, timeline: history.timeline });
  if (following.address !== null && isSameHistory(following.history, history)) {
    const marked = withMarks(history, marksOf(following.history));
    return accept({ ...state, following: { ...following, address, history: marked } }, told);
  }
  // Two sites that begin a timeline at the same place give it the same number. The other site knows where its own ones begin.
  const parted = following.address === null ? state.link?.theirs.tookFrom : null;
  const reported = {
    ...history,
    mark: null,
    earlierMarks: parted == null ? [] : (state.link?.theirs.tookMarks ?? []),
  };
  const alike = Math.min(
    sharedTimeline(following.history, history),
    sharedTimeline(following.history, reported),
    parted ?? Number.POSITIVE_INFINITY,
  ) as TimelineId;
  // That covers its last promotion only. Earlier ones show in the marks, and where those were dropped only the first timeline is surely shared.
  const isUnproven =
    state.featureLevel >= 7 &&
    parted != null &&
    [following.history, reported].some((each) => isBeforeMarks(each, alike));
  const shared = isUnproven && alike > FIRST_TIMELINE ? FIRST_TIMELINE : alike;
  const timelines =
    shared === 0 ? [] : withTimeline({ timelines: following.timelines, walEpoch: following.epoch }, shared);
  const known = marksOf(following.history).filter(({ timeline }) => timeline <= shared);
  const next = { ...anotherEpoch(state, command, following), address, timelines };
  return accept({ ...state, following: { ...next, history: withMarks(history, known) } }, told);
}

/** Members stop receiving, and keep what they have. */
export function haltFollowing(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"halt-following">,
): Applied {
  const following = steady(state, change);
  if (following === null || following.halt !== undefined) return refuse(state, "stale-epoch");
  return accept(
    { ...state, following: { ...withoutSource(state, command, following), halt: change.why } },
    event(command, "site.halted", { why: change.why }),
  );
}

/** No commit waits for the head, so another one needs no fence. */
export function moveHead(state: ClusterState, command: Command, change: ChangeOf<"move-head">): Applied {
  const following = steady(state, change);
  if (following === null) return refuse(state, "stale-epoch");
  const head = memberById(state, change.memberId);
  if (head?.kind !== "data") return refuse(state, "member-unsuitable");
  return accept(
    { ...state, following: { ...following, headId: head.id } },
    event(command, "site.head-moved", { member: head.name }),
  );
}

/** With a loss it may replace a promotion that waits for WAL that no member has any more. */
export function beginPromotion(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"begin-promotion">,
): Applied {
  const { following, link } = state;
  const { operationId, position, loss } = change;
  if (following == null) return refuse(state, "not-following");
  if (following.epoch !== change.epoch) return refuse(state, "stale-epoch");
  if (following.ending !== null && loss === null) return refuseFor(state, following.ending.operationId);
  // The other site starts its primary again by itself, so only its offer proves an end.
  if (link != null && loss === null) return refuse(state, "site-linked");
  const before =
    following.ending === null
      ? state
      : closeOperation(
          state,
          command,
          following.ending.operationId,
          "failed",
          line("member.otherwise", { by: command.by }),
        );
  const own =
    link == null ? null : { ...link.own, tookAt: nextTerm(link), wasOffered: false, tookFrom: null };
  const ending = { operationId, position, loss, ...(loss === null ? { isLast: true as const } : {}) };
  return endFollowing(
    link == null || own === null ? before : { ...before, link: { ...link, own } },
    command,
    following,
    ending,
  );
}

/** From here on members pledge. */
export function endFollowing(
  state: ClusterState,
  command: Command,
  following: Following,
  ending: Omit<Ending, "atMs">,
): Applied {
  const { operationId, loss } = ending;
  const begun = admit(state, command, {
    id: operationId,
    kind: "promotion",
    memberId: following.headId,
    phase: "pledging",
    line: line("promotion.begun", { loss }),
  });
  if (!begun.ok) return begun.error;
  return accept(
    { ...begun.value, following: { ...following, ending: { ...ending, atMs: command.atMs } } },
    event(command, "site.promoting", { operation: operationId, loss }),
  );
}

/** The state after an appointment, which ends the following if there was any. */
export function afterFollowing(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"appoint">,
): ClusterState {
  const { following, link } = state;
  const linked = link == null ? state : { ...state, link: linkAfter(state, link, change) };
  if (following?.ending == null) return linked;
  const appointed = line("switchover.appointed", { member: memberName(state, change.memberId) });
  const logged = logOperation(linked, command, following.ending.operationId, "promoting", appointed);
  return { ...logged, following: null };
}

/** A failover with a loss may go back behind the takeover, and number its timelines from there. */
function linkAfter(
  { following = null, featureLevel }: ClusterState,
  link: Link,
  change: ChangeOf<"appoint">,
): Link {
  const start = change.position?.timeline ?? null;
  const shared = following === null ? start : lastOfSource(link, following, change);
  const before = following === null ? link.own.tookFrom : shared;
  const tookFrom = before === null || shared === null ? before : (Math.min(before, shared) as TimelineId);
  const known = following === null ? (link.marks ?? []) : marksOf(following.history);
  // Until the source is recorded, the history is this site's own.
  const markedUpTo = (following?.address === null ? start : shared) ?? 0;
  // The member's later timelines are those that this site had given up.
  const givenUp = featureLevel >= 7 ? (link.marks ?? []) : [];
  const marks = [
    ...known.filter(({ timeline }) => timeline <= markedUpTo),
    ...givenUp.filter(({ timeline }) => timeline > markedUpTo && timeline <= (start ?? 0)),
  ];
  const taken = tookFrom === link.own.tookFrom ? {} : takenFrom({ ...link, marks }, tookFrom, featureLevel);
  return { ...link, marks, own: { ...link.own, ...taken } };
}

/** The newest timeline of the appointed member that the other site has too. It may still have a history that this site had given up. */
function lastOfSource(
  { theirs }: Link,
  { address, epoch, history, timelines }: Following,
  { position, timelines: own }: ChangeOf<"appoint">,
): TimelineId | null {
  if (position === null) return null;
  const earlier = [...history.ancestors, history].map(({ timeline }) => timeline);
  const chain = [...earlier.filter((timeline) => timeline < position.timeline), position.timeline];
  const writerOf = (list: Following["timelines"], timeline: TimelineId) =>
    epochOfTimeline({ timelines: list, walEpoch: epoch }, timeline);
  const partedAt = chain.findIndex(
    (timeline) =>
      writerOf(own, timeline) !== writerOf(timelines, timeline) ||
      (address === null && timeline > (theirs.tookFrom ?? timeline)),
  );
  return partedAt < 0 ? position.timeline : (chain[partedAt - 1] ?? (0 as TimelineId));
}

/** A site that gives way compares the marks of its timelines with the other's. */
export function withOwnMark(
  state: ClusterState,
  { timeline, mark }: ChangeOf<"record-lineage">,
): ClusterState {
  const { link } = state;
  if (link == null || mark === undefined) return state;
  const earlier = (link.marks ?? []).filter((each) => each.timeline < timeline);
  return { ...state, link: { ...link, marks: [...earlier, { timeline, mark }].slice(-MARKS_MAX) } };
}

/** The survivor's supervisor may know later epochs than its state, so the source is recorded again in one above them all. */
export function recoverFollowing(state: ClusterState, command: Command): ClusterState {
  const { following, link } = state;
  if (following == null) return state;
  // The lost members may have refused it, and then the other site has gone on.
  const refused = Math.max(link?.own.refused ?? 0, link?.theirs.offer?.term ?? 0);
  const next = withoutSource(state, command, following);
  return {
    ...state,
    following: { ...next, endedEpoch: (next.epoch - 1) as Epoch, ending: following.ending },
    ...(link == null || openOffer(link) === null ? {} : { link: { ...link, own: { ...link.own, refused } } }),
  };
}

/** Never with a link: the other site may have heard of the promotion. */
export function abortPromotion(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"abort-promotion">,
): Applied {
  const { following } = state;
  if (following?.ending?.operationId !== change.operationId || state.link != null)
    return refuse(state, "stale-operation");
  const closed = closeOperation(state, command, change.operationId, "failed", change.reason);
  const fields = { operation: change.operationId, kind: "promotion" as const, detail: change.reason };
  return accept(
    { ...closed, following: withoutSource(state, command, following) },
    event(command, "operation.failed", fields),
  );
}

/** A new epoch, in which nobody receives WAL until the source is recorded again. */
export function withoutSource(state: ClusterState, command: Command, following: Following): Following {
  const { epoch, history } = following;
  const timelines =
    history.timeline === 0
      ? []
      : withTimeline({ timelines: following.timelines, walEpoch: epoch }, history.timeline);
  return {
    ...anotherEpoch(state, command, following),
    address: null,
    timelines,
    endedEpoch: epoch,
    ending: null,
  };
}

function anotherEpoch(
  state: ClusterState,
  command: Command,
  { renewal: _renewal, ...following }: Following,
): Following {
  return { ...following, epoch: followingEpoch(state, following.epoch), sinceMs: command.atMs };
}

function steady({ following }: ClusterState, { epoch }: { readonly epoch: number }): Following | null {
  return following?.epoch === epoch && following.ending === null ? following : null;
}
