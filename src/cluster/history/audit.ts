/**
 * Creates the audit trail's entries by comparing the cluster state before and after each command. So no kind
 * of change can be forgotten, and each change is recorded once.
 *
 * Members compare hashes of the entries, so what this file writes may change only with a new feature level.
 */

import { isRecord, own } from "../../base/records.ts";
import type { Applied } from "../applied.ts";
import type { AuditedValue, Command } from "../command.ts";
import {
  type Hides,
  hiddenIn,
  isOwnSecret,
  isSecretParameter,
  MASK,
  masked,
  maskedText,
  maskedTextBefore8,
  type Place,
  placeIn,
  placeInList,
  STATE_PLACE,
} from "../spec/secrets.ts";
import type { ClusterState } from "../state.ts";

const VALUES_MAX = 20;
const TEXT_MAX = 300;
const MASKED = JSON.stringify(MASK);
/** The masking rule for a list of names, which contains no secrets. */
const NAMES: Place = { kind: "fields", fields: {} };
/**
 * The fields of the cluster state that are not audited. They change only as a consequence of other changes,
 * and events and operations report them.
 */
const CONSEQUENCES: ReadonlySet<string> = new Set([
  "operations",
  "specHistory",
  "failovers",
  "failoverCount",
  "switchoverCount",
  "windows",
  "retentionShortenedAtMs",
  "signedOut",
]);
/** Adds the audit entry for a change that came through the API. A refused change gets no entry. */
export function audited(before: ClusterState | null, command: Command, applied: Applied): Applied {
  const { asked, by, atMs, change } = command;
  if (asked === undefined || !applied.outcome.ok || applied.state === null) return applied;
  // When a cluster is formed, every value would be listed as new, so the entry lists no values.
  const values = before === null ? [] : compare(before, applied.state, maskingIn(applied.state));
  const byName = before?.tokens.find(({ id }) => id === by)?.name ?? asked.callerName ?? null;
  const entry = {
    name: `audit.${change.kind}`,
    atMs,
    fields: { by },
    audit: {
      kind: change.kind,
      byName,
      address: asked.address,
      request: asked.request,
      ...(asked.reason === undefined ? {} : { reason: asked.reason }),
      ...(asked.member === undefined ? {} : { member: asked.member }),
      values: values.slice(0, VALUES_MAX),
      untold: Math.max(0, values.length - VALUES_MAX),
    },
  };
  return { ...applied, events: [...applied.events, entry] };
}

/**
 * Returns the masking rules of the cluster's feature level. Secrets must be masked before they are stored,
 * because the audit trail is unencrypted on disk and is sent to syslog. Each lower level recognizes fewer
 * secrets, as its release did.
 */
function maskingIn(state: ClusterState): Masking {
  const { featureLevel } = state;
  const hides = featureLevel >= 6 ? hiddenIn(state) : featureLevel < 5 ? isSecretParameter : isOwnSecret;
  return { hides, inText: featureLevel >= 8 ? maskedText : maskedTextBefore8 };
}

type Masking = { readonly hides: Hides; readonly inText: typeof maskedText };

function compare(before: ClusterState, after: ClusterState, masking: Masking): readonly AuditedValue[] {
  const [a, b] = [asRecord(before), asRecord(after)];
  return keysOf(a, b).flatMap((key) =>
    CONSEQUENCES.has(key)
      ? []
      : difference(
          { path: key, place: placeIn(STATE_PLACE, key, masking.hides), masking },
          own(a, key),
          own(b, key),
        ),
  );
}

/** The path of a compared value, with the rules for masking the secrets that it may contain. */
interface At {
  readonly path: string;
  readonly place: Place;
  readonly masking: Masking;
}

