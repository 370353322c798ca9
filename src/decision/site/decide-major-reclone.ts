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
import { completeRecordEndOf } from "../../cluster/observation.ts";
import { parametersOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { archiveChangesForMajor, withReclonedData } from "../../cluster/site/apply-renewal.ts";
import type { SiteData } from "../../cluster/site/link.ts";
import { differingSiteDataOf, hasSiteData } from "../../cluster/site/site-major.ts";
import {
  historyWithFingerprints,
  isSameHistory,
  type MajorReclone,
  newestSharedTimeline,
  type SourcePrimary,
  type StandbyClusterState,
} from "../../cluster/site/standby-cluster.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembers,
  dataMembersThatShouldRun,
  hasRecentContact,
  recentStatusOf,
  responsiveStandbyOf,
} from "../cluster-view.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { withSourceAsPrimary } from "./follow-source.ts";

/**
 * Decides the Raft leader's next step of the re-clone, once the rollback window has closed. Null if both
 * sites have the same data, or this site keeps its own data for now.
 */
export function decideMajorReclone(
  view: ClusterView,
  following: StandbyClusterState,
): ClusterDecision | null {
  const { state } = view;
  const { epoch, renewal, halt } = following;
  const switchDecision = renewal === undefined ? null : decideSwitchToClone(view, following, renewal);
  const otherSiteData = differingSiteDataOf(state);
  if (
    switchDecision !== null ||
    otherSiteData === null ||
    otherSiteData.wayBackUntilMs !== undefined ||
    halt !== undefined
  )
    return switchDecision;
  const isStarted = renewal?.systemIdentifier === otherSiteData.systemIdentifier;
  const why = isStarted ? null : whyDataMustStay(view, following, otherSiteData);
  if (why !== null) return propose({ kind: "halt-following", epoch, why }, "source-set-back");
  const primaries = dataMembers(state).flatMap(({ id }) => {
    const probe = recentStatusOf(view, id)?.source;
    return probe?.epoch === epoch && probe.primary?.systemIdentifier === otherSiteData.systemIdentifier
      ? [probe.primary]
      : [];
  });
  const [newest] = primaries.toSorted((one, another) => another.timeline - one.timeline);
  const isTargetChanged =
    newest !== undefined &&
    !(
      isStarted && primaries.some((each) => each.timeline === newest.timeline && isCloneTarget(renewal, each))
    );
  if (isTargetChanged && (isStarted || isWalEndKnown(view, following)))
    return propose(
      { kind: "begin-renewal", epoch, renewal: majorRecloneOf(otherSiteData, newest) },
      "major-copying",
    );
  if (!isStarted) return null;
  // The standby leader is not replaced for being stopped, because any other member in that role would stop
  // and clone too.
  const candidates = dataMembersThatShouldRun(state).filter(
    ({ id, name }) => hasRecentContact(view, id) && delayOf(state.spec, name) === null,
  );
  const standbyLeader = candidates.find(({ id }) => id === following.headId);
  // The last member with the old data may have no free space for a clone beside it, whereas a member that has
  // already discarded its data loses nothing.
  const emptyMember = candidates.find(({ id }) => hasNoUsableData(view, id));
  const holdsLastData =
    standbyLeader !== undefined &&
    responsiveStandbyOf(view, standbyLeader.id) !== null &&
    hasLastUsableCopy(view, standbyLeader.id);
  const next =
    standbyLeader === undefined || holdsLastData
      ? (emptyMember ?? standbyLeader ?? candidates[0])
      : standbyLeader;
  return next === undefined || next === standbyLeader
    ? hold("major-copying", memberName(state, following.headId))
    : propose({ kind: "move-head", epoch, memberId: next.id }, "head-moved");
}

/** Describes the primary that the standby leader is to clone. */
export function majorRecloneOf({ systemIdentifier, major }: SiteData, primary: SourcePrimary): MajorReclone {
  return { systemIdentifier, major, address: primary.address, history: historyWithFingerprints(primary, []) };
}

function isCloneTarget({ address, history }: MajorReclone, primary: SourcePrimary): boolean {
  return primary.address === address && isSameHistory(primary, history);
}

/**
 * Checks whether the end of this site's WAL is known, or no member has usable data. Only a running standby
 * leader that has replayed the WAL that it had at its start can show that this site has no more WAL than the
 * other.
 */
function isWalEndKnown(view: ClusterView, { headId }: StandbyClusterState): boolean {
  const standbyLeader = responsiveStandbyOf(view, headId);
  return standbyLeader === null
    ? dataMembersThatShouldRun(view.state).every(({ id }) => hasNoUsableData(view, id))
    : standbyLeader.isReplayingOwnWal !== true;
}

