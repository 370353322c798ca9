/** For tools that apply a file again and again: archiving that was set up beside the file must not end by being left out. */

import type { MemberId } from "../../base/ids.ts";
import { type PostgresSpec, postgresWithoutDefaults } from "../spec/spec.ts";
import { type Parameters, parametersOf } from "./parameters.ts";

const OF_ARCHIVING = [
  "archive_command",
  "archive_library",
  "archive_mode",
  "archive_timeout",
  "restore_command",
];
/** PostgreSQL takes only one of them. */
const ARCHIVERS = ["archive_command", "archive_library"];

type Layers = Readonly<Record<string, Parameters>>;

/** The wanted section, with the present parameters of archiving that it does not set in the same layer. */
export function withArchiveKept(present: PostgresSpec = {}, wanted: PostgresSpec = {}): PostgresSpec | null {
  const { members: presentMembers = {}, ...presentShared } = present.parameters ?? {};
  const { members: wantedMembers = {}, ...wantedShared } = wanted.parameters ?? {};
  const prefixes = [presentShared, presentMembers]
    .flatMap<Parameters>(Object.values)
    .flatMap(prefixOfLibrary);
  const isKept = (name: string, layer: Parameters = {}) =>
    ARCHIVERS.includes(name)
      ? !ARCHIVERS.some((each) => (layer[each] ?? "") !== "")
      : OF_ARCHIVING.includes(name) || prefixes.some((prefix) => name.startsWith(prefix));
  const merge = (from: Layers, into: Layers): Layers => {
    const layers = Object.entries(from).flatMap(([key, layer]) => {
      const values = Object.entries(layer).filter(([name]) => isKept(name, into[key]));
      return values.length === 0 ? [] : [[key, { ...Object.fromEntries(values), ...into[key] }] as const];
    });
    return { ...into, ...Object.fromEntries(layers) };
  };
  const members = merge(presentMembers, wantedMembers);
  return postgresWithoutDefaults(
    { ...merge(presentShared, wantedShared), ...(Object.keys(members).length === 0 ? {} : { members }) },
    wanted.drift,
  );
}

/** A library's own settings begin with its name, as in `basic_archive.archive_directory`. */
function prefixOfLibrary({ archive_library: path = "" }: Parameters): readonly string[] {
  const name = path.replace(/^.*\/|\.so$/g, "").toLowerCase();
  return name === "" ? [] : [`${name}.`];
}

/** Whether some server would get a command from one layer and a library from another. */
export function hasBothArchivers({ parameters }: PostgresSpec = {}, memberIds: readonly MemberId[]): boolean {
  return memberIds
    .flatMap((id) => [parametersOf(parameters, id, "primary"), parametersOf(parameters, id, "standby")])
    .some((values) => ARCHIVERS.every((name) => (values?.[name] ?? "") !== ""));
}
