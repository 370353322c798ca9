/**
 * Says where a complete PostgreSQL is: `bun test/support/postgres/find-postgres.ts` prints one `bin` directory (the newest major
 * found on this machine, or PostgreSQL 18 from conda-forge where there is none), `--all` brings 16, 17 and 18 as well and
 * prints every one, a line each.
 */

import { accessSync, constants, readdirSync, realpathSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { canFetchPostgres, fetchPostgres } from "./fetch-postgres.ts";

export interface FoundPostgres {
  readonly major: number;
  readonly binDirectory: string;
}

/** All of these in one directory make an installation that guacamole can work with, and the demo load. */
const PROGRAMS = [
  "postgres",
  "initdb",
  "pg_basebackup",
  "pg_rewind",
  "pg_controldata",
  "pgbench",
  "psql",
] as const;

const LEAST_MAJOR = 15;
const DEFAULT_MAJOR = "18";
const FETCHED_MAJORS: readonly string[] = ["16", "17", "18"];
/** A complete run of the tests has all of these. */
export const REQUIRED_MAJORS: readonly number[] = [LEAST_MAJOR, ...FETCHED_MAJORS.map(Number)];
const PACKAGED_ROOT = "/usr/lib/postgresql";

/**
 * The complete installations among `directories`, newest major first, each once.
 *
 * @param readVersion what `postgres --version` in that directory says; null where it does not run.
 */
export function choosePostgres(
  directories: readonly string[],
  isComplete: (directory: string) => boolean,
  readVersion: (directory: string) => string | null,
): readonly FoundPostgres[] {
  const found = new Map<string, FoundPostgres>();
  for (const binDirectory of directories) {
    if (found.has(binDirectory) || !isComplete(binDirectory)) continue;
    const major = Number(/\(PostgreSQL\) (\d+)/.exec(readVersion(binDirectory) ?? "")?.[1] ?? Number.NaN);
    if (major >= LEAST_MAJOR) found.set(binDirectory, { major, binDirectory });
  }
  return [...found.values()].sort((a, b) => b.major - a.major);
}

/** Null: every major that guacamole is tested with is among them. */
export function whyNotAllMajors(found: readonly { readonly major: number }[]): string | null {
  const missing = REQUIRED_MAJORS.filter((wanted) => !found.some(({ major }) => major === wanted));
  if (missing.length === 0) return null;
  return `there is no PostgreSQL ${missing.join(", ")}: install micromamba, and run 'bun test/support/postgres/fetch-postgres.ts ${missing.join(" ")}'`;
}

/** Every complete PostgreSQL that the machine brings itself: the distribution's directories, then PATH. */
export function findPostgres(): readonly FoundPostgres[] {
  return choosePostgres([...packagedDirectories(), ...pathDirectories()], hasAllPrograms, askVersion);
}

function packagedDirectories(): readonly string[] {
  try {
    return readdirSync(PACKAGED_ROOT).map((major) => join(PACKAGED_ROOT, major, "bin"));
  } catch {
    return []; // Not a Debian machine, or no PostgreSQL package: nothing is there to be found.
  }
}

/** A link such as /usr/local/bin/postgres leads to the directory where its companions are. */
function pathDirectories(): readonly string[] {
  const directories = (process.env["PATH"] ?? "").split(":").filter((directory) => directory !== "");
  return directories.flatMap((directory) => {
    const program = join(directory, "postgres");
    return isExecutable(program) ? [directory, dirname(realpathSync(program))] : [];
  });
}

function hasAllPrograms(directory: string): boolean {
  return PROGRAMS.every((program) => isExecutable(join(directory, program)));
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

function askVersion(directory: string): string | null {
  const result = Bun.spawnSync([join(directory, "postgres"), "--version"], { stderr: "ignore" });
  return result.success ? result.stdout.toString() : null;
}

function bring(major: string): string {
  return fetchPostgres(major, resolve(import.meta.dir, "../../../.tools"));
}

function say(text: string): void {
  process.stderr.write(`postgres: ${text}\n`);
}

function main(wantsAll: boolean): void {
  const found = findPostgres();
  const newest = found[0];
  if (!canFetchPostgres()) {
    if (newest === undefined)
      throw new Error(
        `there is no complete PostgreSQL ${LEAST_MAJOR} or newer on this machine. Install it (Debian: apt-get install postgresql), or install micromamba, which then brings it from conda-forge`,
      );
    if (wantsAll)
      say(
        `only ${found.map(({ major }) => major).join(" and ")} from this machine; with micromamba installed, ${FETCHED_MAJORS.join(", ")} come from conda-forge`,
      );
  }
  if (!wantsAll) {
    if (newest === undefined)
      say(`none of ${LEAST_MAJOR} or newer is complete here; bringing ${DEFAULT_MAJOR} from conda-forge`);
    process.stdout.write(`${newest?.binDirectory ?? bring(DEFAULT_MAJOR)}\n`);
    return;
  }
  const brought = canFetchPostgres() ? FETCHED_MAJORS.map(bring) : [];
  process.stdout.write([...found.map(({ binDirectory }) => binDirectory), ...brought, ""].join("\n"));
}

if (import.meta.main) {
  try {
    main(process.argv.includes("--all"));
  } catch (error) {
    process.stderr.write(`find-postgres: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  }
}
