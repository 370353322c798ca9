/**
 * Debian's builds of PgBouncer, whichever Debian this is: each lies in `.tools` with its libraries, behind a script. Tests have no
 * network, so the runner makes them first. `bun test/support/pooler/pgbouncer.ts` does so too, and prints the program of Debian 13.
 * Where they cannot be made, the tests use the machine's PgBouncer, if guacamole supports its version.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { findPgBouncer } from "../../../src/postgres/pooler/pgbouncer.ts";
import { fetchDebianProgram } from "../hosts/debian-program.ts";
import { isWanted, NEWEST_PGBOUNCER } from "../runner/newest-companions.ts";
import { ROOT } from "../source-tree.ts";

/** Debian 13 has 1.24. Debian 12 has 1.18, which is too old. */
export const SUITES = ["trixie", "bookworm"] as const;
type Suite = (typeof SUITES)[number] | "unstable";

const TESTED: Suite = isWanted(NEWEST_PGBOUNCER) ? "unstable" : "trixie";

/** Below the clone. It can be copied as a whole. */
export const pgBouncerDirectory = (suite: Suite = TESTED): string => `.tools/pgbouncer-${suite}`;

const INSTALLED = await findPgBouncer(null, process.env["PATH"] ?? "");

export function pgBouncerProgram(suite: Suite = TESTED): string {
  const unpacked = join(ROOT, pgBouncerDirectory(suite), "pgbouncer");
  return suite === "trixie" && INSTALLED.ok && !existsSync(unpacked) ? INSTALLED.value.program : unpacked;
}

/** The minor release that the tests use, such as 24. */
export function pgBouncerMinor(): number {
  return Number(/ 1\.(\d+)/.exec(Bun.spawnSync([pgBouncerProgram(), "--version"]).stdout.toString())?.[1]);
}

/** Why the tests of the pooler cannot run. Null: they can. */
export function whyNoPgBouncer(suite: Suite = TESTED): string | null {
  if (existsSync(pgBouncerProgram(suite))) return null;
  return suite === "trixie"
    ? "there is no PgBouncer 1.24 or later: install one, or run as root with the package mmdebstrap"
    : `there is no PgBouncer of Debian ${suite} in .tools: root gets it with the package mmdebstrap`;
}

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap says. */
export function fetchPgBouncers(): void {
  for (const suite of SUITES) fetchDebianProgram(suite, "/usr/sbin/pgbouncer");
}

if (import.meta.main) {
  fetchPgBouncers();
  process.stdout.write(`${whyNoPgBouncer() ?? pgBouncerProgram()}\n`);
}
