/**
 * Computes the mirror: the part of the spec that a linked standby cluster copies from the primary site
 * (`roadmap/0025-second-site.md`). Roles and databases are replicated in the WAL, but their declarations are
 * not. So the mirror has those declarations, and the rules for client connections.
 */
import { hashJson } from "../../base/json-hash.ts";
import { COMMAND_BYTES_MAX } from "../command-codec.ts";
import { accessInForce } from "../hba/hba-own.ts";
import { type AccessSpec, OTHER_SITE_PREFIX } from "../hba/hba-rule.ts";
import type { DatabaseSpec, RoleSpec } from "../roles/declared.ts";
import type { ClusterState } from "../state.ts";
import type { MirroredAccess, MirrorStep } from "./site-changes.ts";

type MirroredItems<Spec> = Readonly<Record<string, Omit<Spec, "since">>>;

/**
 * The settings that are the same on both sites. A mirror contains no spec generations, because each site
 * counts its own.
 */
export interface Mirror extends MirroredAccess {
  readonly roles: MirroredItems<RoleSpec>;
  readonly databases: MirroredItems<DatabaseSpec>;
  readonly drift: "correct" | "report";
  /**
   * The names of the settings that are secrets. The list is sent with the mirror but is not part of its hash,
   * because a site may have more secrets.
   */
  readonly fromFiles?: readonly string[];
}

/**
 * Returns the part of this site's spec that a linked standby cluster copies: the declared roles and
 * databases, and the rules for client connections.
 */
export function mirrorOf(state: ClusterState): Mirror {
  const { spec, requiresTls, powerfulRoles = null, fromFiles } = state;
  const { declared } = spec;
  // The default rules of a new cluster are spelled out, because a site that began on 0.8.0 or earlier has other ones.
  const access = requiresTls === "everywhere" ? accessInForce(state) : spec.access;
  return {
    roles: mirroredItemsOf(declared?.roles && withoutOneTimeDrops(declared.roles)),
    databases: mirroredItemsOf(declared?.databases),
    drift: declared?.drift ?? "correct",
    access: access === undefined ? null : withoutRevision(access),
    requiresTls: requiresTls !== undefined,
    powerfulRoles,
    ...(fromFiles && { fromFiles }),
  };
}

/** Returns a hash that is equal on both sites if their mirrors match. */
export function mirrorHashOf(state: ClusterState): string {
  const { fromFiles: _, ...mirror } = mirrorOf(state);
  return hashJson(state.link?.isFirst === false ? mirrorWithSitesSwapped(mirror) : mirror);
}

/**
 * Returns the next change that brings this site's mirror closer to the other site's, or null if they match.
 * @param theirs the mirror as the other site sent it.
 */
export function nextMirrorStep(state: ClusterState, theirs: Mirror): MirrorStep | null {
  const [current, target] = [mirrorOf(state), mirrorWithSitesSwapped(theirs)];
  const rulesOf = ({ access, requiresTls, powerfulRoles }: Mirror) => ({
    access,
    requiresTls,
    powerfulRoles,
  });
  if (hashJson(rulesOf(current)) !== hashJson(rulesOf(target))) return { rules: rulesOf(target) };
  // Removals come first, so that there are never more declarations than the limit allows.
  for (const isRemoval of [true, false]) {
    const roles = itemChangesForStep(current.roles, target.roles, isRemoval);
    const databases = itemChangesForStep(current.databases, target.databases, isRemoval);
    if (Object.keys(roles).length > 0) return { declares: { roles, drift: target.drift } };
    if (Object.keys(databases).length > 0) return { declares: { databases, drift: target.drift } };
  }
  return current.drift === target.drift ? null : { declares: { drift: target.drift } };
}

/** The size limit of one step, in characters. Each character may take three bytes in the command. */
const STEP_LENGTH_MAX = COMMAND_BYTES_MAX / 4;

/** Returns either the removals (as null) or the new and changed items, as many as fit into one step. */
function itemChangesForStep<Item extends object>(
  current: Readonly<Record<string, Item>>,
  target: Readonly<Record<string, Item>>,
  isRemoval: boolean,
): Readonly<Record<string, Item | null>> {
  const entries: readonly (readonly [string, Item | null])[] = isRemoval
    ? Object.keys(current).flatMap((name) => (Object.hasOwn(target, name) ? [] : [[name, null] as const]))
    : Object.entries(target).filter(
        ([name, item]) => !Object.hasOwn(current, name) || hashJson(current[name]) !== hashJson(item),
      );
  let length = 0;
  const overflowIndex = entries.findIndex((entry) => {
    length += JSON.stringify(entry).length;
    return length > STEP_LENGTH_MAX;
  });
  return Object.fromEntries(overflowIndex < 0 ? entries : entries.slice(0, Math.max(1, overflowIndex)));
}

/**
 * Converts a mirror to the other site's point of view. Both sites may have a member `m2`, and a rule for one
 * of these members must not apply to the other.
 */
function mirrorWithSitesSwapped(mirror: Mirror): Mirror {
  return { ...mirror, access: mirror.access === null ? null : accessWithSitesSwapped(mirror.access) };
}

/**
 * Converts the `pg_hba.conf` rules to the other site's point of view, by adding or removing
 * `OTHER_SITE_PREFIX` on each member name.
 */
export const accessWithSitesSwapped = memoized(
  (access: NonNullable<Mirror["access"]>): NonNullable<Mirror["access"]> => {
    const togglePrefix = (name: string) =>
      name.startsWith(OTHER_SITE_PREFIX)
        ? name.slice(OTHER_SITE_PREFIX.length)
        : `${OTHER_SITE_PREFIX}${name}`;
    const hba = access.hba.map((rule) =>
      rule.members === undefined ? rule : { ...rule, members: rule.members.map(togglePrefix).sort() },
    );
    return { ...access, hba };
  },
);

/**
 * Leaves out the one-time drops that a command has ordered. Such a drop reaches the other site in the WAL.
 */
const withoutOneTimeDrops = memoized((roles: Readonly<Record<string, RoleSpec>>) =>
  Object.fromEntries(Object.entries(roles).filter(([, { isOnce }]) => isOnce !== true)),
);
const withoutRevision = memoized(({ revision: _, ...access }: AccessSpec) => access);
/** The mirror leaves out `impliedConnect`, whose privileges reach the other site in the WAL. */
const withoutSince = memoized(
  ({ since: _, impliedConnect: __, ...item }: Pick<DatabaseSpec, "since" | "impliedConnect">) => item,
);
const itemsWithoutSince = memoized((items: Readonly<Record<string, { readonly since: number }>>) =>
  Object.fromEntries(Object.entries(items).map(([name, item]) => [name, withoutSince(item)])),
);

function mirroredItemsOf<Spec extends { readonly since: number }>(
  items: Readonly<Record<string, Spec>> | undefined,
): MirroredItems<Spec> {
  return (items === undefined ? {} : itemsWithoutSince(items)) as MirroredItems<Spec>;
}

/**
 * Caches a function's result for each input object. The mirror's hash is requested every second, and there
 * may be thousands of roles. `hashJson` reuses the hash of an object that it has seen before, so unchanged
 * parts must keep their identity.
 */
function memoized<From extends object, To>(compute: (from: From) => To): (from: From) => To {
  const cache = new WeakMap<From, To>();
  return (from) => {
    const result = cache.get(from) ?? compute(from);
    cache.set(from, result);
    return result;
  };
}
