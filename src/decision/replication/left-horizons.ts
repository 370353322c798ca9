/**
 * A physical slot keeps the last horizon that its user reported. On a former primary nobody reports a newer one, and that server's own
 * feedback passes the old one on: VACUUM on the new primary would remove nothing any more.
 */
import type { Lsn } from "../../base/lsn.ts";
import { isMemberSlot } from "../../cluster/replication/logical-slots.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { HoldingSlot } from "../../cluster/status/obstacles.ts";
import { ABSENT_MS_MAX } from "./wal-needs.ts";

export interface LeftHorizon {
  readonly name: string;
  readonly reason: "follows-primary" | "unused-since-promotion" | "unused-for-long";
}

/** Since when each slot is inactive. */
export type IdleSince = ReadonlyMap<string, number>;

/** Updates the record. */
export function seeIdle(before: IdleSince, slots: readonly HoldingSlot[], nowMs: number): IdleSince {
  return new Map(
    slots.flatMap(({ name, isActive }) => (isActive ? [] : [[name, before.get(name) ?? nowMs]])),
  );
}

export interface HorizonsView {
  readonly spec: ClusterSpec;
  readonly slots: readonly HoldingSlot[];
  readonly idleSince: IdleSince;
  /** Where the present timeline began. Null: it is the first. */
  readonly timelineLsn: Lsn | null;
}

/**
 * The slots of a standby that are to give up their horizon. The user of an undeclared slot that was used on the present timeline may stream
 * from this standby on purpose. It is waited for as long as a silent member, and for ever if it has logical slots, which would be lost.
 */
export function leftHorizons(view: HorizonsView, nowMs: number): readonly LeftHorizon[] {
  const { spec, slots, idleSince, timelineLsn } = view;
  return slots.flatMap(({ name, restartLsn, holdsCatalogs }): readonly LeftHorizon[] => {
    const sinceMs = idleSince.get(name);
    if (sinceMs === undefined) return [];
    if (isMemberSlot(name) || declaredSlots(spec).includes(name))
      return [{ name, reason: "follows-primary" }];
    if (timelineLsn !== null && (restartLsn ?? 0) <= timelineLsn)
      return [{ name, reason: "unused-since-promotion" }];
    return !holdsCatalogs && nowMs - sinceMs >= ABSENT_MS_MAX ? [{ name, reason: "unused-for-long" }] : [];
  });
}
