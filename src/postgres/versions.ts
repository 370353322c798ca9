/** Finds the PostgreSQL installations on this host, and chooses the one that suits the data. */
import { constants, existsSync, readdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { NEWEST_TESTED_MAJOR, OLDEST_MAJOR, whyUntested } from "../cluster/members/tested-majors.ts";
import { mayAccess } from "../disk/may-access.ts";
import { runBlocking, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";

/** A complete PostgreSQL installation that is new enough. */
export interface Installation {
  readonly binDirectory: string;
  /** The full version, for example `15.18`. */
  readonly version: string;
  readonly major: number;
}

const PROGRAMS = ["postgres", "initdb", "pg_basebackup", "pg_rewind", "pg_controldata"] as const;

/** Returns the required programs that are missing in `binDirectory`, or cannot be executed. */
export function missingPrograms(binDirectory: string): readonly string[] {
  return PROGRAMS.filter((program) => !mayAccess(join(binDirectory, program), constants.X_OK));
}

/**
 * Checks whether an installation is complete and new enough.
 *
 * The error says what is missing and what to do.
 */
export function inspectInstallation(binDirectory: string): Result<Installation, string> {
  if (!existsSync(binDirectory)) {
    return err(
      `there is no directory ${binDirectory}; set postgres.bin-dir to where PostgreSQL's binaries are`,
    );
  }
  const missing = missingPrograms(binDirectory);
  if (missing.length > 0) {
    return err(
      `the PostgreSQL programs in ${binDirectory} are incomplete: ${missing.join(", ")} missing; ` +
        "install the complete server package (on Debian: postgresql-15; on Red Hat: postgresql15-server), or set postgres.bin-dir",
    );
  }
  const command = [join(binDirectory, "postgres"), "--version"];
  const result = runBlocking(command, { environment: { LC_ALL: "C" }, deadlineMs: SHORT_PROGRAM_MS_MAX });
  const version = result.ok ? parseServerVersion(result.value.stdout) : null;
  if (version === null) {
    const output = result.ok ? `${result.value.stdout}${result.value.stderr}`.trim() : result.error.message;
    return err(`${join(binDirectory, "postgres")} --version printed no version, but: ${output}`);
  }
  if (version.major < OLDEST_MAJOR) {
    return err(
      `PostgreSQL ${version.version} in ${binDirectory} is too old: ${OLDEST_MAJOR} or newer is needed; ` +
        "install a newer one, or set postgres.bin-dir",
    );
  }
  return ok({ binDirectory, ...version });
}

/**
 * Parses the output of `postgres --version`, such as `postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)`.
 * The version may also be a prerelease such as `19beta1`. Returns null for any other text.
 */
export function parseServerVersion(
  text: string,
): { readonly version: string; readonly major: number } | null {
  const match = /\(PostgreSQL\) (\d+)(\S*)/.exec(text);
  if (match === null) return null;
  const major = match[1] ?? "";
  return { version: `${major}${match[2] ?? ""}`, major: Number(major) };
}

/**
 * Searches for a complete installation in the directories of Debian's and Red Hat's packages, in PostgreSQL's
 * default directory, and in `path`, which has the form of `$PATH`.
 *
 * @param major the major version of the data, which is preferred. If it is null or not installed, the newest
 * tested version is chosen.
 */
function findInstallation(path: string, major: number | null): Result<Installation, string> {
  const candidates = [
    ...versionedDirectories("/usr/lib/postgresql", (name) => name),
    ...versionedDirectories("/usr", (name) => (name.startsWith("pgsql-") ? name : null)),
    "/usr/local/pgsql/bin",
    ...path.split(delimiter).filter((directory) => directory !== ""),
  ];
  const isBetter = (one: Installation, other: Installation | null) =>
    other === null || (other.major !== major && (one.major === major || one.major > other.major));
  let best: Installation | null = null;
  let untested: Installation | null = null;
  let firstError: string | null = null;
  for (const candidate of new Set(candidates)) {
    if (!existsSync(join(candidate, "postgres"))) continue;
    const found = inspectInstallation(candidate);
    if (!found.ok) firstError ??= found.error;
    else if (found.value.major !== major && whyUntested(found.value.major) !== null) untested ??= found.value;
    else if (isBetter(found.value, best)) best = found.value;
  }
  if (best !== null) return ok(best);
  if (untested !== null) return err(whyNotChosen(untested, major));
  return err(
    firstError ??
      `no PostgreSQL was found (looked in /usr/lib/postgresql, /usr/pgsql-*, /usr/local/pgsql and PATH); install ` +
        `PostgreSQL ${OLDEST_MAJOR} to ${NEWEST_TESTED_MAJOR}, or set postgres.bin-dir`,
  );
}

function whyNotChosen({ major, binDirectory }: Installation, dataMajor: number | null): string {
  return dataMajor === null
    ? `${whyUntested(major)}, and no other was found: install PostgreSQL ${NEWEST_TESTED_MAJOR}, or set postgres.bin-dir to ${binDirectory} to use ${major} anyway`
    : `the data is of PostgreSQL ${dataMajor}, and only ${major} was found (${binDirectory}): install PostgreSQL ${dataMajor}, or set postgres.bin-dir to where it is`;
}

/**
 * Returns the installation in `binDirectory`, unless the data needs another major version that is installed
 * too.
 *
 * @param binDirectory if null, the installation is found automatically.
 * @param major the major version of the data, or null if there is no data yet.
 */
export function installationOf(
  binDirectory: string | null,
  path: string,
  major: number | null,
): Result<Installation, string> {
  const configured = binDirectory === null ? null : inspectInstallation(binDirectory);
  // After a major upgrade to 18, the setting may still name /opt/postgresql/15/bin, which may be gone. So the
  // same path with the data's version is tried too.
  const siblingDirectory =
    major === null ? binDirectory : (binDirectory?.replace(/\d+(?=\/bin\/?$)/, `${major}`) ?? null);
  if (
    configured !== null &&
    (configured.ok
      ? (major ?? configured.value.major) === configured.value.major
      : siblingDirectory === binDirectory)
  )
    return configured;
  const found = findInstallation([siblingDirectory ?? "", path].join(delimiter), major);
  return configured === null || (found.ok && found.value.major === major) ? found : configured;
}

function versionedDirectories(root: string, accept: (name: string) => string | null): readonly string[] {
  if (!existsSync(root)) return [];
  return readdirSync(root)
    .filter((name) => accept(name) !== null)
    .map((name) => join(root, name, "bin"));
}
