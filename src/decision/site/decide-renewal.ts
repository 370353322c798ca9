/**
 * Decides how a standby cluster is cloned again after the linked site's data has changed to another major
 * version. Stored fields and commands call this re-clone a `renewal`.
 *
 * The standby leader clones first, while the other members keep the old data. The cluster switches to the new
 * data only when that clone is complete, so the site always has data with which it could be promoted. The old
 * data is discarded without an operator only if all of its WAL went into the upgrade.
 */

import type { MemberId } from "../../base/ids.ts";
import { directoryInCommand } from "../../cluster/backup/archive-setting.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import { wholePositionOf } from "../../cluster/observation.ts";
import { parametersOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { archiveOfMajor, renewed } from "../../cluster/site/apply-renewal.ts";
import {
  type Following,
  isSameHistory,
  type Renewal,
  type SourcePrimary,
  sharedTimeline,
  withMarks,
} from "../../cluster/site/following.ts";
import type { SiteData } from "../../cluster/site/link.ts";
import { hasOwnData, otherData } from "../../cluster/site/site-major.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembers,
  heardStandby,
  isHeard,
  runningDataMembers,
  statusIfHeard,
} from "../cluster-view.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { asFollower } from "./follow-source.ts";

/**
 * Decides the Raft leader's next step of the re-clone, once the rollback window has closed. Null if both
 * sites have the same data, or this site keeps its own data for now.
 */
export function decideRenewal(view: ClusterView, following: Following): ClusterDecision | null {
  const { state } = view;
  const { epoch, renewal, halt } = following;
  const whole = renewal === undefined ? null : decideWholeCopy(view, following, renewal);
  const other = otherData(state);
  if (whole !== null || other === null || other.wayBackUntilMs !== undefined || halt !== undefined)
    return whole;
  const isBegun = renewal?.systemIdentifier === other.systemIdentifier;
  const why = isBegun ? null : whyKept(view, following, other);
  if (why !== null) return propose({ kind: "halt-following", epoch, why }, "source-set-back");
  const primaries = dataMembers(state).flatMap(({ id }) => {
    const look = statusIfHeard(view, id)?.source;
    return look?.epoch === epoch && look.primary?.systemIdentifier === other.systemIdentifier
      ? [look.primary]
      : [];
  });
  const [newest] = primaries.toSorted((one, another) => another.timeline - one.timeline);
  const isNews =
    newest !== undefined &&
    !(isBegun && primaries.some((each) => each.timeline === newest.timeline && isCopied(renewal, each)));
  if (isNews && (isBegun || isEndShown(view, following)))
    return propose({ kind: "begin-renewal", epoch, renewal: renewalOf(other, newest) }, "major-copying");
  if (!isBegun) return null;
  // The standby leader is not replaced for being stopped, because any other member in that role would stop
  // and clone too.
  const able = runningDataMembers(state).filter(
    ({ id, name }) => isHeard(view, id) && delayOf(state.spec, name) === null,
  );
  const head = able.find(({ id }) => id === following.headId);
  // The last member with the old data may have no free space for a clone beside it, whereas a member that has
  // already discarded its data loses nothing.
  const bare = able.find(({ id }) => isBare(view, id));
  const isLast = head !== undefined && heardStandby(view, head.id) !== null && hasLastData(view, head.id);
  const next = head === undefined || isLast ? (bare ?? head ?? able[0]) : head;
  return next === undefined || next === head
    ? hold("major-copying", memberName(state, following.headId))
    : propose({ kind: "move-head", epoch, memberId: next.id }, "head-moved");
}

/** Describes the primary that the standby leader is to clone. */
export function renewalOf({ systemIdentifier, major }: SiteData, primary: SourcePrimary): Renewal {
  return { systemIdentifier, major, address: primary.address, history: withMarks(primary, []) };
}

function isCopied({ address, history }: Renewal, primary: SourcePrimary): boolean {
  return primary.address === address && isSameHistory(primary, history);
}

/**
 * Checks whether the end of this site's WAL is known, or no member has usable data. Only a running standby
 * leader that has replayed the WAL that it had at its start can show that this site has no more WAL than the
 * other.
 */
function isEndShown(view: ClusterView, { headId }: Following): boolean {
  const head = heardStandby(view, headId);
  return head === null
    ? runningDataMembers(view.state).every(({ id }) => isBare(view, id))
    : head.isReplayingOwnWal !== true;
}

function isBare(view: ClusterView, id: MemberId): boolean {
  const status = statusIfHeard(view, id);
  return status?.postgres.kind === "absent" || status?.awaitsClone === true;
}

