/**
 * Describes the consumers of logical replication by their slots on the primary, and the standbys on which
 * each consumer could continue after a failover.
 */

import { hasLogicalWalLevel, type LogicalSlot } from "../../cluster/replication/logical-slots.ts";
import { declaredLogicalSlots } from "../../cluster/roles/declared.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { hasSlotCopy } from "../../decision/failover/impact.ts";
import type { ConsumerDocument } from "./logical-documents.ts";

export function describeConsumers(snapshot: ClusterSnapshot): ConsumerDocument[] {
  const { reign, following, members, spec } = snapshot.state;
  const primary = reign === null ? null : statusOf(snapshot, reign.primaryId);
  const slots = primary?.logical?.slots ?? [];
  const standbys = members.filter(({ id, kind }) => kind === "data" && id !== reign?.primaryId);
  const declaredSlots = declaredLogicalSlots(spec.declared);
  const existingConsumers = slots.map((slot): ConsumerDocument => {
    const standbyStates = standbys.map((member) => ({
      member: member.name,
      canContinue: !slot.isLost && hasSlotCopy(snapshot, member.id, slot.name),
    }));
    return {
      slot: slot.name,
      database: slot.database,
      isDeclared: declaredSlots.some(
        ({ name, database }) => name === slot.name && database === slot.database,
      ),
      isActive: slot.isActive,
      members: standbyStates,
      problem: slotProblemOf(slot, primary?.logical?.problem ?? null),
    };
  });
  const missingSlots = declaredSlots.filter(
    ({ name, database }) => !slots.some((slot) => slot.name === name && slot.database === database),
  );
  return [
    ...existingConsumers,
    ...missingSlots.map(({ name, database }) => ({
      slot: name,
      database,
      isDeclared: true,
      isActive: false,
      members: [],
      problem:
        following != null
          ? "this is a standby cluster, and the slot exists only on the primary site"
          : hasLogicalWalLevel(spec)
            ? `the primary does not have it: 'guacamole database show ${database}' shows why`
            : "wal_level is not logical: 'guacamole config set wal_level=logical --restart'",
    })),
  ];
}

/** The problem that is shown for a slot that PostgreSQL has invalidated. */
export const INVALIDATED_SLOT_PROBLEM =
  "PostgreSQL has invalidated the slot, so its consumer must resynchronize from scratch";

function slotProblemOf({ isLost, isKept }: LogicalSlot, whyNoCopies: string | null): string | null {
  if (isLost) return INVALIDATED_SLOT_PROBLEM;
  if (whyNoCopies !== null) return `a failover or switchover loses it: ${whyNoCopies}`;
  return isKept ? null : "a failover or switchover loses it: it was created without failover = true";
}

/**
 * Returns, for each standby, the slots whose consumers could not continue if that standby became primary.
 * Standbys without such slots are left out.
 */
export function describeConsumersLostByFailover(
  snapshot: ClusterSnapshot,
): { readonly member: string; readonly slots: string[] }[] {
  const consumers = describeConsumers(snapshot).filter(({ members }) => members.length > 0);
  const names = consumers[0]?.members.map(({ member }) => member) ?? [];
  return names.flatMap((member) => {
    const slots = consumers
      .filter(({ members }) => members.some((each) => each.member === member && !each.canContinue))
      .map(({ slot }) => slot);
    return slots.length === 0 ? [] : [{ member, slots }];
  });
}
