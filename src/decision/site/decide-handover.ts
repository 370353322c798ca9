/** The leader's part in a handover between sites: on the site that stops, and on the one that may take over. */

import { formatLsn } from "../../base/lsn.ts";
import { isRunning } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { type Following, isSameHistory } from "../../cluster/site/following.ts";
import { type Offer, openOffer } from "../../cluster/site/link.ts";
import { isLeased, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import type { ClusterState, Reign } from "../../cluster/state.ts";
import { whyUnfit, whyUseless } from "../../cluster/status/fitness.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import { type ClusterView, heardStandby, isHeard, runningDataMembers } from "../cluster-view.ts";
import { cleanEnd } from "../failover/choose-successor.ts";
import { keepsSlot } from "../failover/price-of.ts";

/** The fence comes after the shutdown's checkpoint (`isShuttingDown`). Without a pledge after this time, the epoch ends like any other. */
const PLEDGE_MS_MAX = 4_000;
/** How long the members get to receive the last record. The other site accepts no writes meanwhile. */
const OFFER_MS_MAX = 3_000;

/** The mark of the primary's timeline, if the link lacks it. */
export function unrecordedMark(
  { link }: ClusterState,
  { lineage }: Reign,
  { timeline, timelineMark }: PrimaryStatus,
): string | null {
  const isWanted =
    link != null && link.marks?.at(-1)?.timeline !== timeline && (lineage?.timeline ?? timeline) === timeline;
  return isWanted ? (timelineMark ?? null) : null;
}

/** This site has offered the primary's role to the other one, or is stopping for that. */
export function isCeding(state: ClusterState): boolean {
  const { link, switchover } = state;
  return (
    link?.own.offer != null || (switchover?.toSite !== undefined && isRunning(state, switchover.operationId))
  );
}

/** For a fenced epoch of a site that `isCeding`. Null: its successor is appointed as usual. */
export function decideCeding(view: ClusterView, reign: Reign): ClusterDecision | null {
  const { state, nowMs, fenceSinceMs } = view;
  const { link } = state;
  if (link?.own.offer != null) return hold("site-ceded", link.other?.name ?? null);
  const end = cleanEnd(view, reign);
  if (end !== null) return propose({ kind: "cede", epoch: reign.epoch, lsn: end.lsn }, "site-ceded");
  const untilMs = (fenceSinceMs ?? nowMs) + PLEDGE_MS_MAX;
  const mayStillEnd = isHeard(view, reign.primaryId) && heardStandby(view, reign.primaryId) === null;
  return mayStillEnd && nowMs < untilMs ? hold("switchover-stopping", null, untilMs) : null;
}

/**
 * Takes the other site's offer once as many members have its last record as have any commit here. With fewer, the first failover here could
 * lose it. Null: there is no offer to decide.
 */
export function decideOffer(view: ClusterView, following: Following): ClusterDecision | null {
  const { link, spec } = view.state;
  const offer = link == null ? null : openOffer(link);
  if (offer === null) return null;
  const members = runningDataMembers(view.state);
  const holders = members.filter((member) => hasEnd(view, following, offer, member));
  const needed = Math.min(members.length, isLeased(spec) ? 1 : synchronousStandbysOf(spec) + 1);
  const untilMs = (view.offerSinceMs ?? view.nowMs) + OFFER_MS_MAX;
  // A fit member is waited for as long as the offer may be.
  const whyNot = view.nowMs < untilMs ? whyUnfit : whyUseless;
  const { slots = [] } = offer;
  const heirs = holders.filter(
    ({ id }) =>
      slots.length === 0 || (id === following.headId && slots.every((slot) => keepsSlot(view, id, slot))),
  );
  const mayReign = heirs.some(
    (member) =>
      whyNeverPrimary(spec, member) === null &&
      whyNot(view, view.observations.get(member.id)?.status) === null,
  );
  if (holders.length >= needed && mayReign)
    return propose({ kind: "take-offer", term: offer.term, epoch: following.epoch }, "offer-taken");
  if (view.nowMs < untilMs) return hold("offer-awaiting-wal", null, untilMs);
  const why =
    holders.length < needed
      ? `only ${holders.length} of the ${needed} required members have WAL up to ${formatLsn(offer.lsn)}`
      : heirs.length === 0
        ? `no member that has all WAL has synchronized the logical slots ${slots.join(", ")}`
        : "no member that has all WAL may become primary";
  return propose({ kind: "refuse-offer", term: offer.term, why }, "offer-refused");
}

function hasEnd(
  view: ClusterView,
  { epoch, address, history }: Following,
  offer: Offer,
  { id }: Member,
): boolean {
  const standby = heardStandby(view, id);
  const isOfEpoch = view.observations.get(id)?.status.promises.walEpoch === epoch;
  const isOfHistory =
    address !== null && isSameHistory(history, offer.history) && standby?.timeline === history.timeline;
  return isOfEpoch && isOfHistory && standby.receivedLsn >= offer.lsn;
}
