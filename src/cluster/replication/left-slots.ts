/**
 * Records leftover slots: replication slots that stayed on a publisher because it did not answer when their
 * subscription was dropped. Each leftover slot causes a warning until the slot is gone or an operator
 * confirms it.
 */
import { type Applied, accept, type ChangeOf } from "../applied.ts";
import type { Command } from "../command.ts";
import { parseConninfoPairs } from "../conninfo-value.ts";
import type { ClusterState } from "../state.ts";
import type { LeftSlot, PublisherAccess } from "./subscriptions.ts";

const KEPT_MAX = 50;

/** Returns the recorded leftover slots, the oldest first. */
export function leftSlots({ unconfirmed = [] }: ClusterState): readonly LeftSlot[] {
  return unconfirmed.flatMap(({ leftSlot }) => leftSlot ?? []);
}

/**
 * Returns a label of the form "slot on hosts". It identifies one slot on one publisher, and is also shown to
 * users.
 */
export function placeOfSlot({ slot, source }: Pick<LeftSlot, "slot" | "source">): string {
  return `${slot} on ${source.hosts?.join(",") ?? "the primary"}`;
}

/**
 * Records a leftover slot, replacing any earlier entry for it, or removes the entry if `isGone` is set. If
 * the list is full, its oldest leftover slot is discarded.
 */
export function noteLeftSlot(
  state: ClusterState,
  { atMs, by }: Command,
  { leftSlot, isGone }: ChangeOf<"note-left-slot">,
): Applied {
  const { unconfirmed: before = [], ...rest } = state;
  const isOther = (each: LeftSlot | undefined) =>
    each === undefined || placeOfSlot(each) !== placeOfSlot(leftSlot);
  const oldest = isGone ? undefined : leftSlots(state).filter(isOther).at(-KEPT_MAX);
  const unconfirmed = [
    ...before.filter((each) => isOther(each.leftSlot) && (oldest === undefined || each.leftSlot !== oldest)),
    ...(isGone ? [] : [{ subject: "left-slots", atMs, by, leftSlot } as const]),
  ];
  return accept(unconfirmed.length === 0 ? rest : { ...rest, unconfirmed });
}

/**
 * Parses a subscription's connection string, as the inverse of `sourceText`. When a subscription is dropped
 * its declaration is already gone, so only PostgreSQL still knows how to reach the publisher.
 */
export function accessIn(conninfo: string): PublisherAccess {
  const fields = parseConninfoPairs(conninfo) ?? new Map<string, string>();
  const [host = "/", port = "", database = "", user, password, mode, caFile = "system"] = [
    ...["host", "port", "dbname", "user", "password", "sslmode", "sslrootcert"],
  ].map((key) => fields.get(key));
  if (host.startsWith("/")) return { source: { database } };
  const ports = port.split(",");
  const hosts = host
    .split(",")
    .map((name, at) => `${name.includes(":") ? `[${name}]` : name}:${(ports[at] ?? ports[0]) || 5432}`);
  const tls = mode === "disable" || mode === "verify-full" ? mode : "require";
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
