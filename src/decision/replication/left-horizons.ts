/**
 * A physical slot keeps the last horizon that its user reported. On a former primary nobody reports a newer one, and that server's own
 * feedback passes the old one on: VACUUM on the new primary would remove nothing any more.
 */
import type { Lsn } from "../../base/lsn.ts";
import { isMemberSlot } from "../../cluster/replication/logical-slots.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { HoldingSlot } from "../../cluster/status/obstacles.ts";

export interface LeftHorizon {
  readonly name: string;
  readonly reason: "follows-primary" | "unused-since-promotion";
}

/**
 * The slots of a standby that are to give up their horizon. An undeclared slot that was used on the present timeline keeps it: its user
 * streams from this standby on purpose, and may have logical slots that would be lost.
 *
 * @param timelineLsn where the present timeline began. Null: it is the first.
 */
export function leftHorizons(
  spec: ClusterSpec,
  idle: readonly HoldingSlot[],
  timelineLsn: Lsn | null,
): readonly LeftHorizon[] {
  return idle.flatMap(({ name, restartLsn }): readonly LeftHorizon[] => {
    if (isMemberSlot(name) || declaredSlots(spec).includes(name))
      return [{ name, reason: "follows-primary" }];
    const isLeft = timelineLsn !== null && (restartLsn ?? 0) <= timelineLsn;
    return isLeft ? [{ name, reason: "unused-since-promotion" }] : [];
  });
}