function difference({ path, place, masking }: At, before: unknown, after: unknown): readonly AuditedValue[] {
  if (before === after) return [];
  // Two objects are compared field by field, so that thousands of unchanged fields need not be serialized.
  const isCompared = isRecord(before) && isRecord(after) && place.kind !== "secret";
  if (!isCompared && JSON.stringify(before) === JSON.stringify(after)) return [];
  if (place.kind === "secret") return [{ path, before: maskOf(before), after: maskOf(after) }];
  const lists = listsOf(before, after);
  const parts = lists === null ? partsOf(before, after) : namedParts(...lists);
  if (parts === null && lists !== null)
    return listDifference({ path, place: placeInList(place), masking }, ...lists);
  if (parts === null)
    return [{ path, before: textOf(before, place, masking), after: textOf(after, place, masking) }];
  const [a, b] = parts;
  const told = keysOf(a, b).flatMap((key) => {
    const within = lists === null ? placeIn(place, key, masking.hides) : placeInList(place);
    return difference({ path: `${path}.${key}`, place: within, masking }, own(a, key), own(b, key));
  });
  if (told.length > 0 || lists === null) return told;
  // The two lists have the same items, and only the order of the items has changed.
  return [
    { path, before: textOf(Object.keys(a), NAMES, masking), after: textOf(Object.keys(b), NAMES, masking) },
  ];
}

type Parts = Readonly<Record<string, unknown>>;

function partsOf(before: unknown, after: unknown): readonly [Parts, Parts] | null {
  return isRecord(before) && isRecord(after) ? [before, after] : null;
}

type List = readonly unknown[];

/**
 * Returns both values as lists, or null if they are not lists. A missing list is treated as an empty list.
 */
function listsOf(before: unknown, after: unknown): readonly [List, List] | null {
  if (!Array.isArray(before) && !Array.isArray(after)) return null;
  const [a, b] = [before ?? [], after ?? []];
  return Array.isArray(a) && Array.isArray(b) ? [a, b] : null;
}

/** Compares two ordered lists, and returns the items between their common prefix and their common suffix. */
function listDifference({ path, place, masking }: At, before: List, after: List): readonly AuditedValue[] {
  const [a, b] = [before, after].map((list) => list.map((each) => JSON.stringify(each)));
  if (a === undefined || b === undefined) return [];
  let start = 0;
  while (start < Math.min(a.length, b.length) && a[start] === b[start]) start += 1;
  let kept = 0;
  while (kept < Math.min(a.length, b.length) - start && a.at(-1 - kept) === b.at(-1 - kept)) kept += 1;
  const count = Math.max(a.length, b.length) - kept - start;
  return Array.from({ length: count }, (_, at) => ({
    path: `${path}[${start + at}]`,
    before: start + at < a.length - kept ? textOf(before[start + at], place, masking) : null,
    after: start + at < b.length - kept ? textOf(after[start + at], place, masking) : null,
  }));
}

/**
 * Converts both lists to objects that are keyed by the items' names, or else by their ids. Returns null if
 * neither field identifies every item.
 */
function namedParts(before: List, after: List): readonly [Parts, Parts] | null {
  for (const key of ["name", "id"]) {
    const named = [namedBy(key, before), namedBy(key, after)] as const;
    if (named[0] !== null && named[1] !== null) return [named[0], named[1]];
  }
  return null;
}

/**
 * Converts a list to an object that is keyed by each item's field `key`. Returns null if an item lacks that
 * field, or if two items have the same value in it.
 */
function namedBy(key: string, list: readonly unknown[]): Parts | null {
  const entries = list.flatMap((each) => {
    const name = isRecord(each) ? each[key] : undefined;
    return typeof name === "string" ? [[name, each] as const] : [];
  });
  const isWhole =
    entries.length === list.length && new Set(entries.map(([name]) => name)).size === list.length;
  return isWhole ? Object.fromEntries(entries) : null;
}

function maskOf(value: unknown): string | null {
  return value === undefined || value === null ? null : MASKED;
}

function textOf(value: unknown, place: Place, masking: Masking): string | null {
  if (value === undefined) return null;
  const text = JSON.stringify(masked(value, place, masking.hides, masking.inText));
  return text.length <= TEXT_MAX ? text : `${text.slice(0, TEXT_MAX)}…`;
}

function keysOf(a: Parts, b: Parts): readonly string[] {
  return [...new Set([...Object.keys(a), ...Object.keys(b)])].sort();
}

function asRecord(state: ClusterState): Parts {
  return state as unknown as Parts;
}
