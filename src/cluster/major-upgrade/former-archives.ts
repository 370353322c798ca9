/** The commands of archives that another major has filled. Old versions of the spec, and old spec files, still name them. */

import { hashJson } from "../../base/json-hash.ts";
import { directoryCommands, directoryOfMajor } from "../backup/archive-setting.ts";
import { ARCHIVE_COMMANDS } from "../parameters/parameter-rules.ts";
import type { ParameterChanges } from "../parameters/parameters.ts";
import { leavesOf } from "../spec/spec-history.ts";
import type { ClusterState } from "../state.ts";

const FORMER_MAX = 64;
const ARCHIVERS = [...ARCHIVE_COMMANDS, "archive_library"];

/** Options of a program, without another command. */
const OPTIONS = '(?:[^;&|"]|"[^"]*")*';
/** An `archive_command` that does nothing but call pgBackRest. JavaScript and PostgreSQL read it alike. */
export const PGBACKREST_ALONE = `^\\s*(\\S*/)?pgbackrest\\s${OPTIONS}archive-push${OPTIONS}$`;

/** When `next` replaces them: each spelling that the history of the spec has. */
export function formerArchivesAfter(state: ClusterState, next: ParameterChanges): readonly string[] {
  const { spec, specHistory = [], formerArchives = [] } = state;
  const earlier = specHistory.flatMap(({ changes }) =>
    changes.flatMap(({ path, before }) => leavesOf(before, path)),
  );
  const names = state.featureLevel < 7 ? ARCHIVE_COMMANDS : ARCHIVERS;
  const left = [...earlier, ...leavesOf(spec.postgres?.parameters)]
    .filter(({ path }) => names.includes(path.at(-1) ?? ""))
    .map(({ value }) => hashJson(value));
  const inUse = Object.values(next).map(hashJson);
  return [...new Set([...formerArchives, ...left])]
    .filter((each) => !inUse.includes(each))
    .slice(-FORMER_MAX);
}

/** Null: this change of one layer leads to none of them. */
export function whyFormerArchive(
  { formerArchives }: ClusterState,
  layer: ParameterChanges,
  isForAll: boolean,
): string | null {
  if (formerArchives === undefined) return null;
  const former = ARCHIVERS.find((name) => layer[name] && formerArchives.includes(hashJson(layer[name])));
  if (former !== undefined) return `${former}: this names the archive of another major version of PostgreSQL`;
  return isForAll && layer["archive_command"] === null && layer["archive_mode"] !== "off"
    ? "archive_command: without it a line in postgresql.conf may name the archive of another major version of PostgreSQL"
    : null;
}

/** The first directory for this major's WAL, inside that of the setting, that no earlier data has filled. */
export function freeDirectoryOf(state: ClusterState, present: string, major: number): string {
  for (let attempt = 1; ; attempt++) {
    const directory = directoryOfMajor(present, major, attempt);
    if (directory !== present && whyFormerArchive(state, directoryCommands(directory), true) === null)
      return directory;
  }
}
