/**
 * The commits up to the point at which a cluster took over were acknowledged elsewhere, under rules that are not its own. Its own may promise
 * less, as `async` does. So every reign carries that point, and nobody without it is appointed unless a person accepts the loss.
 */
import type { ChangeOf } from "../applied.ts";
import { type EpochPosition, listedEpoch } from "../failover/timelines.ts";
import type { ClusterState, Lineage, Reign } from "../state.ts";

type Part = Pick<Reign, "tookOverAt">;

/** Whether WAL that ends here has that point. Each later epoch began with it, but a member may have received only an earlier part. */
export function hasTakeoverPoint({ tookOverAt: point }: Part, { epoch, lsn }: EpochPosition): boolean {
  return point === undefined || (epoch >= point.epoch && lsn >= point.lsn);
}

/** The part of the next reign. What a person has given up is asked of nobody again. */
export function takeoverAtAppointment(
  { following, reign, acceptedLoss }: ClusterState,
  { memberId, position, timelines }: ChangeOf<"appoint">,
): Part {
  const tookOverAt = following?.ending?.position ?? reign?.tookOverAt;
  if (tookOverAt === undefined) return {};
  if (acceptedLoss?.memberId !== memberId || position === null) return { tookOverAt };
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
