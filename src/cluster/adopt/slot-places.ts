/** The replication slots of all hosts, and what Patroni says of them. */
import type { Member } from "../member.ts";
import { standbyHosts, type Takeover, type TakeoverHost } from "./host.ts";
import type { FoundSlot } from "./slot-facts.ts";

/** A slot on one host. */
export interface PlacedSlot extends FoundSlot {
  readonly member: Member;
  readonly isOnPrimary: boolean;
}

/** The primary's host, and those of its standbys. */
export function hostsWithData(takeover: Takeover): readonly TakeoverHost[] {
  return [takeover.primary, ...standbyHosts(takeover)];
}

/** The slots of one kind by their names, the primary's first. */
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

/** `m2, m3` */
export function namesOfHosts(places: readonly { readonly member: Member }[]): string {
  return places.map(({ member }) => member.name).join(", ");
}

/** Whether Patroni keeps this slot on all of its members. */
export function isPermanent(takeover: Takeover, name: string): boolean {
  return hostsWithData(takeover).some(({ facts }) => facts.patroni?.slots.some((slot) => slot.name === name));
}
