/** For tools that apply a file again and again: archiving that was set up beside the file must not end by being left out. */
import { type PostgresSpec, postgresWithoutDefaults } from "../spec/spec.ts";
import { namesOf, type Parameters } from "./parameters.ts";

/** PostgreSQL takes a command or a library, so a file that names one replaces both. */
const GROUPS: readonly (readonly string[])[] = [
  ["archive_command", "archive_library"],
  ["archive_mode"],
  ["archive_timeout"],
  ["restore_command"],
];

type Layers = Readonly<Record<string, Parameters>>;

/** The wanted section, with the present parameters of archiving that none of its layers names. */
export function withArchiveKept(present: PostgresSpec = {}, wanted: PostgresSpec = {}): PostgresSpec | null {
  const named = namesOf(wanted.parameters ?? {});
  const kept = GROUPS.filter((group) => !group.some((name) => named.includes(name))).flat();
  const merge = (from: Layers, into: Layers): Layers => {
    const layers = Object.entries(from).flatMap(([key, layer]) => {
      const values = Object.entries(layer).filter(([name]) => kept.includes(name));
      return values.length === 0 ? [] : [[key, { ...Object.fromEntries(values), ...into[key] }] as const];
    });
    return { ...into, ...Object.fromEntries(layers) };
  };
  const { members: presentMembers = {}, ...presentShared } = present.parameters ?? {};
  const { members: wantedMembers = {}, ...wantedShared } = wanted.parameters ?? {};
  const members = merge(presentMembers, wantedMembers);
  return postgresWithoutDefaults(
    { ...merge(presentShared, wantedShared), ...(Object.keys(members).length === 0 ? {} : { members }) },
    wanted.drift,
  );
}
