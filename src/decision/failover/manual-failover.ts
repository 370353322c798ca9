/** Decides on an operator's request for a failover that does not accept data loss. */
import type { MemberId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { Change } from "../../cluster/command.ts";
import { downForMs } from "../../cluster/failover/write-downtime.ts";
import type { Member } from "../../cluster/member.ts";
import { isReceivingFrom } from "../../cluster/observation.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  leaderViewOf,
  statusOf,
  writability,
} from "../cluster-snapshot.ts";
import { hasRecentContact, postgresAddress } from "../cluster-view.ts";
import { chooseTarget } from "./choose-target.ts";
import { primaryPositionField } from "./primary-position.ts";

type Objection =
  /** The named member could not be promoted, so the primary is not replaced. */
  | { readonly kind: "unsuitable"; readonly why: string }
  | { readonly kind: "primary-still-runs"; readonly streaming: readonly Member[] };

/**
 * Returns the fence that ends the primary's epoch, or an objection if the failover would be unsafe or
 * useless.
 */
export function manualFailover(
  snapshot: ClusterSnapshot,
  reign: EpochState,
  preferred: Member | null,
): Result<Change, Objection> {
  const among = preferred === null ? [] : [preferred];
  const view = leaderViewOf(snapshot);
  const { target, why } = chooseTarget(view, reign, { occasion: "failover", among });
  if (target !== preferred) return err({ kind: "unsuitable", why });
  const streamingStandbys = standbysOfUnresponsivePrimary(snapshot, reign);
  if (streamingStandbys.length > 0) return err({ kind: "primary-still-runs", streaming: streamingStandbys });
  return ok({
    kind: "fence",
    epoch: reign.epoch,
    reason: "operator",
    preferredId: preferred?.id ?? null,
    evidence: [],
    ...primaryPositionField(view, reign),
    // A working primary accepts writes until the fence, so there is no downtime before it.
    detectionMs: writability(snapshot).isWritable
      ? 0
      : downForMs(snapshot.observations.get(reign.primaryId), snapshot.nowMs),
  });
}

/**
 * Returns the standbys that still stream from a primary which acknowledges commits under a lease, and whose
 * member does not respond.
 *
 * Such a primary stops when its member learns of the failover, or when its lease expires. If standbys still
 * stream from it although its member does not respond, neither is happening. A failover would end these
 * streams, and with them the only evidence that there are two primaries.
 */
function standbysOfUnresponsivePrimary(
  snapshot: ClusterSnapshot,
  { primaryId, cohort, pendingCohort }: EpochState,
): readonly Member[] {
  const view = leaderViewOf(snapshot);
  const isUnresponsive = (id: MemberId) =>
    id !== view.selfId && (isUnreachable(view, id) || !hasRecentContact(view, id));
  const commitsUnderLease = cohort.isLeased === true || pendingCohort?.isLeased === true;
  const upstream = postgresAddress(view.state, primaryId);
  if (!commitsUnderLease || !isUnresponsive(primaryId) || upstream === null) return [];
  return view.state.members.filter(({ id }) => {
    const postgres = statusOf(snapshot, id)?.postgres;
    return postgres?.kind === "standby" && !isUnresponsive(id) && isReceivingFrom(postgres, upstream);
  });
}
