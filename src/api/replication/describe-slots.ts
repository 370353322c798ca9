/**
 * Describes the declared replication slots and the slots that retain WAL for members, with their state on
 * each member.
 */
import { formatLsn } from "../../base/lsn.ts";
import type { Member } from "../../cluster/member.ts";
import {
  declaredSlots,
  isNeededForAdoption,
  type SlotStatus,
} from "../../cluster/replication/replication-slots.ts";
import {
  membersWithRetentionSlots,
  neededWalStartOf,
  retentionSlotOf,
} from "../../cluster/replication/retention-slots.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { SlotsDocument } from "./slot-documents.ts";

export function describeSlots(snapshot: ClusterSnapshot): SlotsDocument {
  const { members, spec, reign, droppedSlots = [] } = snapshot.state;
  const dataMembers = members.filter(({ kind }) => kind === "data");
  const names = [
    ...declaredSlots(spec).map((name) => ({ name, isDeclared: true })),
    ...droppedSlots
      .filter((slot) => !isNeededForAdoption(snapshot.state, slot))
      .map(({ name }) => ({ name, isDeclared: false })),
  ];
  const externalSlots = names.map(({ name, isDeclared }) => {
    const neededLsn = reign === null ? null : (slotOn(snapshot, reign.primaryId, name)?.restartLsn ?? null);
    return {
      name,
      owner: null,
      isDeclared,
      members: dataMembers.map((member) => describeSlotOnMember(snapshot, member, name, neededLsn)),
    };
  });
  return [...externalSlots, ...describeRetentionSlots(snapshot)];
}

/**
 * Describes the slots that retain WAL for members. Such a slot is never advanced past its member's position,
 * but one that was created while the member was down may start at too late an LSN.
 */
function describeRetentionSlots(snapshot: ClusterSnapshot): SlotsDocument {
  const members = membersWithRetentionSlots(snapshot.state);
  return members.map((owner) => {
    const name = retentionSlotOf(owner.id);
    const neededLsn = neededWalStartOf(snapshot.state, statusOf(snapshot, owner.id) ?? undefined);
    const otherMembers = members.filter((member) => member !== owner);
    return {
      name,
      owner: owner.name,
      isDeclared: true,
      members: otherMembers.map((member) => describeSlotOnMember(snapshot, member, name, neededLsn)),
    };
  });
}

/**
 * Describes one slot on one member.
 * @param neededLsn the LSN from which the slot's user needs WAL. Null if that is unknown.
 */
function describeSlotOnMember(
  snapshot: ClusterSnapshot,
  { id, name }: Member,
  slot: string,
  neededLsn: number | null,
): SlotsDocument[number]["members"][number] {
  const slotStatus = slotOn(snapshot, id, slot);
  const restartLsn = slotStatus?.restartLsn ?? null;
  return {
    member: name,
    position: restartLsn === null ? null : formatLsn(restartLsn),
    keptBytes: slotStatus?.keptBytes ?? null,
    isActive: slotStatus?.isActive ?? false,
    isReady: restartLsn !== null && neededLsn !== null && restartLsn <= neededLsn,
    problem: slotStatus?.problem ?? null,
  };
}

function slotOn(snapshot: ClusterSnapshot, id: Member["id"], name: string): SlotStatus | undefined {
  if (isUnreachable(snapshot, id)) return undefined;
  return statusOf(snapshot, id)?.slots?.slots.find((slot) => slot.name === name);
}
