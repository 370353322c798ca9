/**
 * Creates the audit trail's entries by comparing the cluster state before and after each command. So no kind
 * of change can be forgotten, and each change is recorded once.
 *
 * Members compare hashes of the entries, so what this file writes may change only with a new feature level.
 */

import { isRecord, ownProperty } from "../../base/records.ts";
import type { ApplyResult } from "../applied.ts";
import type { AuditedValue, Command } from "../command.ts";
import {
  defaultHidingRule,
  type HidingRule,
  hasSecretName,
  isSecretParameter,
  layoutOfKey,
  layoutOfListItems,
  MASK,
  masked,
  maskedText,
  maskedTextBeforeLevel8,
  type SecretLayout,
  STATE_LAYOUT,
} from "../spec/secrets.ts";
import type { ClusterState } from "../state.ts";

const VALUES_PER_ENTRY_MAX = 20;
const VALUE_LENGTH_MAX = 300;
const MASK_JSON = JSON.stringify(MASK);
/** The masking rule for a list of names, which contains no secrets. */
const NAME_LIST_MASKING: SecretLayout = { kind: "fields", fields: {} };
/**
 * The fields of the cluster state that are not audited. They change only as a consequence of other changes,
 * and events and operations report them.
 */
const UNAUDITED_FIELDS: ReadonlySet<string> = new Set([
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
export function withAuditEntry(
  before: ClusterState | null,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { asked, by, atMs, change } = command;
  if (asked === undefined || !applied.outcome.ok || applied.state === null) return applied;
  // When a cluster is formed, every value would be listed as new, so the entry lists no values.
  const values = before === null ? [] : diffStates(before, applied.state, maskingOf(applied.state));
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
      values: values.slice(0, VALUES_PER_ENTRY_MAX),
      untold: Math.max(0, values.length - VALUES_PER_ENTRY_MAX),
    },
  };
  return { ...applied, events: [...applied.events, entry] };
}

/**
 * Returns the masking rules of the cluster's feature level. Secrets must be masked before they are stored,
 * because the audit trail is unencrypted on disk and is sent to syslog. Each lower level recognizes fewer
 * secrets, as its release did.
 */
function maskingOf(state: ClusterState): Masking {
  const { featureLevel } = state;
  const hides =
    featureLevel >= 6 ? defaultHidingRule(state) : featureLevel < 5 ? isSecretParameter : hasSecretName;
  return { hides, inText: featureLevel >= 8 ? maskedText : maskedTextBeforeLevel8 };
}

type Masking = { readonly hides: HidingRule; readonly inText: typeof maskedText };

function diffStates(before: ClusterState, after: ClusterState, masking: Masking): readonly AuditedValue[] {
  const [a, b] = [asRecord(before), asRecord(after)];
  return keysOf(a, b).flatMap((key) =>
    UNAUDITED_FIELDS.has(key)
      ? []
      : diffValues(
          { path: key, place: layoutOfKey(STATE_LAYOUT, key, masking.hides), masking },
          ownProperty(a, key),
          ownProperty(b, key),
        ),
  );
}

/** The path of a compared value, with the rules for masking the secrets that it may contain. */
interface ValueContext {
  readonly path: string;
  readonly place: SecretLayout;
  readonly masking: Masking;
}

function diffValues(
  { path, place, masking }: ValueContext,
  before: unknown,
  after: unknown,
): readonly AuditedValue[] {
  if (before === after) return [];
  // Two objects are compared field by field, so that thousands of unchanged fields need not be serialized.
  const isComparedByField = isRecord(before) && isRecord(after) && place.kind !== "secret";
  if (!isComparedByField && JSON.stringify(before) === JSON.stringify(after)) return [];
  if (place.kind === "secret") return [{ path, before: maskOf(before), after: maskOf(after) }];
  const lists = listPairOf(before, after);
  const parts = lists === null ? objectPairOf(before, after) : keyedListsOf(...lists);
  if (parts === null && lists !== null)
    return diffLists({ path, place: layoutOfListItems(place), masking }, ...lists);
  if (parts === null)
    return [
      {
        path,
        before: formatMaskedValue(before, place, masking),
        after: formatMaskedValue(after, place, masking),
      },
    ];
  const [a, b] = parts;
  const differences = keysOf(a, b).flatMap((key) => {
    const partRule = lists === null ? layoutOfKey(place, key, masking.hides) : layoutOfListItems(place);
    return diffValues(
      { path: `${path}.${key}`, place: partRule, masking },
      ownProperty(a, key),
      ownProperty(b, key),
    );
  });
  if (differences.length > 0 || lists === null) return differences;
  // The two lists have the same items, and only the order of the items has changed.
  return [
    {
      path,
      before: formatMaskedValue(Object.keys(a), NAME_LIST_MASKING, masking),
      after: formatMaskedValue(Object.keys(b), NAME_LIST_MASKING, masking),
    },
  ];
}

