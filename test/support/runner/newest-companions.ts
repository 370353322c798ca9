/**
 * The newest releases of the programs that guacamole works with. Their sources move on, so a run says which build it got. Tests have no network, so
 * the runner fetches them first, and only for a run that asks for one.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fetchDebianProgram } from "../hosts/debian-program.ts";
import { fetchFromConda } from "../postgres/fetch-postgres.ts";
import { ROOT } from "../source-tree.ts";

type Environment = Readonly<Record<string, string | undefined>>;

export interface Companion {
  /** With the value `newest` it chooses this release. */
  readonly variable: string;
  /** Below the clone. */
  readonly directory: string;
  /** Below the directory. */
  readonly program: string;
  readonly fetch: () => void;
}

export const NEWEST_PGBACKREST: Companion = {
  variable: "GUACAMOLE_TEST_PGBACKREST",
  directory: ".tools/pgbackrest-unstable",
  program: "pgbackrest",
  fetch: () => fetchDebianProgram("unstable", "/usr/bin/pgbackrest"),
};

export const NEWEST_PGBOUNCER: Companion = {
  variable: "GUACAMOLE_TEST_PGBOUNCER",
  directory: ".tools/pgbouncer-unstable",
  program: "pgbouncer",
  fetch: () => fetchDebianProgram("unstable", "/usr/sbin/pgbouncer"),
};

export const NEWEST_HAPROXY: Companion = {
  variable: "GUACAMOLE_TEST_HAPROXY",
  directory: ".tools/haproxy-unstable",
  program: "haproxy",
  fetch: () => fetchDebianProgram("unstable", "/usr/sbin/haproxy"),
};

export const NEWEST_ANSIBLE: Companion = {
  variable: "GUACAMOLE_TEST_ANSIBLE",
  directory: ".tools/ansible-core",
  program: "bin/ansible-playbook",
  fetch: () => void fetchFromConda("ansible-core", ["ansible-core"], join(ROOT, ".tools")),
};

export const COMPANIONS: readonly Companion[] = [
  NEWEST_PGBACKREST,
  NEWEST_PGBOUNCER,
  NEWEST_HAPROXY,
  NEWEST_ANSIBLE,
];

const MATRIX = "docs/reference/support-matrix.md";

export function isWanted({ variable }: Companion, environment: Environment = process.env): boolean {
  return environment[variable] === "newest";
}

/** @returns a sentence that names the build. @throws {Error} if there is none. */
export function fetchNewest({ variable, directory, program, fetch }: Companion): string {
  fetch();
  const path = join(ROOT, directory, program);
  if (!existsSync(path)) throw new Error(`there is no ${path}: root gets it with the package mmdebstrap`);
  const { stdout, stderr } = Bun.spawnSync([path, "--version"], {
    env: { ...process.env, LC_ALL: "C.UTF-8" },
  });
  const [build, version] = /^.*?(\d+\.\d[\d.]*).*$/m.exec(stdout.toString()) ?? [];
  if (version === undefined) throw new Error(`${path} tells no version: ${stderr.toString()}`);
  const isListed = readFileSync(join(ROOT, MATRIX), "utf8").includes(version);
  return `${variable}=newest is ${build}${isListed ? "" : `, which the support matrix in ${MATRIX} does not name yet`}`;
}