/**
 * Checks whether this member has the last usable copy of the site's data: there are other members that could
 * be promoted, but none of them is seen running with that data.
 */
function hasLastData(
  { state, observations }: Pick<MemberView, "state" | "observations">,
  id: MemberId,
): boolean {
  const others = dataMembers(state).filter(
    (each) => each.id !== id && delayOf(state.spec, each.name) === null,
  );
  const runs = others.some((each) => {
    const seen = observations.get(each.id);
    return (
      seen?.isConnected === true && seen.status.postgres.kind === "standby" && hasOwnData(state, seen.status)
    );
  });
  return others.length > 0 && !runs;
}

/** Proposes to switch the cluster to the new data once a member has a complete clone of it. */
function decideWholeCopy(view: ClusterView, { epoch }: Following, renewal: Renewal): ClusterDecision | null {
  const holder = runningDataMembers(view.state).find(({ id }) => {
    const status = statusIfHeard(view, id);
    return (
      status?.postgres.kind === "stopped" &&
      status.work === null &&
      status.postgres.systemIdentifier === renewal.systemIdentifier
    );
  });
  if (holder === undefined) return null;
  return propose({ kind: "renew-site", epoch, memberId: holder.id }, "major-copying");
}

/**
 * Returns why this site must keep its data until an operator decides. Null if the upgrade included all of
 * this site's data, which may then be discarded.
 */
function whyKept(view: ClusterView, { address, history }: Following, other: SiteData): string | null {
  const { state } = view;
  const { upgradedFrom: from, major } = other;
  const has = `${state.link?.other?.name} has data of PostgreSQL ${major}`;
  if (from?.systemIdentifier !== state.systemIdentifier)
    return `${has}, and what was written under this site's major version exists only here`;
  const isAhead = dataMembers(state).some(({ id }) => {
    const standby = heardStandby(view, id);
    const end = standby === null ? null : wholePositionOf(standby);
    return end !== null && !isOnHistory(end, from.history);
  });
  return address === null || isAhead || sharedTimeline(history, from.history) !== history.timeline
    ? `${has}, and this site may have commits that did not go into that upgrade`
    : null;
}

/**
 * Plans the standby leader's clone of the other major version. Null if this member is not the standby leader,
 * or continues with its present data for now.
 *
 * @param clone plans a clone, as in `decide-member.ts`.
 */
export function decideRenewingHead(
  view: MemberView,
  clone: (view: MemberView, why: string | null) => Plan,
): Plan | null {
  const { state, selfId, postgres } = view;
  const { following } = state;
  if (following?.renewal === undefined || following.ending !== null) return null;
  const { renewal } = following;
  if (following.headId !== selfId) return null;
  const why = postgres.kind === "absent" ? null : `the other site has PostgreSQL ${renewal.major}`;
  const plan = clone(asFollower({ ...view, state: renewed(state, following, renewal) }), why);
  const isAtWork = view.observations.get(selfId)?.status.work?.kind === "clone";
  // Between two attempts to clone, the member serves reads from its old data.
  if (plan.actions.length === 0) return postgres.kind === "stopped" && !isAtWork ? null : plan;
  const newArchive = directoryInCommand(
    archiveOfMajor(state, renewal.major).cluster?.["restore_command"] ?? "",
  );
  const ofMajor = {
    newMajor: renewal.major,
    newParameters: parametersOf(state.spec.postgres?.parameters, selfId, "standby") ?? {},
    ...(newArchive === null ? {} : { newArchive }),
  };
  // The member with the last usable data must not remove it to free space. Otherwise each standby leader in
  // turn would remove its data, and the loss of the other site would leave no data at all.
  const mayGoFirst = !hasLastData(view, selfId) || memberById(state, selfId)?.data !== "ready";
  const actions = plan.actions.map((each) => {
    if (each.kind !== "clone") return each;
    const { mayRemoveFirst: _first, ...beside } = each;
    return { ...(mayGoFirst ? each : beside), ...ofMajor };
  });
  return { ...plan, actions };
}

/**
 * Keeps a complete clone of the other major version stopped until the Raft leader has made it the cluster's
 * data. Null if this member has no such clone.
 */
export function decideCopied({ state: { following }, postgres }: MemberView): Plan | null {
  const isCopy =
    postgres.kind === "stopped" && postgres.systemIdentifier === following?.renewal?.systemIdentifier;
  return isCopy ? wait("major-copying", null, "soon") : null;
}
