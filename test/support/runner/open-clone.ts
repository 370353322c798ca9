/**
 * Started by root, the tests with a real PostgreSQL run programs and sources of this repository as PostgreSQL's system user,
 * who cannot read a clone in root's home, or one that was made under `umask 077`. They run in an open copy of it then.
 */

import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { join, relative } from "node:path";
import { type PostgresUser, postgresUser, succeedsAs } from "../../../src/demo/postgres-user.ts";
import { createReachableDirectory } from "../../../src/demo/reachable.ts";
import { APPLICATIONS_DIRECTORY } from "../applications/install.ts";
import { LATER_PGBACKREST_DIRECTORY } from "../backup/later-pgbackrest.ts";
import { SEAWEEDFS_DIRECTORY } from "../backup/s3-store.ts";
import { GENERATORS_DIRECTORY } from "../generated-clients/install.ts";
import { EMULATOR_DIRECTORY } from "../hosts/arm64-emulator.ts";
import { debianBase } from "../hosts/debian-base.ts";
import { STOCK_IMAGES } from "../hosts/stock-images.ts";
import { pgBouncerDirectory, SUITES } from "../pooler/pgbouncer.ts";
import { fetchPostgres } from "../postgres/fetch-postgres.ts";
import { fetchNewestPostgres, NEWEST_BIN } from "../postgres/newest-postgres.ts";
import { fetchOlderMinor, OLDER_MINOR } from "../postgres/older-minor.ts";
import { binWithPgvector, fetchPgvector, PGVECTOR } from "../postgres/pgvector.ts";
import { PATRONI_DIRECTORY } from "../site/patroni-programs.ts";
import { ROOT } from "../source-tree.ts";
import { NEIGHBOURS_DIRECTORY } from "../status/patroni-neighbours.ts";
import { removeAfterExit } from "./janitor.ts";
import { NEWEST_ANSIBLE, NEWEST_HAPROXY, NEWEST_PGBACKREST, NEWEST_PGBOUNCER } from "./newest-companions.ts";

export interface Clone {
  readonly directory: string;
  /** Where something that lies in our clone lies in this one; what lies elsewhere stays there. */
  readonly locate: (path: string) => string;
  readonly remove: () => void;
}

/** Ours, as it is. */
export const ownClone: Clone = { directory: ROOT, locate: (path) => path, remove: () => {} };
/** One file of each hand that makes a clone: git or tar, the installation of packages, the build. */
const SPOTS = [
  "test/support/postgres/postgres-supervise.ts",
  "node_modules/postgres/package.json",
  "dist/guacamole",
];
/** History, caches, reports: nothing of them is run. */
const NOT_COPIED: readonly string[] = [".git", ".tools", "coverage"];
/** Only root reads them. Without the history and Debian, the tests of upgrades and of the manual would be skipped. */
const LINKED: readonly string[] = [
  ".git",
  ".tools/micromamba",
  ".tools/arm64",
  ".tools/site",
  ".tools/notices",
  SEAWEEDFS_DIRECTORY,
  EMULATOR_DIRECTORY,
  APPLICATIONS_DIRECTORY,
  GENERATORS_DIRECTORY,
  NEIGHBOURS_DIRECTORY,
  NEWEST_ANSIBLE.directory,
  relative(ROOT, debianBase(12)),
  relative(ROOT, debianBase(13)),
  relative(ROOT, STOCK_IMAGES),
];
const BUN = ".tools/node_modules";
const FETCHED = "postgresql-";

/**
 * Our clone where PostgreSQL's user can read it, else a copy that has to be removed.
 *
 * @throws {Error} saying what is missing, and what to do.
 */
export function openClone(): Clone {
  if (process.getuid?.() !== 0) return ownClone;
  const user = postgresUser();
  if (isOpenTo(user)) return ownClone;
  process.stdout.write(
    `tests: ${ROOT} is closed to the user '${user.name}': the tests run in an open copy\n`,
  );
  const directory = createReachableDirectory(user, "guacamole-clone-");
  removeAfterExit(directory);
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  try {
    const sources = readdirSync(ROOT).filter((name) => !NOT_COPIED.includes(name));
    mkdirSync(join(directory, ".tools"));
    for (const path of [...sources, BUN]) run(["cp", "-R", join(ROOT, path), join(directory, path)]);
    for (const path of LINKED) symlinkSync(join(ROOT, path), join(directory, path));
    // Out of the same cache, since an installation cannot be copied.
    for (const major of fetchedMajors()) fetchPostgres(major, join(directory, ".tools"));
    if (existsSync(NEWEST_BIN)) fetchNewestPostgres(directory);
    if (existsSync(OLDER_MINOR.binDirectory)) fetchOlderMinor(join(directory, ".tools"));
    if (existsSync(binWithPgvector(PGVECTOR.to))) fetchPgvector(join(directory, ".tools"));
    for (const path of [
      ...SUITES.map(pgBouncerDirectory),
      LATER_PGBACKREST_DIRECTORY,
      NEWEST_PGBACKREST.directory,
      NEWEST_PGBOUNCER.directory,
      NEWEST_HAPROXY.directory,
      relative(ROOT, PATRONI_DIRECTORY),
    ].filter((each) => existsSync(join(ROOT, each))))
      run(["cp", "-R", join(ROOT, path), join(directory, path)]);
    run(["chmod", "-R", "go=rX", directory]);
  } catch (error) {
    remove();
    throw error;
  }
  return { directory, locate: (path) => locateIn(directory, path), remove };
}

function isOpenTo(user: PostgresUser): boolean {
  const servers = fetchedMajors().map((major) => join(".tools", `${FETCHED}${major}`));
  const files = [...SPOTS, BUN, ...servers]
    .map((path) => join(ROOT, path))
    .filter((file) => existsSync(file));
  return (
    files.every((file) => succeedsAs(user, ["test", "-r", file])) &&
    succeedsAs(user, [process.execPath, "--version"])
  );
}

function fetchedMajors(): readonly string[] {
  const names = readdirSync(join(ROOT, ".tools"));
  return names.filter((name) => name.startsWith(FETCHED)).map((name) => name.slice(FETCHED.length));
}

function locateIn(directory: string, path: string): string {
  const inside = relative(ROOT, path);
  return inside.startsWith("..") ? path : join(directory, inside);
}

function run(command: readonly string[]): void {
  const done = Bun.spawnSync([...command], { stderr: "pipe" });
  if (!done.success) throw new Error(done.stderr.toString().trim());
}
