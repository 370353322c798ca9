/**
 * Finds physical slots on a standby whose xmin horizon is stale.
 *
 * A physical slot retains the last `xmin` that its consumer reported. On a former primary nobody reports a
 * newer value, and that server's own hot standby feedback passes the old value to the new primary. VACUUM on
 * the new primary could then remove no more rows.
 */
import type { Lsn } from "../../base/lsn.ts";
import { isMemberSlot } from "../../cluster/replication/logical-slots.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { XminHoldingSlot } from "../../cluster/status/obstacles.ts";
import { RETAIN_FOR_UNREACHABLE_MS_MAX } from "./wal-needs.ts";

export interface StaleHorizon {
  readonly name: string;
  readonly reason: "follows-primary" | "unused-since-promotion" | "unused-for-long";
}

/** For each inactive slot, by name, the time since which it has been inactive. */
export type IdleSinceBySlot = ReadonlyMap<string, number>;

/** Returns the times since which slots are inactive, updated with a new observation of the slots. */
export function updateIdleSince(
  before: IdleSinceBySlot,
  slots: readonly XminHoldingSlot[],
  nowMs: number,
): IdleSinceBySlot {
  return new Map(
    slots.flatMap(({ name, isActive }) => (isActive ? [] : [[name, before.get(name) ?? nowMs]])),
  );
}

export interface HorizonsView {
  readonly spec: ClusterSpec;
  readonly slots: readonly XminHoldingSlot[];
  readonly idleSince: IdleSinceBySlot;
  /** The position at which the present timeline started. Null on the first timeline. */
  readonly timelineLsn: Lsn | null;
}

/**
 * Returns the inactive slots of a standby whose xmin horizon should be released.
 *
 * The consumer of an undeclared slot that was used on the present timeline may be streaming from this standby
 * on purpose. Such a slot is given as long as an unreachable member. If it has a `catalog_xmin` it is never
 * released, because its consumer would lose its logical slots.
 */
export function findStaleHorizons(view: HorizonsView, nowMs: number): readonly StaleHorizon[] {
  const { spec, slots, idleSince, timelineLsn } = view;
  return slots.flatMap(({ name, restartLsn, holdsCatalogs }): readonly StaleHorizon[] => {
    const sinceMs = idleSince.get(name);
    if (sinceMs === undefined) return [];
    if (isMemberSlot(name) || declaredSlots(spec).includes(name))
      return [{ name, reason: "follows-primary" }];
    if (timelineLsn !== null && (restartLsn ?? 0) <= timelineLsn)
      return [{ name, reason: "unused-since-promotion" }];
    return !holdsCatalogs && nowMs - sinceMs >= RETAIN_FOR_UNREACHABLE_MS_MAX
      ? [{ name, reason: "unused-for-long" }]
      : [];
  });
}
