/**
 * Collects the replication slots of all hosts for the plan of an adoption, and finds out which of them are
 * permanent in Patroni.
 */
import type { Member } from "../member.ts";
import { standbyHosts, type Takeover, type TakeoverHost } from "./host.ts";
import type { FoundSlot } from "./slot-facts.ts";

/** A replication slot, with the member on whose host it is. */
export interface PlacedSlot extends FoundSlot {
  readonly member: Member;
  readonly isOnPrimary: boolean;
}

/** Returns the primary's host, followed by the hosts of its standbys. */
export function hostsWithData(takeover: Takeover): readonly TakeoverHost[] {
  return [takeover.primary, ...standbyHosts(takeover)];
}

/**
 * Groups the physical or the logical slots of all hosts by name. In each group the primary's slot, if there
 * is one, comes first.
 */
export function slotsByName(
  takeover: Takeover,
  kind: "physical" | "logical",
): ReadonlyMap<string, readonly PlacedSlot[]> {
  const all = hostsWithData(takeover).flatMap((host) =>
    (host.facts.slots?.all ?? [])
      .filter(({ database }) => (database === null) === (kind === "physical"))
      .map((slot) => ({ ...slot, member: host.member, isOnPrimary: host === takeover.primary })),
  );
  return Map.groupBy(all, ({ name }) => name);
}

/** Returns the members' names as a list such as `m2, m3`. */
export function namesOfHosts(places: readonly { readonly member: Member }[]): string {
  return places.map(({ member }) => member.name).join(", ");
}

/** Checks whether this is one of Patroni's permanent slots, which Patroni maintains on all of its members. */
export function isPermanent(takeover: Takeover, name: string): boolean {
  return hostsWithData(takeover).some(({ facts }) => facts.patroni?.slots.some((slot) => slot.name === name));
}
