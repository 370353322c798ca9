/**
 * Keeps the versions of the spec as a hash chain (`roadmap/0010-spec-history.md`).
 *
 * Each version has its changes, author and reason, and a checksum that covers the version and the checksum of
 * its predecessor. Older specs are not stored. They are rebuilt from the current spec by undoing changes,
 * newest first, and each rebuilt spec is verified against its recorded hash.
 */

import { hashJson } from "../../base/json-hash.ts";
import { isRecord, ownProperty, valueAt } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { ApplyResult } from "../applied.ts";
import type { Command } from "../command.ts";
import { COMMAND_BYTES_MAX } from "../command-codec.ts";
import type { ClusterState } from "../state.ts";
import type { ClusterSpec } from "./spec.ts";
import type { SpecChange, SpecVersion } from "./spec-version.ts";

const VERSIONS_MAX = 200;
/**
 * The maximum size of the changes of all versions together, as JSON. It is twice the largest command, so that
 * the change of one command can be replaced by another and both can be undone. Declared roles and databases
 * are built up by many commands, so a change of them can be larger.
 */
const HISTORY_BYTES_MAX = 2 * COMMAND_BYTES_MAX;

/** Adds a version to the history if the command has changed the spec. */
export function withSpecVersion(
  before: ClusterState | null,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state } = applied;
  if (state === null || state.spec === before?.spec) return applied;
  const history = before?.specHistory ?? [];
  const changes = before === null ? [] : changesBetween(before.spec, state.spec).map(withoutNewValue);
  if (before !== null && changes.length === 0) return applied;
  const canStoreChanges = before !== null && sizeOf(changes) <= HISTORY_BYTES_MAX;
  const { asked, by, atMs } = command;
  const content = {
    generation: state.generation,
    parent: history.at(-1)?.checksum ?? null,
    specHash: hashJson(state.spec),
    by,
    byName: before?.tokens.find(({ id }) => id === by)?.name ?? asked?.callerName ?? null,
    reason: asked?.reason ?? null,
    request: asked?.request ?? null,
    atMs,
    ...(canStoreChanges ? { changes } : { changes: [], isFirst: true as const }),
  };
  const version: SpecVersion = { ...content, checksum: hashJson(content) };
  return { ...applied, state: { ...state, specHistory: withinHistoryLimits([...history, version]) } };
}

/**
 * Returns the newest versions that fit into the limits. Versions before one that cannot be undone (`isFirst`)
 * are dropped, because their specs cannot be rebuilt.
 */
function withinHistoryLimits(versions: readonly SpecVersion[]): readonly SpecVersion[] {
  const retainedVersions: SpecVersion[] = [];
  let bytes = 0;
  for (const version of versions.toReversed()) {
    bytes += sizeOf(version.changes);
    if (retainedVersions.length > 0 && (retainedVersions.length >= VERSIONS_MAX || bytes > HISTORY_BYTES_MAX))
      break;
    retainedVersions.unshift(version);
    if (version.isFirst === true) break;
  }
  return retainedVersions;
}

/**
 * Caches the size of each version's changes. A spec change adds only one version, but needs the sizes of all
 * versions.
 */
const changeSizeCache = new WeakMap<readonly SpecChange[], number>();

function sizeOf(changes: readonly SpecChange[]): number {
  const cached = changeSizeCache.get(changes);
  if (cached !== undefined) return cached;
  const size = JSON.stringify(changes).length;
  changeSizeCache.set(changes, size);
  return size;
}

/**
 * Drops the new value from a change, because it can be read from the spec. For a list, `put` records how many
 * items were inserted.
 */
function withoutNewValue({ after, ...change }: SpecChange): SpecChange {
  return change.at === undefined ? change : { ...change, put: listOf(after).length };
}

/** The reason why the spec of a generation cannot be rebuilt. */
export type SpecVersionError = "unknown-generation" | "chain-broken";

/**
 * Rebuilds the spec as it was at a generation, which must be the current one or within the retained history.
 * Not every generation changed the spec, so the newest version up to that generation applies.
 */
export function specAtGeneration(
  state: ClusterState,
  generation: number,
): Result<ClusterSpec, SpecVersionError> {
  const { specHistory = [] } = state;
  if (generation > state.generation) return err("unknown-generation");
  if (specHistory.length === 0)
    return generation === state.generation ? ok(state.spec) : err("unknown-generation");
  let spec: ClusterSpec = state.spec;
  let newerVersion: SpecVersion | null = null;
  for (const version of specHistory.toReversed()) {
    if (
      version.specHash !== hashJson(spec) ||
      !hasValidChecksum(version) ||
      (newerVersion !== null && newerVersion.parent !== version.checksum)
    )
      return err("chain-broken");
    if (version.generation <= generation) return ok(spec);
    if (version.isFirst === true) break;
    spec = withChangesUndone(spec, version.changes) as ClusterSpec;
    newerVersion = version;
  }
  return err("unknown-generation");
}

function hasValidChecksum({ checksum, ...content }: SpecVersion): boolean {
  return checksum === hashJson(content);
}

/**
 * Returns all retained versions, oldest first, after verifying their checksums and the hash of the current
 * spec.
 */
