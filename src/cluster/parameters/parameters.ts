/**
 * The PostgreSQL parameters that operators configure in the spec, and the functions that resolve and change
 * them.
 *
 * Parameters are set in layers. A member's value overrides the value for its role (primary or standby), which
 * overrides the value for the cluster. Parameters that guacamole manages itself are never taken from the
 * layers.
 */
import type { MemberId } from "../../base/ids.ts";
import { byName } from "../../base/records.ts";
import { RESTORE_COMMAND_PARAMETER, whyManagedByGuacamole } from "./parameter-rules.ts";

/** PostgreSQL parameters by lower-case name, with values written as in `postgresql.conf`. */
export type Parameters = Readonly<Record<string, string>>;

/**
 * The layer that sets a value. The member's layer overrides the role's layer, which overrides the cluster's.
 */
export type ParameterScope = "cluster" | "role" | "member";

/** The role of a server. Each role has its own layer of parameters. */
export type ParameterRole = "primary" | "standby";

/**
 * The configured parameters, in layers (`roadmap/0004-postgres-configuration.md`). An absent layer is empty.
 */
export interface ParameterLayers {
  readonly cluster?: Parameters;
  readonly primary?: Parameters;
  readonly standby?: Parameters;
  readonly members?: Readonly<Record<MemberId, Parameters>>;
}

export interface DesiredParameter {
  readonly value: string;
  readonly from: ParameterScope;
}

/**
 * The changes to one layer, by parameter name. Null removes the parameter from the layer, so that the value
 * of the next layer applies.
 */
export type ParameterChanges = Readonly<Record<string, string | null>>;

export interface ParameterLayersChange {
  readonly cluster?: ParameterChanges;
  readonly primary?: ParameterChanges;
  readonly standby?: ParameterChanges;
  readonly members?: Readonly<Record<MemberId, ParameterChanges>>;
}

/**
 * Matches a parameter name as `postgresql.conf` accepts it. A name with a dot belongs to an extension or an
 * application.
 */
const NAME_PATTERN = /^[a-z_][a-z0-9_$]*(\.[a-z_][a-z0-9_$]*)*$/;
const NAME_LENGTH_MAX = 63;

/** Returns a parameter name in its stored, lower-case form, or null if the name is invalid. */
export function parseParameterName(text: string): string | null {
  const name = text.trim().toLowerCase();
  return name.length <= NAME_LENGTH_MAX && NAME_PATTERN.test(name) ? name : null;
}

/** Resolves the layers into the parameters that a member's server should have in the given role. */
export function desiredParameters(
  layers: ParameterLayers,
  memberId: MemberId,
  role: ParameterRole,
): ReadonlyMap<string, DesiredParameter> {
  const desired = new Map<string, DesiredParameter>();
  const applyLayer = (parameters: Parameters | undefined, from: ParameterScope) => {
    // A stored spec may contain parameters that guacamole manages itself. They are skipped.
    for (const [name, value] of Object.entries(parameters ?? {}))
      if (whyManagedByGuacamole(name) === null) desired.set(name, { value, from });
  };
  applyLayer(layers.cluster, "cluster");
  applyLayer(layers[role], "role");
  applyLayer(layers.members?.[memberId], "member");
  return desired;
}

/**
 * Returns the values of `desiredParameters`, sorted by name and without their layers, or null if no parameter
 * is configured.
 */
export function parametersOf(
  layers: ParameterLayers | undefined,
  memberId: MemberId,
  role: ParameterRole,
): Parameters | null {
  const desired = [...desiredParameters(layers ?? {}, memberId, role)];
  if (desired.length === 0) return null;
  return Object.fromEntries(desired.map(([name, { value }]) => [name, value] as const).sort(byName));
}

/**
 * Returns the cluster's `restore_command`, which fetches WAL from the archive, or an empty string if none is
 * configured.
 */
export function restoreCommandOf({
  postgres,
}: {
  readonly postgres?: { readonly parameters?: ParameterLayers };
}): string {
  return postgres?.parameters?.cluster?.[RESTORE_COMMAND_PARAMETER] ?? "";
}

/**
 * Returns the layers after a change. Empty layers are dropped, and so are the layers of members that are not
 * in `memberIds`.
 */
export function changedLayers(
  layers: ParameterLayers,
  change: ParameterLayersChange,
  memberIds: readonly MemberId[],
): ParameterLayers {
  const members = memberIds.flatMap((id) => {
    const parameters = changedParameters(layers.members?.[id], change.members?.[id]);
    return Object.keys(parameters).length === 0 ? [] : [[id, parameters] as const];
  });
  const allLayers = {
    cluster: changedParameters(layers.cluster, change.cluster),
    primary: changedParameters(layers.primary, change.primary),
    standby: changedParameters(layers.standby, change.standby),
    members: Object.fromEntries(members),
  };
  return Object.fromEntries(Object.entries(allLayers).filter(([, layer]) => Object.keys(layer).length > 0));
}

/** Returns the change that turns the layers `from` into the layers `to`. */
export function diffLayers(from: ParameterLayers, to: ParameterLayers): ParameterLayersChange {
  const ids = [
    ...new Set([...Object.keys(from.members ?? {}), ...Object.keys(to.members ?? {})]),
  ] as MemberId[];
  const members = ids.flatMap((id) => {
    const changes = diffParameters(from.members?.[id], to.members?.[id]);
    return Object.keys(changes).length === 0 ? [] : [[id, changes] as const];
  });
  const allLayers = {
    cluster: diffParameters(from.cluster, to.cluster),
    primary: diffParameters(from.primary, to.primary),
    standby: diffParameters(from.standby, to.standby),
    members: Object.fromEntries(members),
  };
  return Object.fromEntries(Object.entries(allLayers).filter(([, layer]) => Object.keys(layer).length > 0));
}

/** Checks whether two sets of layers have the same values in every layer. */
export function isSameParameters(a: ParameterLayers, b: ParameterLayers): boolean {
  return Object.keys(diffLayers(a, b)).length === 0;
}

function diffParameters(from: Parameters = {}, to: Parameters = {}): ParameterChanges {
  const names = [...new Set([...Object.keys(from), ...Object.keys(to)])].sort();
  return Object.fromEntries(
    names.filter((name) => from[name] !== to[name]).map((name) => [name, to[name] ?? null] as const),
  );
}

function changedParameters(
  current: Parameters | undefined,
  change: ParameterChanges | undefined,
): Parameters {
  const merged: ParameterChanges = { ...current, ...change };
  const remaining = Object.entries(merged).flatMap(([name, value]) =>
    value === null ? [] : [[name, value] as const],
  );
  return Object.fromEntries(remaining.sort(byName));
}

/** Returns the sorted names of the parameters in all layers, without duplicates. */
export function namesOf({
  cluster,
  primary,
  standby,
  members,
}: ParameterLayersChange | ParameterLayers): readonly string[] {
  const layers = [cluster, primary, standby, ...Object.values(members ?? {})];
  return [...new Set(layers.flatMap((layer) => Object.keys(layer ?? {})))].sort();
}
