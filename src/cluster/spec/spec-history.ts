/**
 * The versions of the spec as a hash chain. Each has its changes, author and reason, and a checksum of itself and the previous one.
 * Older specs are rebuilt by undoing changes from the present one backwards, and each is verified on the way
 * (`roadmap/0010-spec-history.md`).
 */

import { hashJson } from "../../base/json-hash.ts";
import { isRecord, own } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { Applied } from "../applied.ts";
import type { Command } from "../command.ts";
import { COMMAND_BYTES_MAX } from "../command-codec.ts";
import type { ClusterState } from "../state.ts";
import type { ClusterSpec } from "./spec.ts";
import type { SpecChange, SpecVersion } from "./spec-version.ts";

const VERSIONS_MAX = 200;
/**
 * All changes together, as JSON. So a change by one command can be replaced by another, and both can be undone. Declared roles and
 * databases take many commands, and can be larger.
 */
const BYTES_MAX = 2 * COMMAND_BYTES_MAX;

/** Adds a version if the command has changed the spec. */
export function versioned(before: ClusterState | null, command: Command, applied: Applied): Applied {
  const { state } = applied;
  if (state === null || state.spec === before?.spec) return applied;
  const history = before?.specHistory ?? [];
  const changes = before === null ? [] : changesBetween(before.spec, state.spec).map(withoutAfter);
  if (before !== null && changes.length === 0) return applied;
  const isKept = before !== null && sizeOf(changes) <= BYTES_MAX;
  const { asked, by, atMs } = command;
  const said = {
    generation: state.generation,
    parent: history.at(-1)?.checksum ?? null,
    specHash: hashJson(state.spec),
    by,
    byName: before?.tokens.find(({ id }) => id === by)?.name ?? asked?.callerName ?? null,
    reason: asked?.reason ?? null,
    request: asked?.request ?? null,
    atMs,
    ...(isKept ? { changes } : { changes: [], isFirst: true as const }),
  };
  const version: SpecVersion = { ...said, checksum: hashJson(said) };
  return { ...applied, state: { ...state, specHistory: bounded([...history, version]) } };
}

/** The newest versions within the limits. Versions before one that cannot be undone are useless. */
function bounded(versions: readonly SpecVersion[]): readonly SpecVersion[] {
  const kept: SpecVersion[] = [];
  let bytes = 0;
  for (const version of versions.toReversed()) {
    bytes += sizeOf(version.changes);
    if (kept.length > 0 && (kept.length >= VERSIONS_MAX || bytes > BYTES_MAX)) break;
    kept.unshift(version);
    if (version.isFirst === true) break;
  }
  return kept;
}

/** Each change adds one version, but the sizes of all are needed. */
const sizes = new WeakMap<readonly SpecChange[], number>();

function sizeOf(changes: readonly SpecChange[]): number {
  const known = sizes.get(changes);
  if (known !== undefined) return known;
  const size = JSON.stringify(changes).length;
  sizes.set(changes, size);
  return size;
}

function withoutAfter({ after, ...change }: SpecChange): SpecChange {
  return change.at === undefined ? change : { ...change, put: listOf(after).length };
}

/** Why a version cannot be shown. */
export type NoVersion = "unknown-generation" | "chain-broken";

/** The spec of a kept generation, or the present one. Not every generation changed the spec. */
export function specAt(state: ClusterState, generation: number): Result<ClusterSpec, NoVersion> {
  const { specHistory = [] } = state;
  if (generation > state.generation) return err("unknown-generation");
  if (specHistory.length === 0)
    return generation === state.generation ? ok(state.spec) : err("unknown-generation");
  let spec: ClusterSpec = state.spec;
  let child: SpecVersion | null = null;
  for (const version of specHistory.toReversed()) {
    if (
      version.specHash !== hashJson(spec) ||
      !isWhole(version) ||
      (child !== null && child.parent !== version.checksum)
    )
      return err("chain-broken");
    if (version.generation <= generation) return ok(spec);
    if (version.isFirst === true) break;
    spec = undone(spec, version.changes) as ClusterSpec;
    child = version;
  }
  return err("unknown-generation");
}

function isWhole({ checksum, ...said }: SpecVersion): boolean {
  return checksum === hashJson(said);
}

