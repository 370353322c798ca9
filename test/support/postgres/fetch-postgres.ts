/**
 * Brings a complete PostgreSQL into `.tools/postgresql-<major>/`: conda-forge's build, by micromamba, without root.
 * `bun test/support/postgres/fetch-postgres.ts 17 18`.
 */

import { spawnSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

/** Written last: without it an installation was interrupted. */
const STAMP = ".complete";

/** Whether this machine has what brings PostgreSQL. */
export function canFetchPostgres(): boolean {
  return Bun.which("micromamba") !== null;
}

/**
 * Makes `<toolsDirectory>/postgresql-<major>/` stand there, complete, with the newest minor release; does nothing if it does.
 * An installation knows the path it was made for, and cannot be moved or copied.
 *
 * @returns its `bin` directory.
 * @throws {Error} saying what could not be had and what to do.
 */
export function fetchPostgres(major: string, toolsDirectory: string): string {
  return fetchFromConda(`postgresql-${major}`, [`postgresql=${major}`], toolsDirectory);
}

/** The same for any packages of conda-forge, in the directory `name`. */
export function fetchFromConda(name: string, packages: readonly string[], toolsDirectory: string): string {
  const target = join(toolsDirectory, name);
  const binDirectory = join(target, "bin");
  if (existsSync(join(target, STAMP))) return binDirectory;

  rmSync(target, { recursive: true, force: true });
  const result = spawnSync(
    "micromamba",
    [
      ...["create", "--yes", "--quiet", "--root-prefix", join(toolsDirectory, "micromamba")],
      ...["--prefix", target, "--override-channels", "--channel", "conda-forge", ...packages],
    ],
    // Nothing is written into the user's home.
    { encoding: "utf8", env: { ...process.env, MAMBA_REGISTER_ENVS: "false" } },
  );
  if (result.error !== undefined)
    throw new Error(`micromamba could not be started (${result.error.message}); install it to get ${name}`);
  if (result.status !== 0) {
    throw new Error(
      `micromamba could not install ${packages.join(" ")}; is conda-forge reachable?\n${result.stderr}${result.stdout}`,
    );
  }
  writeFileSync(join(target, STAMP), "");
  return binDirectory;
}

if (import.meta.main) {
  const majors = process.argv.slice(2);
  if (majors.length === 0) {
    process.stderr.write("usage: bun test/support/postgres/fetch-postgres.ts MAJOR…   (15 or newer)\n");
    process.exit(2);
  }
  const toolsDirectory = resolve(import.meta.dir, "../../../.tools");
  for (const major of majors) {
    try {
      process.stdout.write(`PostgreSQL ${major}: ${fetchPostgres(major, toolsDirectory)}\n`);
    } catch (error) {
      process.stderr.write(`fetch-postgres: ${error instanceof Error ? error.message : String(error)}\n`);
      process.exit(1);
    }
  }
}
