/**
 * What one member does so that logical slots outlive the primary: every server has a physical slot for each other member, and a former
 * primary gives up the slots whose copies it now needs.
 */

import type { MemberId } from "../../base/ids.ts";
import {
  isMemberSlot,
  type LogicalSlot,
  type LogicalStatus,
  memberSlotOf,
  type SeenLogicalSlots,
  whyNoCopies,
} from "../../cluster/replication/logical-slots.ts";
import type { SlotStep } from "../../cluster/replication/replication-slots.ts";
import { FEEDBACK_MS_MAX, SITE_SLOT } from "../../cluster/site/carried-slots.ts";

export interface LogicalSlotsView {
  /** The other members with PostgreSQL. */
  readonly others: readonly MemberId[];
  readonly seen: SeenLogicalSlots;
  /** On a standby: the logical slots on the present primary. Null: this is the primary. */
  readonly primary: readonly LogicalSlot[] | null;
  /** A linked site may copy them too. Absent: none does. */
  readonly hasSite?: boolean;
}

/** A member that is away may come back within this much WAL. Then it needs an archive or a clone, as without slots. */
const KEPT_BYTES_MAX = 512 * 2 ** 20;

export function planLogicalSlots({ others, seen, primary, hasSite }: LogicalSlotsView): readonly SlotStep[] {
  const isForSite =
    hasSite === true && (primary ?? seen.logical).some(({ isKept, isLost }) => isKept && !isLost);
  const wanted = [...others.map(memberSlotOf), ...(isForSite ? [SITE_SLOT] : [])];
  // A standby serves nobody through them: what they keep there is from the time when it was primary.
  // For a site that is away nothing is kept, neither WAL nor rows: the logical slots themselves keep what their copies need.
  const keptMax = (name: string) => (primary === null && name !== SITE_SLOT ? KEPT_BYTES_MAX : 0);
  const idle = seen.members.filter(({ isActive }) => !isActive);
  const gone = idle.filter(
    ({ name, isLost, keptBytes }) => !wanted.includes(name) || isLost || keptBytes > keptMax(name),
  );
  const missing = wanted.filter((name) => !seen.members.some((slot) => slot.name === name));
  return [
    ...[...gone, ...outlivedSlots(seen, primary)].map(({ name }) => ({ kind: "drop", name }) as const),
    // It keeps nothing before its member uses it.
    ...missing.map((name) => ({ kind: "create", name, isReserving: false }) as const),
  ];
}

/** On a linked site that follows. Copies go with a restart (`site/left-by-reign.ts`). */
export function planFollowerSlots({ logical, members }: SeenLogicalSlots): readonly SlotStep[] {
  return [...logical.filter(({ isCopy }) => !isCopy), ...members]
    .filter(({ isActive }) => !isActive)
    .map(({ name }) => ({ kind: "drop", name }));
}

/**
 * Of a former primary: its own slots keep PostgreSQL from copying those of the present one. A slot that the present primary lacks stays:
 * its consumer can continue if this member becomes primary again.
 */
function outlivedSlots(
  { logical }: SeenLogicalSlots,
  primary: readonly LogicalSlot[] | null,
): readonly LogicalSlot[] {
  if (primary === null) return [];
  return logical.filter(
    ({ name, isCopy, isKept, isActive }) =>
      isKept && !isCopy && !isActive && primary.some((slot) => slot.name === name && slot.isKept),
  );
}

/**
 * What the member reports.
 *
 * @param failure why a step failed. Null: none did.
 */
export function describeLogicalSlots(
  { others, seen, primary }: LogicalSlotsView,
  failure: string | null = null,
): LogicalStatus {
  const problem = whyNoCopies(seen.version) ?? failure;
  const usable = new Set(seen.members.filter(({ isLost }) => !isLost).map(({ name }) => name));
  return {
    membersWithSlot: others.filter((id) => usable.has(memberSlotOf(id))),
    slots: seen.logical
      .filter(({ name }) => !isMemberSlot(name))
      .map(({ isCopy, reach: _reach, ...slot }) => ({
        ...slot,
        isKept: slot.isKept && !slot.isLost && (primary === null || isCopy),
      })),
    ...(problem === null ? {} : { problem }),
  };
}

/** What a member of a linked site that follows reports. Only copies have a `reach`. */
export function describeFollowerSlots({
  version,
  logical,
  queryMs,
  replayMs,
}: SeenLogicalSlots): LogicalStatus {
  const isOld = (ms?: number | null) => (ms ?? 0) > FEEDBACK_MS_MAX;
  const overdue = isOld(queryMs) ? "query" : isOld(replayMs) ? "replay" : null;
  const problem = whyNoCopies(version);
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

/** What a primary reports of slots that were made although `wal_level` is not logical. Null: there are none. */
export function describeUncopiedSlots(seen: SeenLogicalSlots): LogicalStatus | null {
  const problem =
    "standbys synchronize logical slots only with wal_level = logical ('guacamole config set wal_level=logical --restart')";
  const status = describeLogicalSlots({ others: [], seen, primary: null }, problem);
  return status.slots.length === 0 ? null : status;
}
