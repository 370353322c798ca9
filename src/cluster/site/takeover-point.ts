/**
 * The commits up to the point at which a cluster took over were acknowledged elsewhere, under rules that are not its own. Its own may promise
 * less, as `async` does. So every reign carries that point, and nobody without it is appointed unless a person accepts the loss.
 *
 * Restored data is taken over in the same way: no rule covers it, and the data that it replaces would satisfy them all.
 */
import type { Epoch, MemberId } from "../../base/ids.ts";
import type { ChangeOf } from "../applied.ts";
import { type EpochPosition, listedEpoch } from "../failover/timelines.ts";
import { endsFor } from "../members/recover-group.ts";
import type { ClusterState, Lineage, Reign } from "../state.ts";

type Part = Pick<Reign, "tookOverAt">;

/** Whether WAL that ends here has that point. Each later epoch began with it, but a member may have received only an earlier part. */
export function hasTakeoverPoint({ tookOverAt: point }: Part, { epoch, lsn }: EpochPosition): boolean {
  return point === undefined || (epoch >= point.epoch && lsn >= point.lsn);
}

/** From this level on restores have such a point, and recoveries override it. */
const LEVEL = 7;

/** Whether an operator has recovered the group from this member with its data, whatever that is. */
export function isRecoveredWith(
  { reign, featureLevel }: Pick<ClusterState, "reign" | "featureLevel">,
  memberId: MemberId,
): boolean {
  return featureLevel >= LEVEL && reign?.appointedAt === null && endsFor(reign, memberId);
}

/** The part of the next reign. What a person has given up is asked of nobody again. */
export function takeoverAtAppointment(
  state: ClusterState,
  { memberId, position, timelines }: ChangeOf<"appoint">,
  epoch: Epoch,
): Part {
  const { following, reign, acceptedLoss, featureLevel } = state;
  const isAccepted = acceptedLoss?.memberId === memberId && position !== null;
  // The last timeline of restored data counts as written in the epoch that begins with it.
  const isRestored = position !== null && listedEpoch(timelines, position.timeline) === epoch;
  if (isAccepted && isRestored && featureLevel >= LEVEL)
    return { tookOverAt: { ...position, epoch, isRestored } };
  const tookOverAt = following?.ending?.position ?? reign?.tookOverAt;
  if (tookOverAt === undefined) return {};
  if (position === null || !(isAccepted || isRecoveredWith(state, memberId))) return { tookOverAt };
  const left = { ...position, epoch: listedEpoch(timelines, position.timeline) ?? tookOverAt.epoch };
  return { tookOverAt: hasTakeoverPoint({ tookOverAt }, left) ? tookOverAt : left };
}

/** The part of a reign whose primary is promoted. The WAL may have ended within a record, and the new timeline begins before that record. */
export function takeoverAtPromotion({ tookOverAt }: Part, { ancestors }: Lineage): Part {
  const lsn = ancestors.at(-1)?.endLsn;
  return tookOverAt !== undefined && lsn !== undefined && lsn < tookOverAt.lsn
    ? { tookOverAt: { ...tookOverAt, lsn } }
    : {};
}
