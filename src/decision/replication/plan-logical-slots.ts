/**
 * Plans what one member does so that logical slots survive a change of primary. Every server has a physical
 * slot for each other member. A former primary drops its own logical slots, so that PostgreSQL can
 * synchronize the new primary's slots of the same names.
 */

import type { MemberId } from "../../base/ids.ts";
import {
  isMemberSlot,
  type LogicalSlot,
  type LogicalStatus,
  memberSlotOf,
  type ObservedLogicalSlots,
  whyNoSlotSync,
} from "../../cluster/replication/logical-slots.ts";
import type { SlotStep } from "../../cluster/replication/replication-slots.ts";
import { FEEDBACK_MS_MAX, SITE_SLOT } from "../../cluster/site/carried-slots.ts";

export interface LogicalSlotsView {
  /** The other members that have PostgreSQL. */
  readonly others: readonly MemberId[];
  readonly seen: ObservedLogicalSlots;
  /** On a standby, the logical slots of the present primary. Null if this member is the primary. */
  readonly primary: readonly LogicalSlot[] | null;
  /** True if a linked standby cluster may synchronize the logical slots too. */
  readonly hasStandbyCluster?: boolean;
}

/**
 * How much WAL a member's physical slot may retain while that member is unreachable. Beyond this limit the
 * member needs the archive or a clone, as it would without slots.
 */
const RETAINED_BYTES_MAX = 512 * 2 ** 20;

export function planLogicalSlots({
  others: otherMemberIds,
  seen: observed,
  primary: primarySlots,
  hasStandbyCluster: hasSite,
}: LogicalSlotsView): readonly SlotStep[] {
  const needsSiteSlot =
    hasSite === true && (primarySlots ?? observed.logical).some(({ isKept, isLost }) => isKept && !isLost);
  const wantedNames = [...otherMemberIds.map(memberSlotOf), ...(needsSiteSlot ? [SITE_SLOT] : [])];
  // On a standby nobody streams through the member slots, so any WAL that they retain dates from when the
  // server was primary. The slot of a disconnected standby cluster retains neither WAL nor rows, because the
  // logical slots themselves retain what their synchronized copies need.
  const retainedBytesMaxOf = (name: string) =>
    primarySlots === null && name !== SITE_SLOT ? RETAINED_BYTES_MAX : 0;
  const inactiveSlots = observed.members.filter(({ isActive }) => !isActive);
  const slotsToDrop = inactiveSlots.filter(
    ({ name, isLost, keptBytes }) =>
      !wantedNames.includes(name) || isLost || keptBytes > retainedBytesMaxOf(name),
  );
  const missingNames = wantedNames.filter((name) => !observed.members.some((slot) => slot.name === name));
  return [
    ...[...slotsToDrop, ...supersededSlots(observed, primarySlots)].map(
      ({ name }) => ({ kind: "drop", name }) as const,
    ),
    // A new member slot retains no WAL until its member uses it.
    ...missingNames.map((name) => ({ kind: "create", name, isReserving: false }) as const),
  ];
}

/**
 * Plans the slot changes on a member of a linked standby cluster: every inactive slot that is not a
 * synchronized copy is dropped. Dropping the copies needs a restart (`site/drop-stale-slots.ts`).
 */
export function planStandbyClusterSlots({ logical, members }: ObservedLogicalSlots): readonly SlotStep[] {
  return [...logical.filter(({ isCopy }) => !isCopy), ...members]
    .filter(({ isActive }) => !isActive)
    .map(({ name }) => ({ kind: "drop", name }));
}

/**
 * Returns a former primary's own logical slots that must be dropped, because they prevent PostgreSQL from
 * synchronizing the present primary's slots of the same names. A slot that the present primary lacks is
 * retained, so that its consumer can continue if this member becomes primary again.
 */
function supersededSlots(
  { logical }: ObservedLogicalSlots,
  primarySlots: readonly LogicalSlot[] | null,
): readonly LogicalSlot[] {
  if (primarySlots === null) return [];
  return logical.filter(
    ({ name, isCopy, isKept, isActive }) =>
      isKept && !isCopy && !isActive && primarySlots.some((slot) => slot.name === name && slot.isKept),
  );
}

/**
 * Returns what the member reports about its logical slots.
 *
 * @param failure the reason why a step failed, or null if none failed.
 */
export function describeLogicalSlots(
  { others: otherMemberIds, seen: observed, primary: primarySlots }: LogicalSlotsView,
  failure: string | null = null,
): LogicalStatus {
  const problem = whyNoSlotSync(observed.version) ?? failure;
  const usableSlotNames = new Set(observed.members.filter(({ isLost }) => !isLost).map(({ name }) => name));
  return {
    membersWithSlot: otherMemberIds.filter((id) => usableSlotNames.has(memberSlotOf(id))),
    slots: observed.logical
      .filter(({ name }) => !isMemberSlot(name))
      .map(({ isCopy, reach: _reach, ...slot }) => ({
        ...slot,
        isKept: slot.isKept && !slot.isLost && (primarySlots === null || isCopy),
      })),
    ...(problem === null ? {} : { problem }),
  };
}

/**
 * Returns what a member of a linked standby cluster reports about its logical slots. A slot's positions
 * (`reach`) are included only if the slot is a synchronized copy.
 */
export function describeStandbyClusterSlots({
  version,
  logical,
  queryMs,
  replayMs,
}: ObservedLogicalSlots): LogicalStatus {
  const isOld = (ms?: number | null) => (ms ?? 0) > FEEDBACK_MS_MAX;
  const overdue = isOld(queryMs) ? "query" : isOld(replayMs) ? "replay" : null;
  const problem = whyNoSlotSync(version);
  const slots = logical
    .filter(({ isCopy, isKept }) => isKept || !isCopy)
    .map(({ isCopy, reach, ...slot }) => ({
      ...slot,
      isKept: isCopy && !slot.isLost,
      ...(isCopy && reach !== undefined ? { reach } : {}),
    }));
  return {
    membersWithSlot: [],
    slots,
    ...(problem === null ? {} : { problem }),
    ...(overdue === null ? {} : { overdue }),
  };
}

/**
 * Returns what a primary reports about logical slots that were created although the spec's `wal_level` is not
 * `logical`. Null if there are no such slots.
 */
export function describeUnsyncedSlots(observed: ObservedLogicalSlots): LogicalStatus | null {
  const problem =
    "standbys synchronize logical slots only with wal_level = logical ('guacamole config set wal_level=logical --restart')";
  const status = describeLogicalSlots({ others: [], seen: observed, primary: null }, problem);
  return status.slots.length === 0 ? null : status;
}
