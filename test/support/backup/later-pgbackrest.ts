/** Debian 13's pgBackRest, which knows PostgreSQL 18. Tests have no network, so the runner fetches it first. */
import { join } from "node:path";
import { fetchDebianProgram } from "../hosts/debian-program.ts";
import { isWanted, NEWEST_PGBACKREST } from "../runner/newest-companions.ts";
import { ROOT } from "../source-tree.ts";

/** Below the clone. It can be copied as a whole. */
export const LATER_PGBACKREST_DIRECTORY = ".tools/pgbackrest-trixie";
export const LATER_PGBACKREST = join(ROOT, LATER_PGBACKREST_DIRECTORY, "pgbackrest");

/** The directory that the runner puts first in `PATH`, where all tests of pgBackRest find their program. Null: the machine's release is wanted. */
export function wantedPgBackRest(environment: Readonly<Record<string, string | undefined>>): string | null {
  if (isWanted(NEWEST_PGBACKREST, environment)) return NEWEST_PGBACKREST.directory;
  return environment[NEWEST_PGBACKREST.variable] === "later" ? LATER_PGBACKREST_DIRECTORY : null;
}

/** Does nothing where it cannot be done. */
export function fetchLaterPgBackRest(): void {
  fetchDebianProgram("trixie", "/usr/bin/pgbackrest");
}