function hasNoUsableData(view: ClusterView, id: MemberId): boolean {
  const status = recentStatusOf(view, id);
  return status?.postgres.kind === "absent" || status?.awaitsClone === true;
}

/**
 * Checks whether this member has the last usable copy of the site's data: there are other members that could
 * be promoted, but none of them is seen running with that data.
 */
function hasLastUsableCopy(
  { state, observations }: Pick<MemberView, "state" | "observations">,
  id: MemberId,
): boolean {
  const others = dataMembers(state).filter(
    (each) => each.id !== id && delayOf(state.spec, each.name) === null,
  );
  const isAnotherRunning = others.some((each) => {
    const observation = observations.get(each.id);
    return (
      observation?.isConnected === true &&
      observation.status.postgres.kind === "standby" &&
      hasSiteData(state, observation.status)
    );
  });
  return others.length > 0 && !isAnotherRunning;
}

/** Proposes to switch the cluster to the new data once a member has a complete clone of it. */
function decideSwitchToClone(
  view: ClusterView,
  { epoch }: StandbyClusterState,
  renewal: MajorReclone,
): ClusterDecision | null {
  const holder = dataMembersThatShouldRun(view.state).find(({ id }) => {
    const status = recentStatusOf(view, id);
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
function whyDataMustStay(
  view: ClusterView,
  { address, history }: StandbyClusterState,
  other: SiteData,
): string | null {
  const { state } = view;
  const { upgradedFrom: from, major } = other;
  const majorClause = `${state.link?.other?.name} has data of PostgreSQL ${major}`;
  if (from?.systemIdentifier !== state.systemIdentifier)
    return `${majorClause}, and what was written under this site's major version exists only here`;
  const isAhead = dataMembers(state).some(({ id }) => {
    const standby = responsiveStandbyOf(view, id);
    const walEnd = standby === null ? null : completeRecordEndOf(standby);
    return walEnd !== null && !isOnHistory(walEnd, from.history);
  });
  return address === null || isAhead || newestSharedTimeline(history, from.history) !== history.timeline
    ? `${majorClause}, and this site may have commits that did not go into that upgrade`
    : null;
}

/**
 * Plans the standby leader's clone of the other major version. Null if this member is not the standby leader,
 * or continues with its present data for now.
 *
 * @param clone plans a clone, as in `decide-member.ts`.
 */
export function decideStandbyLeaderReclone(
  view: MemberView,
  clone: (view: MemberView, why: string | null) => Plan,
): Plan | null {
  const { state, selfId, postgres } = view;
  const { following } = state;
  if (following?.renewal === undefined || following.ending !== null) return null;
  const { renewal } = following;
  if (following.headId !== selfId) return null;
  const why = postgres.kind === "absent" ? null : `the other site has PostgreSQL ${renewal.major}`;
  const plan = clone(
    withSourceAsPrimary({ ...view, state: withReclonedData(state, following, renewal) }),
    why,
  );
  const isCloning = view.observations.get(selfId)?.status.work?.kind === "clone";
  // Between two attempts to clone, the member serves reads from its old data.
  if (plan.actions.length === 0) return postgres.kind === "stopped" && !isCloning ? null : plan;
  const newArchive = directoryInCommand(
    archiveChangesForMajor(state, renewal.major).cluster?.["restore_command"] ?? "",
  );
  const majorFields = {
    newMajor: renewal.major,
    newParameters: parametersOf(state.spec.postgres?.parameters, selfId, "standby") ?? {},
    ...(newArchive === null ? {} : { newArchive }),
  };
  // The member with the last usable data must not remove it to free space. Otherwise each standby leader in
  // turn would remove its data, and the loss of the other site would leave no data at all.
  const mayRemoveDataFirst = !hasLastUsableCopy(view, selfId) || memberById(state, selfId)?.data !== "ready";
  const actions = plan.actions.map((each) => {
    if (each.kind !== "clone") return each;
    const { mayRemoveFirst: _first, ...cloneKeepingData } = each;
    return { ...(mayRemoveDataFirst ? each : cloneKeepingData), ...majorFields };
  });
  return { ...plan, actions };
}

/**
 * Keeps a complete clone of the other major version stopped until the Raft leader has made it the cluster's
 * data. Null if this member has no such clone.
 */
export function decideFinishedReclone({ state: { following }, postgres }: MemberView): Plan | null {
  const isFinishedClone =
    postgres.kind === "stopped" && postgres.systemIdentifier === following?.renewal?.systemIdentifier;
  return isFinishedClone ? wait("major-copying", null, "soon") : null;
}
