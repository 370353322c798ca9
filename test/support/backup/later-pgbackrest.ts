/** Debian 13's pgBackRest, which knows PostgreSQL 18. Tests have no network, so the runner fetches it first. */
import { join } from "node:path";
import { fetchDebianProgram } from "../hosts/debian-program.ts";
import { ROOT } from "../source-tree.ts";

/** Below the clone. It can be copied as a whole. */
export const LATER_PGBACKREST_DIRECTORY = ".tools/pgbackrest-trixie";
export const LATER_PGBACKREST = join(ROOT, LATER_PGBACKREST_DIRECTORY, "pgbackrest");

/** The runner then puts it first in `PATH`, where all tests of pgBackRest find their program. */
export function wantsLaterPgBackRest(environment: Readonly<Record<string, string | undefined>>): boolean {
  return environment["GUACAMOLE_TEST_PGBACKREST"] === "later";
}

/** Does nothing where it cannot be done. */
export function fetchLaterPgBackRest(): void {
  fetchDebianProgram("trixie", "/usr/bin/pgbackrest");
}
