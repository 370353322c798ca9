/**
 * Roles travel in the WAL, and their declarations do not. So the following site of a link copies those, and the rules for connections, from
 * the writing one (`roadmap/0025-second-site.md`).
 */
import { hashJson } from "../../base/json-hash.ts";
import { COMMAND_BYTES_MAX } from "../command-codec.ts";
import { type AccessSpec, OTHER_SITE_PREFIX } from "../hba/hba-rule.ts";
import type { DatabaseSpec, RoleSpec } from "../roles/declared.ts";
import type { ClusterState } from "../state.ts";
import type { MirroredAccess, MirrorStep } from "./site-changes.ts";

type Items<Spec> = Readonly<Record<string, Omit<Spec, "since">>>;

/** What is the same on both sites. It has no generations: each site counts its own. */
export interface Mirror extends MirroredAccess {
  readonly roles: Items<RoleSpec>;
  readonly databases: Items<DatabaseSpec>;
  readonly drift: "correct" | "report";
  /** Which of its settings are secrets. It is sent along, and no part of the hash: a site may have more of them, or an earlier release. */
  readonly fromFiles?: readonly string[];
}

/** As this site has it. */
export function mirrorOf({
  spec: { declared, access },
  requiresTls,
  powerfulRoles = null,
  fromFiles,
}: ClusterState): Mirror {
  return {
    roles: itemsOf(declared?.roles && withoutOrders(declared.roles)),
    databases: itemsOf(declared?.databases),
    drift: declared?.drift ?? "correct",
    access: access === undefined ? null : withoutRevision(access),
    requiresTls: requiresTls === true,
    powerfulRoles,
    ...(fromFiles && { fromFiles }),
  };
}

/** Equal on both sites if they have the same. */
export function mirrorHashOf(state: ClusterState): string {
  const { fromFiles: _, ...mirror } = mirrorOf(state);
  return hashJson(state.link?.isFirst === false ? turned(mirror) : mirror);
}

/** The next step. Null: this site has all of it. @param theirs as the other site has it. */
export function nextMirrorStep(state: ClusterState, theirs: Mirror): MirrorStep | null {
  const [own, wanted] = [mirrorOf(state), turned(theirs)];
  const rulesOf = ({ access, requiresTls, powerfulRoles }: Mirror) => ({
    access,
    requiresTls,
    powerfulRoles,
  });
  if (hashJson(rulesOf(own)) !== hashJson(rulesOf(wanted))) return { rules: rulesOf(wanted) };
  // Removals come first, so that there are never more declarations than the limit allows.
  for (const isRemoval of [true, false]) {
    const roles = differences(own.roles, wanted.roles, isRemoval);
    const databases = differences(own.databases, wanted.databases, isRemoval);
    if (Object.keys(roles).length > 0) return { declares: { roles, drift: wanted.drift } };
    if (Object.keys(databases).length > 0) return { declares: { databases, drift: wanted.drift } };
  }
  return own.drift === wanted.drift ? null : { declares: { drift: wanted.drift } };
}

/** Counted in characters, each of which may take three bytes. */
const STEP_LENGTH_MAX = COMMAND_BYTES_MAX / 4;

function differences<Item extends object>(
  own: Readonly<Record<string, Item>>,
  wanted: Readonly<Record<string, Item>>,
  isRemoval: boolean,
): Readonly<Record<string, Item | null>> {
  const all: readonly (readonly [string, Item | null])[] = isRemoval
    ? Object.keys(own).flatMap((name) => (Object.hasOwn(wanted, name) ? [] : [[name, null] as const]))
    : Object.entries(wanted).filter(
        ([name, item]) => !Object.hasOwn(own, name) || hashJson(own[name]) !== hashJson(item),
      );
  let length = 0;
  const tooMany = all.findIndex((entry) => {
    length += JSON.stringify(entry).length;
    return length > STEP_LENGTH_MAX;
  });
  return Object.fromEntries(tooMany < 0 ? all : all.slice(0, Math.max(1, tooMany)));
}

/** As the other site has it. Both sites may have an `m2`, and a rule for one is no rule for the other. */
function turned(mirror: Mirror): Mirror {
  return { ...mirror, access: mirror.access === null ? null : turnedAccess(mirror.access) };
}

/** The rules as the other site has them. */
export const turnedAccess = remembered(
  (access: NonNullable<Mirror["access"]>): NonNullable<Mirror["access"]> => {
    const turn = (name: string) =>
      name.startsWith(OTHER_SITE_PREFIX)
        ? name.slice(OTHER_SITE_PREFIX.length)
        : `${OTHER_SITE_PREFIX}${name}`;
    const hba = access.hba.map((rule) =>
      rule.members === undefined ? rule : { ...rule, members: rule.members.map(turn).sort() },
    );
    return { ...access, hba };
  },
);

/** A command's drop reaches the other site in the WAL. Copied there, it would take later roles of that name in an earlier release. */
const withoutOrders = remembered((roles: Readonly<Record<string, RoleSpec>>) =>
  Object.fromEntries(Object.entries(roles).filter(([, { isOnce }]) => isOnce !== true)),
);
const withoutRevision = remembered(({ revision: _, ...access }: AccessSpec) => access);
const withoutSince = remembered(({ since: _, ...item }: { readonly since: number }) => item);
const withoutSinces = remembered((items: Readonly<Record<string, { readonly since: number }>>) =>
  Object.fromEntries(Object.entries(items).map(([name, item]) => [name, withoutSince(item)])),
);

function itemsOf<Spec extends { readonly since: number }>(
  items: Readonly<Record<string, Spec>> | undefined,
): Items<Spec> {
  return (items === undefined ? {} : withoutSinces(items)) as Items<Spec>;
}

/** The hash is asked for each second, and there may be thousands of roles. `hashJson` knows an object that it has seen. */
function remembered<From extends object, To>(make: (from: From) => To): (from: From) => To {
  const known = new WeakMap<From, To>();
  return (from) => {
    const made = known.get(from) ?? make(from);
    known.set(from, made);
    return made;
  };
}
