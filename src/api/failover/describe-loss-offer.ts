/** Describes the data loss that an operator could accept, and the members that might make it smaller. */
import { formatPosition } from "../../base/lsn.ts";
import type { Member } from "../../cluster/member.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { commitRulesOf, type EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, memberById, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { ExplainedLoss } from "../../decision/failover/explain.ts";
import type { Alternative } from "../../decision/failover/offer-loss.ts";
import { toInstant } from "../http/instant.ts";
import type { LossOfferDocument } from "./failover-documents.ts";
import { formatLossOffer, warningDigestOf } from "./loss-offer.ts";

/** For how long an operator can accept a data loss after it was shown. */
const LOSS_OFFER_VALID_MS = 300_000;

/** Returns the offer with its token. Null unless the epoch is fenced, and a loss can be accepted. */
export function describeLossOffer(
  snapshot: ClusterSnapshot,
  { offer, detail }: ExplainedLoss,
): LossOfferDocument | null {
  const { state } = snapshot;
  const { reign } = state;
  if (offer === null || reign === null || reign.fence === null) return null;
  const expiresAtMs = snapshot.nowWallMs + LOSS_OFFER_VALID_MS;
  const { timeline, lsn } = offer.position;
  const loss = { epoch: reign.epoch, memberId: offer.memberId, position: { timeline, lsn }, expiresAtMs };
  const name = memberName(state, offer.memberId);
  const isAnotherBetter = offer.alternatives.some(({ wal }) => wal !== "equal");
  const amount = isAnotherBetter
    ? "a reachable member may have some of them"
    : "no reachable member knows how many commits that is";
  return {
    token: formatLossOffer({ ...loss, warningDigest: warningDigestOf(offer) }, state.authority.privateKeyPem),
    epoch: reign.epoch,
    member: name,
    position: formatPosition(offer.position),
    wouldLose: offer.undoesRestore
      ? `the restore, and all that was written since: ${name} has the data that the restore replaced${splitBrainWarning(snapshot, reign)}`
      : `every commit that was acknowledged after ${formatPosition(offer.position)}; ${amount}${detail === null ? "" : ` (${detail})`}${splitBrainWarning(snapshot, reign)}`,
    alternatives: offer.alternatives.flatMap((each) => {
      const member = memberById(state, each.memberId);
      if (member === undefined) return [];
      const { wal, canTakeOver } = each;
      return { member: member.name, wal, canTakeOver, text: describeAlternative(state, member, each, name) };
    }),
    expiresAt: toInstant(expiresAtMs),
  };
}

function describeAlternative(
  state: ClusterState,
  member: Member,
  { wal, canTakeOver }: Alternative,
  offeredName: string,
): string {
  const { name } = member;
  const comparison = {
    equal: `${name} has the same WAL as ${offeredName}.`,
    more: `${name} has more of the cluster's history than ${offeredName}.`,
    undecided: `${name} has a longer WAL than ${offeredName}, but guacamole cannot tell whether it is of the cluster's history or of an abandoned one. Compare the latest rows on both.`,
    unread: `${name} may have more than ${offeredName}, but has not reported the end of its WAL.`,
  }[wal];
  const advice = canTakeOver
    ? `To promote it instead, run 'guacamole failover ${name} --accept-loss'.`
    : adviceToAdmit(state, member);
  return `${comparison} ${advice}`;
}

/** Says what keeps a member from being offered, with the commands that change it. */
function adviceToAdmit({ spec }: ClusterState, { name, tags, stopped, isLeaving }: Member): string {
  if (isLeaving)
    return "It is being removed and cannot be promoted, so copy the rows that you need from it first.";
  const commands = [
    ...(stopped === undefined ? [] : [`'guacamole member start ${name}'`]),
    ...(tags.isNoFailover ? [`'guacamole member set ${name} --failover yes'`] : []),
    ...(delayOf(spec, name) === null ? [] : [`'guacamole topology set --apply-delay ${name}=0'`]),
  ];
  return commands.length === 0
    ? "Wait for that before you accept the loss; 'guacamole status' shows what it is doing."
    : `Before you accept the loss, allow its promotion with ${commands.join(" and ")}.`;
}

/**
 * Returns a warning if the old primary may still acknowledge writes, because it needs neither a standby nor a
 * lease for that, and has not pledged. Returns an empty string otherwise.
 */
function splitBrainWarning(snapshot: ClusterSnapshot, reign: EpochState): string {
  const commitsWithoutStandbys = commitRulesOf(reign).some(({ k, isLeased }) => k === 0 && isLeased !== true);
  const hasPledged = (statusOf(snapshot, reign.primaryId)?.promises.pledgedEpoch ?? 0) >= reign.epoch;
  if (!commitsWithoutStandbys || hasPledged) return "";
  const name = memberName(snapshot.state, reign.primaryId);
  return `; ${name} needs no standby to acknowledge commits, and accepts writes until it learns of the failover: make sure that its host is down, or that no client can reach it`;
}
