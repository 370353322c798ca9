/** Describes the versions of the spec for the API: their changes, and who last set each value. */

import { isRecord } from "../../base/records.ts";
import { type HidingRule, maskedAtSpecPath } from "../../cluster/spec/secrets.ts";
import { blame, leavesOf } from "../../cluster/spec/spec-history.ts";
import type { SpecChange, SpecVersion } from "../../cluster/spec/spec-version.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { toInstant } from "../http/instant.ts";
import type { SpecBlameDocument, SpecChangeDocument, SpecVersionDocument } from "./spec-documents.ts";

const BLAME_VALUES_MAX = 2_000;

/** Describes one version of the spec, with masked secrets. */
export function describeVersion(
  state: ClusterState,
  version: SpecVersion,
  hides: HidingRule,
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
  hides: HidingRule,
): SpecChangeDocument[] {
  return changes
    .flatMap((change) => describeChange(change, hides))
    .filter(({ path }) => !isBookkeepingPath(path))
    .map(({ path, ...rest }) => ({ ...rest, path: pathText(withMemberName(state, path)) }));
}

/**
 * Checks whether a path leads to a field that guacamole adds itself, to record the generation of a change,
 * whether `admin` made it, or which grants imply `CONNECT`.
 */
function isBookkeepingPath([section, part, , last = ""]: readonly string[]): boolean {
  if (section !== "access" && section !== "declared") return false;
  return (
    part === "revision" || part === "untrusted" || ["since", "isTrusted", "impliedConnect"].includes(last)
  );
}

/** Replaces the member id in the path of a member's parameter with the member's name. */
function withMemberName({ members }: ClusterState, path: readonly string[]): readonly string[] {
  const isMemberParameter = path.slice(0, 3).join(".") === "postgres.parameters.members";
  if (!isMemberParameter) return path;
  return path.map((key, at) => (at === 3 ? (members.find(({ id }) => id === key)?.name ?? key) : key));
}

interface ShownChange extends Omit<SpecChangeDocument, "path"> {
  readonly path: readonly string[];
}

/** Describes one change. An object that was added or removed is listed as one change for each value in it. */
function describeChange({ path, at, before, after }: SpecChange, hides: HidingRule): readonly ShownChange[] {
  const describeValue = (
    valuePath: readonly string[],
    listIndex: number | null,
    oldValue: unknown,
    newValue: unknown,
  ): ShownChange => {
    const shown = {
      path: valuePath,
      at: listIndex,
      before: maskedAtSpecPath(valuePath, oldValue, hides),
      after: maskedAtSpecPath(valuePath, newValue, hides),
    };
    if (valuePath[0] !== "declared" || newValue != null) return shown;
    return { ...shown, absence: newValue === null ? "removed" : "undeclared" };
  };
  if (before === undefined)
    return shownLeaves(after, path).map((leaf) => describeValue(leaf.path, null, undefined, leaf.value));
  if (after === undefined)
    return shownLeaves(before, path).map((leaf) => describeValue(leaf.path, null, leaf.value, undefined));
  return [describeValue(path, at ?? null, before, after)];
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
    const partPath = [...path, key];
    return isBookkeepingPath(partPath) ? [] : [[key, withoutBookkeeping(part, partPath)] as const];
  });
  return Object.fromEntries(parts);
}

function isEmptyObject(value: unknown): boolean {
  return isRecord(value) && Object.keys(value).length === 0;
}

/** Describes which version and author last set each value whose path starts with `prefix`. */
export function describeBlame(state: ClusterState, prefix: string, hides: HidingRule): SpecBlameDocument {
  const entries = blame(state)
    .filter(({ path }) => !isBookkeepingPath(path))
    .map((each) => ({ ...each, keys: each.path, path: pathText(withMemberName(state, each.path)) }))
    .filter(({ path }) => path.startsWith(prefix));
  const values = entries.slice(0, BLAME_VALUES_MAX).map(({ path, keys, value, version }) => ({
    path,
    value: maskedAtSpecPath(keys, value, hides),
    generation: version?.generation ?? null,
    at: version === null ? null : toInstant(version.atMs),
    by: version === null ? null : (version.byName ?? version.by),
    reason: version?.reason ?? null,
  }));
  return { generation: state.generation, values, untold: entries.length - values.length };
}

function pathText(path: readonly string[]): string {
  return path.map((key) => (/^[^."]+$/.test(key) ? key : JSON.stringify(key))).join(".");
}
