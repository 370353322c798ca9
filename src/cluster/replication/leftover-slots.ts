/**
 * Records leftover slots: replication slots that stayed on a publisher because it did not answer when their
 * subscription was dropped. Each leftover slot causes a warning until the slot is gone or an operator
 * confirms it.
 */
import { type ApplyResult, accept, type ChangeOf } from "../applied.ts";
import type { Command } from "../command.ts";
import { parseConninfoPairs } from "../conninfo-value.ts";
import type { ClusterState } from "../state.ts";
import type { LeftoverSlot, PublisherAccess } from "./subscriptions.ts";

const LEFTOVER_SLOTS_MAX = 50;

/** Returns the recorded leftover slots, the oldest first. */
export function leftoverSlotsOf({ unconfirmed = [] }: ClusterState): readonly LeftoverSlot[] {
  return unconfirmed.flatMap(({ leftSlot }) => leftSlot ?? []);
}

/**
 * Returns a label of the form "slot on hosts". It identifies one slot on one publisher, and is also shown to
 * users.
 */
export function slotLabelOf({ slot, source }: Pick<LeftoverSlot, "slot" | "source">): string {
  return `${slot} on ${source.hosts?.join(",") ?? "the primary"}`;
}

/**
 * Records a leftover slot, replacing any earlier entry for it, or removes the entry if `isGone` is set. If
 * the list is full, its oldest leftover slot is discarded.
 */
export function recordLeftoverSlot(
  state: ClusterState,
  { atMs, by }: Command,
  { leftSlot, isGone }: ChangeOf<"note-left-slot">,
): ApplyResult {
  const { unconfirmed: earlierEntries = [], ...rest } = state;
  const isOtherSlot = (each: LeftoverSlot | undefined) =>
    each === undefined || slotLabelOf(each) !== slotLabelOf(leftSlot);
  const slotToDiscard = isGone
    ? undefined
    : leftoverSlotsOf(state).filter(isOtherSlot).at(-LEFTOVER_SLOTS_MAX);
  const unconfirmed = [
    ...earlierEntries.filter(
      (each) =>
        isOtherSlot(each.leftSlot) && (slotToDiscard === undefined || each.leftSlot !== slotToDiscard),
    ),
    ...(isGone ? [] : [{ subject: "left-slots", atMs, by, leftSlot } as const]),
  ];
  return accept(unconfirmed.length === 0 ? rest : { ...rest, unconfirmed });
}

/**
 * Parses a subscription's connection string, as the inverse of `sourceText`. When a subscription is dropped
 * its declaration is already gone, so only PostgreSQL still knows how to reach the publisher.
 */
export function parsePublisherAccess(conninfo: string): PublisherAccess {
  const fields = parseConninfoPairs(conninfo) ?? new Map<string, string>();
  const [host = "/", port = "", database = "", user, password, sslMode, caFile = "system"] = [
    ...["host", "port", "dbname", "user", "password", "sslmode", "sslrootcert"],
  ].map((key) => fields.get(key));
  if (host.startsWith("/")) return { source: { database } };
  const ports = port.split(",");
  const hosts = host
    .split(",")
    .map((name, index) => `${name.includes(":") ? `[${name}]` : name}:${(ports[index] ?? ports[0]) || 5432}`);
  const tls = sslMode === "disable" || sslMode === "verify-full" ? sslMode : "require";
  return {
    source: {
      hosts,
      database,
      tls,
      ...(user === undefined ? {} : { user }),
      ...(caFile === "system" ? {} : { caFile }),
    },
    ...(password === undefined ? {} : { password }),
  };
}