export function verifiedVersionsOf(state: ClusterState): Result<readonly SpecVersion[], "chain-broken"> {
  const { specHistory = [], spec } = state;
  const newest = specHistory.at(-1);
  const isChained = specHistory.every(
    (version, index) =>
      hasValidChecksum(version) && (index === 0 || version.parent === specHistory[index - 1]?.checksum),
  );
  if (!isChained || (newest !== undefined && newest.specHash !== hashJson(spec))) return err("chain-broken");
  let rebuiltSpec: unknown = spec;
  const newestFirst = specHistory.toReversed().map((version) => {
    const changes = version.changes.map((change) => withNewValue(change, rebuiltSpec));
    rebuiltSpec = withChangesUndone(rebuiltSpec, version.changes);
    return { ...version, changes };
  });
  return ok(newestFirst.reverse());
}

/**
 * Adds the new value `after`, which the history does not store, to a change.
 * @param spec the spec of the version that made the change.
 */
function withNewValue({ put, ...change }: SpecChange, spec: unknown): SpecChange {
  const valueAtPath = valueAt(spec, change.path);
  const { at } = change;
  const after = at === undefined || put === undefined ? valueAtPath : listOf(valueAtPath).slice(at, at + put);
  return after === undefined || "after" in change ? change : { ...change, after };
}

/** A value of the spec, with the version that last set it. */
export interface BlamedValue {
  readonly path: readonly string[];
  readonly value: unknown;
  /** Null if the value is older than the oldest retained version. */
  readonly version: SpecVersion | null;
}

/** Returns each value of the current spec with the version that last set it. A list counts as one value. */
export function blame({ spec, specHistory = [] }: ClusterState): readonly BlamedValue[] {
  const newestFirst = specHistory.toReversed();
  return leavesOf(spec).map(({ path, value }) => ({
    path,
    value,
    version:
      newestFirst.find(({ changes }) => changes.some((change) => isPrefixOf(change.path, path))) ?? null,
  }));
}

function isPrefixOf(changedPath: readonly string[], path: readonly string[]): boolean {
  return changedPath.every((key, index) => path[index] === key);
}

/** Returns every leaf of a JSON value with its path. A list counts as one leaf. */
export function leavesOf(
  value: unknown,
  path: readonly string[] = [],
): readonly Omit<BlamedValue, "version">[] {
  if (!isRecord(value)) return value === undefined ? [] : [{ path, value }];
  const keys = Object.keys(value).sort();
  if (keys.length === 0) return [{ path, value }];
  return keys.flatMap((key) => leavesOf(value[key], [...path, key]));
}

/**
 * Returns the changes that turn the JSON value `before` into `after`. Objects that both values share are not
 * descended into.
 */
export function changesBetween(
  before: unknown,
  after: unknown,
  path: readonly string[] = [],
): readonly SpecChange[] {
  if (before === after) return [];
  if (isRecord(before) && isRecord(after)) {
    const keys = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort();
    return keys.flatMap((key) =>
      changesBetween(ownProperty(before, key), ownProperty(after, key), [...path, key]),
    );
  }
  if (Array.isArray(before) && Array.isArray(after)) return listChange(before, after, path);
  return [
    {
      path,
      ...(before === undefined ? {} : { before }),
      ...(after === undefined ? {} : { after }),
    },
  ];
}

/**
 * Returns the one change that replaces the items between the common prefix and the common suffix of two
 * lists, or no change if the lists are equal.
 */
function listChange(
  before: readonly unknown[],
  after: readonly unknown[],
  path: readonly string[],
): readonly SpecChange[] {
  const [a, b] = [before.map(hashJson), after.map(hashJson)];
  const shorterLength = Math.min(a.length, b.length);
  let at = 0;
  while (at < shorterLength && a[at] === b[at]) at += 1;
  let suffixLength = 0;
  while (suffixLength < shorterLength - at && a.at(-1 - suffixLength) === b.at(-1 - suffixLength))
    suffixLength += 1;
  if (at + suffixLength === a.length && at + suffixLength === b.length) return [];
  return [
    {
      path,
      at,
      before: before.slice(at, before.length - suffixLength),
      after: after.slice(at, after.length - suffixLength),
    },
  ];
}

/**
 * Returns the value as it was before the changes. The path of one change must not lie inside that of another.
 */
export function withChangesUndone(value: unknown, changes: readonly SpecChange[], depth = 0): unknown {
  const [first] = changes;
  if (first === undefined) return value;
  if (first.path.length === depth) return valueBeforeChange(value, first);
  // The object is copied once for all changes, because thousands of its keys may have changed.
  const record = isRecord(value) ? value : {};
  const parts = new Map(Object.entries(record));
  for (const [key, changesOfKey] of Map.groupBy(changes, ({ path }) => path[depth] ?? "")) {
    const part = withChangesUndone(ownProperty(record, key), changesOfKey, depth + 1);
    if (part === undefined) parts.delete(key);
    else parts.set(key, part);
  }
  return Object.fromEntries(parts);
}

function valueBeforeChange(value: unknown, { at, before, after, put }: SpecChange): unknown {
  if (at === undefined) return before;
  return listOf(value).toSpliced(at, put ?? listOf(after).length, ...listOf(before));
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
