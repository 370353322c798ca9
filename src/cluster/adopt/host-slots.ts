/**
 * Collects the replication slots of all hosts for the plan of an adoption, and finds out which of them are
 * permanent in Patroni.
 */
import type { Member } from "../member.ts";
import { type AdoptionHost, type AdoptionInput, standbyHosts } from "./host.ts";
import type { FoundSlot } from "./slot-facts.ts";

/** A replication slot, with the member on whose host it is. */
export interface SlotOnHost extends FoundSlot {
  readonly member: Member;
  readonly isOnPrimary: boolean;
}

/** Returns the primary's host, followed by the hosts of its standbys. */
export function hostsWithData(adoption: AdoptionInput): readonly AdoptionHost[] {
  return [adoption.primary, ...standbyHosts(adoption)];
}

/**
 * Groups the physical or the logical slots of all hosts by name. In each group the primary's slot, if there
 * is one, comes first.
 */
export function slotsByName(
  adoption: AdoptionInput,
  kind: "physical" | "logical",
): ReadonlyMap<string, readonly SlotOnHost[]> {
  const all = hostsWithData(adoption).flatMap((host) =>
    (host.facts.slots?.all ?? [])
      .filter(({ database }) => (database === null) === (kind === "physical"))
      .map((slot) => ({ ...slot, member: host.member, isOnPrimary: host === adoption.primary })),
  );
  return Map.groupBy(all, ({ name }) => name);
}

/** Returns the members' names as a list such as `m2, m3`. */
export function namesOfHosts(items: readonly { readonly member: Member }[]): string {
  return items.map(({ member }) => member.name).join(", ");
}

/** Checks whether this is one of Patroni's permanent slots, which Patroni maintains on all of its members. */
export function isPermanentPatroniSlot(adoption: AdoptionInput, name: string): boolean {
  return hostsWithData(adoption).some(({ facts }) => facts.patroni?.slots.some((slot) => slot.name === name));
}
