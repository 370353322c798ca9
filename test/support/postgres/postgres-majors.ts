/** The complete PostgreSQL installations on this machine, one of each major: tests run on every one. */

import { existsSync, readdirSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import { NEWEST_TESTED_MAJOR } from "../../../src/cluster/members/tested-majors.ts";
import { type Installation, inspectInstallation } from "../../../src/postgres/versions.ts";
import { NEWEST_BIN, wantsNewestPostgres } from "./newest-postgres.ts";

const TOOLS = resolve(import.meta.dir, "../../../.tools");

/** Sorted by major. `GUACAMOLE_TEST_MAJORS=15,18` takes only these, `newest` the last, `others` all but that, `oldest` the first, `ends` both, `between` all but both. */
export function postgresMajors(): readonly Installation[] {
  const majors = allMajors();
  const wanted = process.env["GUACAMOLE_TEST_MAJORS"];
  if (wanted === undefined) return majors;
  if (wanted === "newest") return majors.slice(-1);
  if (wanted === "oldest") return majors.slice(0, 1);
  if (wanted === "ends") return majors.filter((_, at) => at === 0 || at === majors.length - 1);
  if (wanted === "between") return majors.slice(1, -1);
  if (wanted === "others") return majors.slice(0, -1);
  return majors.filter(({ major }) => wanted.split(",").includes(String(major)));
}

/** Whatever `GUACAMOLE_TEST_MAJORS` says. */
export function allMajors(): readonly Installation[] {
  const byMajor = new Map<number, Installation>();
  for (const directory of candidates()) {
    if (!existsSync(join(directory, "postgres"))) continue;
    const found = inspectInstallation(directory);
    if (found.ok && !byMajor.has(found.value.major)) byMajor.set(found.value.major, found.value);
  }
  if (wantsNewestPostgres(process.env) && !byMajor.has(NEWEST_TESTED_MAJOR))
    throw new Error(`PostgreSQL ${NEWEST_TESTED_MAJOR} is asked for, and ${NEWEST_BIN} does not have it`);
  return [...byMajor.values()].sort((a, b) => a.major - b.major);
}

function candidates(): readonly string[] {
  return [
    ...(wantsNewestPostgres(process.env) ? [NEWEST_BIN] : []),
    ...directoriesIn("/usr/lib/postgresql", () => true),
    ...directoriesIn(TOOLS, (name) => name.startsWith("postgresql-")),
    ...(process.env["PATH"] ?? "").split(delimiter).filter((directory) => directory !== ""),
  ];
}

function directoriesIn(root: string, accept: (name: string) => boolean): readonly string[] {
  if (!existsSync(root)) return [];
  return readdirSync(root)
    .filter(accept)
    .map((name) => join(root, name, "bin"));
}
