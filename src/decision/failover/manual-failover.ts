/** Decides on an operator's request to replace the primary without a loss. */
import type { MemberId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { Change } from "../../cluster/command.ts";
import { downForMs } from "../../cluster/failover/write-pause.ts";
import type { Member } from "../../cluster/member.ts";
import { isReceivingFrom } from "../../cluster/observation.ts";
import type { Reign } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf, viewOf, writability } from "../cluster-snapshot.ts";
import { isHeard, postgresAddress } from "../cluster-view.ts";
import { chooseTarget } from "./choose-target.ts";

type Objection =
  /** The primary is not replaced for a member that could not be promoted. */
  | { readonly kind: "unsuitable"; readonly why: string }
  | { readonly kind: "primary-still-runs"; readonly streaming: readonly Member[] };

/** The command that ends the primary's epoch, unless that would be unsafe or useless. */
export function manualFailover(
  snapshot: ClusterSnapshot,
  reign: Reign,
  preferred: Member | null,
): Result<Change, Objection> {
  const among = preferred === null ? [] : [preferred];
  const { target, why } = chooseTarget(viewOf(snapshot), reign, { occasion: "failover", among });
  if (target !== preferred) return err({ kind: "unsuitable", why });
  const streaming = streamingFromSilent(snapshot, reign);
  if (streaming.length > 0) return err({ kind: "primary-still-runs", streaming });
  return ok({
    kind: "fence",
    epoch: reign.epoch,
    reason: "operator",
    preferredId: preferred?.id ?? null,
    evidence: [],
    // A primary that works takes writes until the fence.
    detectionMs: writability(snapshot).isWritable
      ? 0
      : downForMs(snapshot.observations.get(reign.primaryId), snapshot.nowMs),
  });
}

/**
 * A primary that acknowledges commits alone stops when its member learns of the failover, or when its lease ends. If
 * standbys still stream from it although it is silent, neither happens. A failover would end these streams, and with
 * them the only sign that there are two primaries.
 */
function streamingFromSilent(
  snapshot: ClusterSnapshot,
  { primaryId, cohort, pendingCohort }: Reign,
): readonly Member[] {
  const view = viewOf(snapshot);
  const isSilent = (id: MemberId) => id !== view.selfId && (isUnreachable(view, id) || !isHeard(view, id));
  const isAlone = cohort.isLeased === true || pendingCohort?.isLeased === true;
  const upstream = postgresAddress(view.state, primaryId);
  if (!isAlone || !isSilent(primaryId) || upstream === null) return [];
  return view.state.members.filter(({ id }) => {
    const postgres = statusOf(snapshot, id)?.postgres;
    return postgres?.kind === "standby" && !isSilent(id) && isReceivingFrom(postgres, upstream);
  });
}
