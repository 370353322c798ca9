/**
 * Decides the Raft leader's steps in a site switchover, on both sites (`roadmap/0025-second-site.md`).
 *
 * The primary site stops its primary cleanly, and offers the position of its last WAL record. The standby
 * cluster accepts the offer once enough of its members have that record, or else refuses it. Unless an
 * operator intervenes, the primary site accepts writes again only after a refusal. So no acknowledged commit
 * is lost, and the two sites never accept writes at the same time.
 */

import { formatLsn } from "../../base/lsn.ts";
import { isRunning } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type HandoverOffer, unansweredOfferOf } from "../../cluster/site/link.ts";
import { isSameHistory, type StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import { isAsyncDurability, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { whyUnfitForAllClients, whyUnfitForSomeClients } from "../../cluster/status/fitness.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembersThatShouldRun,
  hasRecentContact,
  responsiveStandbyOf,
} from "../cluster-view.ts";
import { cleanShutdownPosition } from "../failover/candidate.ts";
import { hasSlotCopy } from "../failover/impact.ts";

/**
 * How long the leader waits for the stopped primary's pledge, its record on disk that it accepts no more WAL
 * of the epoch. The fence comes after the shutdown checkpoint (`isShuttingDown`). Without a pledge by then,
 * the epoch ends as in any other failover.
 */
const PLEDGE_WAIT_MS_MAX = 4_000;
/**
 * How long the members of the standby cluster get to receive the last WAL record. The other site accepts no
 * writes meanwhile.
 */
const OFFERED_WAL_WAIT_MS_MAX = 3_000;

/** Returns the fingerprint of the primary's timeline if the link does not have it yet, or else null. */
export function unrecordedFingerprintOf(
  { link }: ClusterState,
  { lineage }: EpochState,
  { timeline, timelineMark }: PrimaryStatus,
): string | null {
  const isMissing =
    link != null && link.marks?.at(-1)?.timeline !== timeline && (lineage?.timeline ?? timeline) === timeline;
  return isMissing ? (timelineMark ?? null) : null;
}

/**
 * Checks whether this site has offered the primary role to the other site, or is stopping its primary in
 * order to.
 */
export function isHandingOverPrimaryRole(state: ClusterState): boolean {
  const { link, switchover } = state;
  return (
    link?.own.offer != null || (switchover?.toSite !== undefined && isRunning(state, switchover.operationId))
  );
}

/**
 * Decides the next step after the fence, on a site that is handing the primary role over to the other site.
 * Null means that a successor is chosen within this site, as usual.
 */
export function decideHandoverStep(view: ClusterView, reign: EpochState): ClusterDecision | null {
  const { state, nowMs, fenceSinceMs } = view;
  const { link } = state;
  if (link?.own.offer != null) return hold("site-ceded", link.other?.name ?? null);
  const shutdownPosition = cleanShutdownPosition(view, reign);
  if (shutdownPosition !== null)
    return propose({ kind: "cede", epoch: reign.epoch, lsn: shutdownPosition.lsn }, "site-ceded");
  const untilMs = (fenceSinceMs ?? nowMs) + PLEDGE_WAIT_MS_MAX;
  const mayYetStopCleanly =
    hasRecentContact(view, reign.primaryId) && responsiveStandbyOf(view, reign.primaryId) === null;
  return mayYetStopCleanly && nowMs < untilMs ? hold("switchover-stopping", null, untilMs) : null;
}

/**
 * Accepts the other site's offer once its last WAL record is on as many members as a commit of this site
 * would need. With fewer copies, the first failover on this site could lose the record. Refuses the offer
 * after `OFFERED_WAL_WAIT_MS_MAX`. Null if there is no offer to decide.
 */
export function decideAnswerToOffer(
  view: ClusterView,
  following: StandbyClusterState,
): ClusterDecision | null {
  const { link, spec } = view.state;
  const offer = link == null ? null : unansweredOfferOf(link);
  if (offer === null) return null;
  const members = dataMembersThatShouldRun(view.state);
  const membersWithAllWal = members.filter((member) => hasOfferedWal(view, following, offer, member));
  const requiredCount = Math.min(
    members.length,
    isAsyncDurability(spec) ? 1 : synchronousStandbysOf(spec) + 1,
  );
  const untilMs = (view.siteOfferSinceMs ?? view.nowMs) + OFFERED_WAL_WAIT_MS_MAX;
  // Until the offer's deadline, only a member without any known problem will do. After it, any member that is
  // not useless will.
  const whyNot = view.nowMs < untilMs ? whyUnfitForSomeClients : whyUnfitForAllClients;
  const { slots = [] } = offer;
  const candidates = membersWithAllWal.filter(
    ({ id }) =>
      slots.length === 0 || (id === following.headId && slots.every((slot) => hasSlotCopy(view, id, slot))),
  );
  const hasPromotableMember = candidates.some(
    (member) =>
      whyNeverPrimary(spec, member) === null &&
      whyNot(view, view.observations.get(member.id)?.status) === null,
  );
  if (membersWithAllWal.length >= requiredCount && hasPromotableMember)
    return propose({ kind: "take-offer", term: offer.term, epoch: following.epoch }, "offer-taken");
  if (view.nowMs < untilMs) return hold("offer-awaiting-wal", null, untilMs);
  const why =
    membersWithAllWal.length < requiredCount
      ? `only ${membersWithAllWal.length} of the ${requiredCount} required members have WAL up to ${formatLsn(offer.lsn)}`
      : candidates.length === 0
        ? `no member that has all WAL has synchronized the logical slots ${slots.join(", ")}`
        : "no member that has all WAL may become primary";
  return propose({ kind: "refuse-offer", term: offer.term, why }, "offer-refused");
}

/** Checks whether the member has received the last WAL record of the offer. */
function hasOfferedWal(
  view: ClusterView,
  { epoch, address, history }: StandbyClusterState,
  offer: HandoverOffer,
  { id }: Member,
): boolean {
  const standby = responsiveStandbyOf(view, id);
  const isInEpoch = view.observations.get(id)?.status.promises.walEpoch === epoch;
  const isOnOfferedTimeline =
    address !== null && isSameHistory(history, offer.history) && standby?.timeline === history.timeline;
  return isInEpoch && isOnOfferedTimeline && standby.receivedLsn >= offer.lsn;
}