type JsonObject = Readonly<Record<string, unknown>>;

function objectPairOf(before: unknown, after: unknown): readonly [JsonObject, JsonObject] | null {
  return isRecord(before) && isRecord(after) ? [before, after] : null;
}

type List = readonly unknown[];

/**
 * Returns both values as lists, or null if they are not lists. A missing list is treated as an empty list.
 */
function listPairOf(before: unknown, after: unknown): readonly [List, List] | null {
  if (!Array.isArray(before) && !Array.isArray(after)) return null;
  const [a, b] = [before ?? [], after ?? []];
  return Array.isArray(a) && Array.isArray(b) ? [a, b] : null;
}

/** Compares two ordered lists, and returns the items between their common prefix and their common suffix. */
function diffLists(
  { path, place, masking }: ValueContext,
  before: List,
  after: List,
): readonly AuditedValue[] {
  const [a, b] = [before, after].map((list) => list.map((each) => JSON.stringify(each)));
  if (a === undefined || b === undefined) return [];
  let start = 0;
  while (start < Math.min(a.length, b.length) && a[start] === b[start]) start += 1;
  let suffixLength = 0;
  while (
    suffixLength < Math.min(a.length, b.length) - start &&
    a.at(-1 - suffixLength) === b.at(-1 - suffixLength)
  )
    suffixLength += 1;
  const count = Math.max(a.length, b.length) - suffixLength - start;
  return Array.from({ length: count }, (_, at) => ({
    path: `${path}[${start + at}]`,
    before:
      start + at < a.length - suffixLength ? formatMaskedValue(before[start + at], place, masking) : null,
    after: start + at < b.length - suffixLength ? formatMaskedValue(after[start + at], place, masking) : null,
  }));
}

/**
 * Converts both lists to objects that are keyed by the items' names, or else by their ids. Returns null if
 * neither field identifies every item.
 */
function keyedListsOf(before: List, after: List): readonly [JsonObject, JsonObject] | null {
  for (const key of ["name", "id"]) {
    const keyedLists = [keyedBy(key, before), keyedBy(key, after)] as const;
    if (keyedLists[0] !== null && keyedLists[1] !== null) return [keyedLists[0], keyedLists[1]];
  }
  return null;
}

/**
 * Converts a list to an object that is keyed by each item's field `key`. Returns null if an item lacks that
 * field, or if two items have the same value in it.
 */
function keyedBy(key: string, list: readonly unknown[]): JsonObject | null {
  const entries = list.flatMap((each) => {
    const name = isRecord(each) ? each[key] : undefined;
    return typeof name === "string" ? [[name, each] as const] : [];
  });
  const hasUniqueKeys =
    entries.length === list.length && new Set(entries.map(([name]) => name)).size === list.length;
  return hasUniqueKeys ? Object.fromEntries(entries) : null;
}

function maskOf(value: unknown): string | null {
  return value === undefined || value === null ? null : MASK_JSON;
}

function formatMaskedValue(value: unknown, place: SecretLayout, masking: Masking): string | null {
  if (value === undefined) return null;
  const text = JSON.stringify(masked(value, place, masking.hides, masking.inText));
  return text.length <= VALUE_LENGTH_MAX ? text : `${text.slice(0, VALUE_LENGTH_MAX)}…`;
}

function keysOf(a: JsonObject, b: JsonObject): readonly string[] {
  return [...new Set([...Object.keys(a), ...Object.keys(b)])].sort();
}

function asRecord(state: ClusterState): JsonObject {
  return state as unknown as JsonObject;
}
