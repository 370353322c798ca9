/**
 * The part of an adoption's plan that covers the physical replication slots. No slot is dropped or declared
 * on a guess: if it is not certain who uses a slot, the plan leaves the decision to the operator.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { isMemberSlot } from "../replication/logical-slots.ts";
import { declaredSlots, SLOTS_MAX } from "../replication/replication-slots.ts";
import { dropSlotsSql, slotAddCommand } from "../replication/slot-advice.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { Takeover, TakeoverHost } from "./host.ts";
import { type PlanPart, sumOf } from "./part.ts";
import { hostsWithData, isPermanent, namesOfHosts, type PlacedSlot, slotsByName } from "./slot-places.ts";

/**
 * The feature level from which an adoption can have the members drop former slots. Members of earlier
 * releases would drop such a slot immediately, before its standby streams from the cluster.
 */
export const FORMER_SLOTS_LEVEL = 6;

/** Plans the physical slots. Slots with the same name are treated alike, on whichever hosts they are. */
export function planSlots(takeover: Takeover): PlanPart {
  const declared = new Set(declaredSlots(takeover.state.spec));
  const parts: PlanPart[] = [];
  for (const [name, places] of slotsByName(takeover, "physical")) {
    const owners = ownersOf(takeover, name);
    const isDeclarable = declared.has(name) || declared.size < SLOTS_MAX;
    if (owners.length > 0 && !declared.has(name)) parts.push(ofMembers(takeover, name, places, owners));
    else if (isMemberSlot(name)) parts.push(withOurName(name, places));
    else if (declared.has(name) || (isDeclarable && isToDeclare(takeover, name, places))) {
      declared.add(name);
      parts.push(declaring(name, places));
    } else parts.push(asking(name, places));
  }
  return sumOf(parts);
}

/** Returns the hosts whose servers are configured to stream through a slot of this name. */
export function ownersOf(takeover: Takeover, name: string): readonly TakeoverHost[] {
  return hostsWithData(takeover).filter((host) => {
    // The primary's `primary_slot_name` is ignored. It may be left from the server's time as a standby, and
    // another client may use the slot by now.
    const own = host === takeover.primary ? null : host.facts.slots?.settings.primary_slot_name;
    return own === name || host.facts.patroni?.memberSlot === name;
  });
}

/**
 * Plans the slots through which the members' existing servers stream. They are dropped automatically if no
 * other client uses them and the feature level allows it.
 */
function ofMembers(
  { state }: Takeover,
  name: string,
  places: readonly PlacedSlot[],
  owners: readonly TakeoverHost[],
): PlanPart {
  const whose = namesOfHosts(owners);
  if (state.featureLevel < FORMER_SLOTS_LEVEL || !isUsedOnlyBy(owners, places))
    return {
      toDo: [
        `The replication slot ${name} seems to belong to ${whose}, which no longer needs it once it streams from the cluster. It keeps WAL until the disk is full. If nothing else uses it then, run on ${namesOfHosts(places)}: ${dropSlotsSql([name])}`,
      ],
    };
  return {
    changes: places.map(({ member }) => ({
      member: member.name,
      subject: `slot ${name}`,
      before: `keeps WAL for ${whose}`,
      after: `dropped once ${whose} runs in the cluster`,
      why: "nothing would use it, and its WAL would fill the disk. A standby that was down for a long time then needs the archive or a clone, unless 'guacamole topology set --member-slots yes' keeps its WAL",
    })),
    formerSlots: [{ name, memberIds: owners.map(({ member }) => member.id) }],
  };
}

/**
 * Checks whether only the owners use the slots of this name. Each active connection must match a different
 * owner whose WAL receiver streams through a slot of this name.
 */
function isUsedOnlyBy(owners: readonly TakeoverHost[], places: readonly PlacedSlot[]): boolean {
  const left = new Set(owners.map(({ facts }) => facts));
  return places.every(({ name, user }) => {
    if (user === null) return true;
    const { address } = user;
    const owner = [...left].find(
      ({ slots, replication }) =>
        slots?.receiver?.slot === name &&
        (address === null || replication?.addresses.includes(address) === true),
    );
    return owner !== undefined && left.delete(owner);
  });
}

/**
 * Reports a slot whose name has the prefix of guacamole's member slots as an obstacle, because members drop
 * idle slots with that prefix.
 */
function withOurName(name: string, places: readonly PlacedSlot[]): PlanPart {
  return {
    obstacles: [
      `The replication slot ${name} has a name that guacamole needs for itself. Give its user another slot, and run on ${namesOfHosts(places)}: ${dropSlotsSql([name])}`,
    ],
  };
}

/**
 * Checks whether a slot should be declared in the spec. Standbys advance their copy of a declared slot to the
 * position of the primary's. So the slot must be valid on the primary, and no client may use it on a standby.
 */
function isToDeclare(takeover: Takeover, name: string, [first, ...others]: readonly PlacedSlot[]): boolean {
  if (first?.isOnPrimary !== true || first.isLost || others.some(({ user }) => user !== null)) return false;
  // If a standby's server could not be read, the slot may belong to that standby, which is about to be
  // adopted.
  const isUnknown = hostsWithData(takeover).some(
    ({ data, facts }) => data?.serves === "standby" && facts.slots === null,
  );
  return isPermanent(takeover, name) || (first.user !== null && others.length === 0 && !isUnknown);
}

function declaring(name: string, places: readonly PlacedSlot[]): PlanPart {
  const user = places[0]?.user ?? null;
  const withSlot = (spec: ClusterSpec): ClusterSpec => ({
    ...spec,
    replication: { ...spec.replication, slots: [...new Set([...declaredSlots(spec), name])].sort() },
  });
  return {
    changes: [
      {
        member: null,
        subject: `slot ${name}`,
        before: `on ${namesOfHosts(places)}`,
        after: "managed by guacamole, on every member",
        why: `so ${user?.name || "its user"} can continue after a failover, once it has caught up: 'guacamole slot list' shows where`,
      },
    ],
    warnings:
      user === null
        ? [
            `Nothing uses the replication slot ${name} now, and it keeps WAL on every member. If nothing will, run this after the takeover: 'guacamole slot remove ${name}'`,
          ]
        : [],
    spec: withSlot,
  };
}

/** Leaves a slot as it is, and tells the operator what can be done with it. */
function asking(name: string, places: readonly PlacedSlot[]): PlanPart {
  const used = places.filter(({ user }) => user !== null);
  const idle = places.filter(({ user }) => user === null);
  const kept = renderBytes(Math.max(0, ...idle.map(({ keptBytes }) => keptBytes)));
  const [first] = places;
  const declare =
    first?.isOnPrimary === true && !first.isLost && places.slice(1).every(({ user }) => user === null);
  const ifNeeded = declare
    ? ` If a backup tool or the like needs it, run this after the takeover: '${slotAddCommand({ name })}'.`
    : "";
  return {
    toDo: [
      ...used.map(
        ({ member, user }) =>
          `The replication slot ${name}, which ${user?.name || "somebody"} uses, stays only on ${member.name}, even after a failover.${ifNeeded}`,
      ),
      ...(idle.length === 0
        ? []
        : [
            `Nothing uses the replication slot ${name} on ${namesOfHosts(idle)} now. It stays there, and keeps WAL (${kept} so far).${ifNeeded} If nothing needs it, run there: ${dropSlotsSql([name])}`,
          ]),
    ],
  };
}
