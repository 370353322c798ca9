/** What becomes of the replication slots. */
import type { ExistingSlot, ExistingStandby } from "../existing-server.ts";
import { dropSlotsSql, slotAddCommand } from "../slot-advice.ts";
import { addressOf, type Takeover, type TakeoverHost } from "./host.ts";
import type { PlanPart } from "./part.ts";

/** Of the primary. */
export function planSlots({ server: { slots, standbys }, others }: Takeover): PlanPart {
  const physical = slots.filter(({ isLogical }) => !isLogical);
  const ofMembers = physical.filter((slot) => isOfMemberStandby(slot, standbys, others));
  const logical = slots.filter(({ isLogical }) => isLogical);
  const names = (those: readonly ExistingSlot[]) => those.map(({ name }) => name).join(", ");
  const toDo = [
    ...(ofMembers.length === 0
      ? []
      : [
          `The members' standbys need their replication slots no more, and those keep WAL. Afterwards: ${dropSlotsSql(ofMembers.map(({ name }) => name))}`,
        ]),
    ...physical
      .filter((slot) => !ofMembers.includes(slot))
      .map(
        (slot) =>
          `The replication slot ${slot.name} stays behind at a failover, and keeps WAL. If a backup tool or the like needs it, afterwards: '${slotAddCommand(slot)}'. If nothing does: ${dropSlotsSql([slot.name])}`,
      ),
    ...(logical.length === 0
      ? []
      : [
          `Logical replication slots survive a failover only with failover = true, on PostgreSQL 17.10, 18.4 and newer: ${names(logical)}. Afterwards 'guacamole slot list' shows which do`,
        ]),
  ];
  return { toDo };
}

/** Only if that is certain: names of connections may be shared, and a backup tool may stream on a standby's host. */
function isOfMemberStandby(
  { usedBy }: ExistingSlot,
  standbys: readonly ExistingStandby[],
  others: readonly TakeoverHost[],
): boolean {
  const users = standbys.filter(({ name }) => name === usedBy);
  const isOnlyMembers = ({ address }: ExistingStandby) =>
    standbys.filter((each) => each.address === address).length <=
    others.filter((host) => host.data?.serves === "standby" && addressOf(host) === address).length;
  return users.length > 0 && users.every(isOnlyMembers);
}
