/** Describes the versions of the spec for the API: their changes, and who last set each value. */

import { isRecord } from "../../base/records.ts";
import { type Hides, maskedAt } from "../../cluster/spec/secrets.ts";
import { blame, leavesOf } from "../../cluster/spec/spec-history.ts";
import type { SpecChange, SpecVersion } from "../../cluster/spec/spec-version.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { toInstant } from "../http/instant.ts";
import type { SpecBlameDocument, SpecChangeDocument, SpecVersionDocument } from "./spec-documents.ts";

const BLAMED_MAX = 2_000;

/** Describes one version of the spec, with masked secrets. */
export function describeVersion(
  state: ClusterState,
  version: SpecVersion,
  hides: Hides,
): SpecVersionDocument {
  const { generation, checksum, parent, by, byName, reason, request, atMs, changes } = version;
  const at = toInstant(atMs);
  return {
    generation,
    checksum,
    parent,
    at,
    by,
    byName,
    reason,
    request,
    changes: describeChanges(state, changes, hides),
  };
}

/**
 * Describes changes of the spec, with masked secrets. The fields that guacamole adds for its own bookkeeping
 * are omitted.
 */
export function describeChanges(
  state: ClusterState,
  changes: readonly SpecChange[],
  hides: Hides,
): SpecChangeDocument[] {
  return changes
    .flatMap((change) => describeChange(change, hides))
    .filter(({ path }) => !isBookkeeping(path))
    .map(({ path, ...rest }) => ({ ...rest, path: pathText(named(state, path)) }));
}

/**
 * Checks whether a path leads to a field that guacamole adds itself, to record the generation of a change or
 * whether `admin` made it.
 */
function isBookkeeping([section, part, , last]: readonly string[]): boolean {
  if (section !== "access" && section !== "declared") return false;
  return part === "revision" || part === "untrusted" || last === "since" || last === "isTrusted";
}

/** Replaces the member id in the path of a member's parameter with the member's name. */
function named({ members }: ClusterState, path: readonly string[]): readonly string[] {
  const isOfMember = path.slice(0, 3).join(".") === "postgres.parameters.members";
  if (!isOfMember) return path;
  return path.map((key, at) => (at === 3 ? (members.find(({ id }) => id === key)?.name ?? key) : key));
}

interface ShownChange extends Omit<SpecChangeDocument, "path"> {
  readonly path: readonly string[];
}

/** Describes one change. An object that was added or removed is listed as one change for each value in it. */
function describeChange({ path, at, before, after }: SpecChange, hides: Hides): readonly ShownChange[] {
  const described = (of: readonly string[], from: number | null, was: unknown, is: unknown): ShownChange => {
    const shown = { path: of, at: from, before: maskedAt(of, was, hides), after: maskedAt(of, is, hides) };
    if (of[0] !== "declared" || is != null) return shown;
    return { ...shown, absence: is === null ? "removed" : "undeclared" };
  };
  if (before === undefined)
    return shownLeaves(after, path).map((leaf) => described(leaf.path, null, undefined, leaf.value));
  if (after === undefined)
    return shownLeaves(before, path).map((leaf) => described(leaf.path, null, leaf.value, undefined));
  return [described(path, at ?? null, before, after)];
}

/**
 * Returns each value inside `value` with its path. A role or database without attributes is listed as a
 * value.
 */
function shownLeaves(value: unknown, path: readonly string[]) {
  return leavesOf(withoutBookkeeping(value, path), path).filter(
    (leaf) => leaf.path.length > 2 || !isEmptyObject(leaf.value),
  );
}

function withoutBookkeeping(value: unknown, path: readonly string[]): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const parts = Object.entries(value).flatMap(([key, part]) => {
    const at = [...path, key];
    return isBookkeeping(at) ? [] : [[key, withoutBookkeeping(part, at)] as const];
  });
  return Object.fromEntries(parts);
}

function isEmptyObject(value: unknown): boolean {
  return isRecord(value) && Object.keys(value).length === 0;
}

/** Describes which version and author last set each value whose path starts with `prefix`. */
export function describeBlame(state: ClusterState, prefix: string, hides: Hides): SpecBlameDocument {
  const all = blame(state)
    .filter(({ path }) => !isBookkeeping(path))
    .map((each) => ({ ...each, keys: each.path, path: pathText(named(state, each.path)) }))
    .filter(({ path }) => path.startsWith(prefix));
  const values = all.slice(0, BLAMED_MAX).map(({ path, keys, value, version }) => ({
    path,
    value: maskedAt(keys, value, hides),
    generation: version?.generation ?? null,
    at: version === null ? null : toInstant(version.atMs),
    by: version === null ? null : (version.byName ?? version.by),
    reason: version?.reason ?? null,
  }));
  return { generation: state.generation, values, untold: all.length - values.length };
}

function pathText(path: readonly string[]): string {
  return path.map((key) => (/^[^."]+$/.test(key) ? key : JSON.stringify(key))).join(".");
}
