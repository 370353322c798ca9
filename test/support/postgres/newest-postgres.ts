/**
 * Debian's build of the newest major that guacamole is tested with, which conda-forge does not have yet. Only a run with
 * `GUACAMOLE_TEST_POSTGRES=newest` gets it. `bun test/support/postgres/newest-postgres.ts` unpacks it, and prints its `bin` directory.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { NEWEST_TESTED_MAJOR } from "../../../src/cluster/members/tested-majors.ts";
import { fetchDebianTree } from "../hosts/debian-program.ts";
import { ROOT } from "../source-tree.ts";

const PACKAGE = `postgresql-${NEWEST_TESTED_MAJOR}`;
const PROGRAMS = `/usr/lib/postgresql/${NEWEST_TESTED_MAJOR}/bin`;

const directoryIn = (clone: string): string => join(clone, ".tools", `debian-${PACKAGE}`);

export const NEWEST_BIN = join(directoryIn(ROOT), PROGRAMS);

export function wantsNewestPostgres(environment: Readonly<Record<string, string | undefined>>): boolean {
  return environment["GUACAMOLE_TEST_POSTGRES"] === "newest";
}

/** As Debian's build names itself. @throws {Error} if it is missing: an earlier major must not pass for it. */
export function newestBuild(): string {
  if (!existsSync(NEWEST_BIN))
    throw new Error(`there is no ${PACKAGE} in .tools: root gets it with the package mmdebstrap`);
  return Bun.spawnSync([join(NEWEST_BIN, "postgres"), "--version"])
    .stdout.toString()
    .trim();
}

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap says. */
export function fetchNewestPostgres(clone = ROOT): void {
  fetchDebianTree(directoryIn(clone), PACKAGE, PROGRAMS);
}

if (import.meta.main) {
  fetchNewestPostgres();
  process.stdout.write(`${NEWEST_BIN}\n`);
}
