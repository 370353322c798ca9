/**
 * Protects WAL archiving from being turned off by accident. A caller without the scope `admin` must not turn
 * it off. Nor must a spec file that omits the archive's parameters, and that a tool applies again and again.
 */

import type { MemberId } from "../../base/ids.ts";
import { type PostgresSpec, postgresWithoutDefaults } from "../spec/spec.ts";
import { ARCHIVE_PARAMETERS, isAdminOnly } from "./parameter-rules.ts";
import { type ParameterLayers, type Parameters, parametersOf } from "./parameters.ts";

/** The two parameters that name an archiver. PostgreSQL accepts only one of them at a time. */
const ARCHIVER_PARAMETERS = ["archive_command", "archive_library"];

type Layers = Readonly<Record<string, Parameters>>;

/**
 * Returns the `wanted` section with the current WAL archiving parameters added, in each layer where `wanted`
 * does not set them. A layer of `wanted` that sets `archive_command` or `archive_library` inherits neither of
 * these two. What `wanted` sets for the whole cluster is retained in no layer, because it would be overridden.
 */
export function withArchiveParametersRetained(
  current: PostgresSpec = {},
  wanted: PostgresSpec = {},
): PostgresSpec | null {
  const { members: currentMembers = {}, ...currentShared } = current.parameters ?? {};
  const { members: wantedMembers = {}, ...wantedShared } = wanted.parameters ?? {};
  const shouldRetain = (name: string, layer: Parameters) =>
    ARCHIVER_PARAMETERS.includes(name)
      ? !ARCHIVER_PARAMETERS.some((each) => (layer[each] ?? "") !== "")
      : !Object.hasOwn(layer, name) && isArchiveParameter(current.parameters ?? {}, name);
  const merge = (from: Layers, into: Layers): Layers => {
    const layers = Object.entries(from).flatMap(([key, layer]) => {
      const values = Object.entries(layer).filter(([name]) =>
        shouldRetain(name, { ...wantedShared.cluster, ...into[key] }),
      );
      return values.length === 0 ? [] : [[key, { ...Object.fromEntries(values), ...into[key] }] as const];
    });
    return { ...into, ...Object.fromEntries(layers) };
  };
  const members = merge(currentMembers, wantedMembers);
  return postgresWithoutDefaults(
    { ...merge(currentShared, wantedShared), ...(Object.keys(members).length === 0 ? {} : { members }) },
    wanted.drift,
  );
}

/**
 * Checks whether only `admin` may change this parameter, or set it to this value, in a cluster that has these
 * layers.
 */
export function needsAdmin(layers: ParameterLayers, name: string, value: string | null = null): boolean {
  return isAdminOnly(name, value) || isArchiveParameter(layers, name);
}

function isArchiveParameter({ members = {}, ...shared }: ParameterLayers, name: string): boolean {
  const prefixes = [shared, members].flatMap<Parameters>(Object.values).flatMap(prefixOfLibrary);
  return ARCHIVE_PARAMETERS.includes(name) || prefixes.some((prefix) => name.startsWith(prefix));
}

/**
 * Returns the prefix of the archive library's own settings, which start with the library's name, as in
 * `basic_archive.archive_directory`.
 */
function prefixOfLibrary({ archive_library: path = "" }: Parameters): readonly string[] {
  const name = path.replace(/^.*\/|\.so$/g, "").toLowerCase();
  return name === "" ? [] : [`${name}.`];
}

/**
 * Checks whether some server would get both an `archive_command` and an `archive_library`, for example from
 * different layers.
 */
export function hasBothArchivers({ parameters }: PostgresSpec = {}, memberIds: readonly MemberId[]): boolean {
  return memberIds
    .flatMap((id) => [parametersOf(parameters, id, "primary"), parametersOf(parameters, id, "standby")])
    .some((values) => ARCHIVER_PARAMETERS.every((name) => (values?.[name] ?? "") !== ""));
}