/** All kept versions, oldest first, after verifying them and the present spec. */
export function versionsOf(state: ClusterState): Result<readonly SpecVersion[], "chain-broken"> {
  const { specHistory = [], spec } = state;
  const newest = specHistory.at(-1);
  const isChained = specHistory.every(
    (version, index) =>
      isWhole(version) && (index === 0 || version.parent === specHistory[index - 1]?.checksum),
  );
  if (!isChained || (newest !== undefined && newest.specHash !== hashJson(spec))) return err("chain-broken");
  let now: unknown = spec;
  const newestFirst = specHistory.toReversed().map((version) => {
    const changes = version.changes.map((change) => withAfter(change, now));
    now = undone(now, version.changes);
    return { ...version, changes };
  });
  return ok(newestFirst.reverse());
}

/** @param spec of the version that made the change. */
function withAfter({ put, ...change }: SpecChange, spec: unknown): SpecChange {
  const there = change.path.reduce((value, key) => (isRecord(value) ? own(value, key) : undefined), spec);
  const { at } = change;
  const after = at === undefined || put === undefined ? there : listOf(there).slice(at, at + put);
  return after === undefined || "after" in change ? change : { ...change, after };
}

/** The version that last set a value. */
export interface Blame {
  readonly path: readonly string[];
  readonly value: unknown;
  /** Null: the value is older than the oldest kept version. */
  readonly version: SpecVersion | null;
}

/** The version of each value in the present spec. A list counts as one value. */
export function blame({ spec, specHistory = [] }: ClusterState): readonly Blame[] {
  const newestFirst = specHistory.toReversed();
  return leavesOf(spec).map(({ path, value }) => ({
    path,
    value,
    version: newestFirst.find(({ changes }) => changes.some((change) => touches(change.path, path))) ?? null,
  }));
}

function touches(changed: readonly string[], path: readonly string[]): boolean {
  return changed.every((key, index) => path[index] === key);
}

/** Every value with its path. A list counts as one value. */
export function leavesOf(value: unknown, path: readonly string[] = []): readonly Omit<Blame, "version">[] {
  if (!isRecord(value)) return value === undefined ? [] : [{ path, value }];
  const keys = Object.keys(value).sort();
  if (keys.length === 0) return [{ path, value }];
  return keys.flatMap((key) => leavesOf(value[key], [...path, key]));
}

/** The changes that turn `before` into `after`. Both are JSON. Identical objects are skipped. */
export function changesBetween(
  before: unknown,
  after: unknown,
  path: readonly string[] = [],
): readonly SpecChange[] {
  if (before === after) return [];
  if (isRecord(before) && isRecord(after)) {
    const keys = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort();
    return keys.flatMap((key) => changesBetween(own(before, key), own(after, key), [...path, key]));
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

/** The part between the common beginning and the common end. */
function listChange(
  before: readonly unknown[],
  after: readonly unknown[],
  path: readonly string[],
): readonly SpecChange[] {
  const [a, b] = [before.map(hashJson), after.map(hashJson)];
  const shorter = Math.min(a.length, b.length);
  let at = 0;
  while (at < shorter && a[at] === b[at]) at += 1;
  let tail = 0;
  while (tail < shorter - at && a.at(-1 - tail) === b.at(-1 - tail)) tail += 1;
  if (at + tail === a.length && at + tail === b.length) return [];
  return [
    { path, at, before: before.slice(at, before.length - tail), after: after.slice(at, after.length - tail) },
  ];
}

/** The value before these changes, none of which is inside another. */
export function undone(value: unknown, changes: readonly SpecChange[], depth = 0): unknown {
  const [first] = changes;
  if (first === undefined) return value;
  if (first.path.length === depth) return partBefore(value, first);
  // Thousands of parts of one object may have changed, so it is copied once.
  const record = isRecord(value) ? value : {};
  const parts = new Map(Object.entries(record));
  for (const [key, within] of Map.groupBy(changes, ({ path }) => path[depth] ?? "")) {
    const part = undone(own(record, key), within, depth + 1);
    if (part === undefined) parts.delete(key);
    else parts.set(key, part);
  }
  return Object.fromEntries(parts);
}

function partBefore(value: unknown, { at, before, after, put }: SpecChange): unknown {
  if (at === undefined) return before;
  return listOf(value).toSpliced(at, put ?? listOf(after).length, ...listOf(before));
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
