/**
 * Debian's build of the newest major that guacamole is tested with, which conda-forge does not have yet. Only a run that names this major gets it.
 * `bun test/support/postgres/latest-postgres.ts` unpacks it, and prints its `bin` directory.
 */
import { join } from "node:path";
import { fetchDebianTree } from "../hosts/debian-program.ts";
import { ROOT } from "../source-tree.ts";

export const LATEST_MAJOR = 19;
const PACKAGE = `postgresql-${LATEST_MAJOR}`;
const PROGRAMS = `/usr/lib/postgresql/${LATEST_MAJOR}/bin`;

const directoryIn = (clone: string): string => join(clone, ".tools", `debian-${PACKAGE}`);

export const LATEST_BIN = join(directoryIn(ROOT), PROGRAMS);

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap says. */
export function fetchLatestPostgres(clone = ROOT): void {
  fetchDebianTree(directoryIn(clone), PACKAGE, PROGRAMS);
}

if (import.meta.main) {
  fetchLatestPostgres();
  process.stdout.write(`${LATEST_BIN}\n`);
}
