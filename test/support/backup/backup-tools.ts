/** The two ways to back up a cluster whose members share one host. */
import { expect } from "bun:test";
import { appendFileSync, chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster, LocalMember, MemberHost } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, makeCluster, newestPostgres } from "../cluster-life.ts";
import { allMajors } from "../postgres/postgres-majors.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { wantedPgBackRest } from "./later-pgbackrest.ts";

export interface BackupTool {
  readonly name: string;
  /** Why it cannot run here. Null: it can. */
  readonly refusal: string | null;
  makeCluster(hosts?: readonly MemberHost[]): LocalCluster;
  /** Of a cluster that is up. */
  setUp(life: ClusterLife): Promise<void>;
  backUp(life: ClusterLife): Promise<void>;
}

export const archiveOf = ({ cluster }: ClusterLife) => join(cluster.root, "archive");

export function withBackupDirectory(cluster: LocalCluster): LocalCluster {
  const key = `backup-dir = "${makeOwned(join(cluster.root, "backups"))}"\n`;
  for (const { configPath } of cluster.members)
    writeFileSync(configPath, readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`));
  return cluster;
}

export const OWN_BACKUPS: BackupTool = {
  name: "guacamole's own backups",
  refusal: null,
  makeCluster(hosts) {
    return withBackupDirectory(makeCluster(3, newestPostgres(), hosts));
  },
  async setUp(life) {
    // Tests count WAL files, so none is closed by the clock.
    await life.command("config", "set", "archive_timeout=0");
    await life.command("backup", "set", "--archive-dir", makeOwned(archiveOf(life)), "--restart");
    await life.untilWhole();
  },
  async backUp(life) {
    await life.command("backup", "create");
  },
};

const PROGRAM = Bun.which("pgbackrest");
/** Debian's pgBackRest knows Debian's PostgreSQL, and not each later major. */
export const DEBIANS = allMajors().find(({ binDirectory }) =>
  binDirectory.startsWith("/usr/lib/postgresql/"),
);

const WANTED = wantedPgBackRest(process.env);
/** The machine's release must not pass for another one, which the runner has put first in `PATH`. */
const IS_MISSING = PROGRAM === null || !PROGRAM.includes(WANTED ?? "");

export const PGBACKREST: BackupTool = {
  name: "pgBackRest",
  refusal: IS_MISSING || DEBIANS === undefined ? "pgbackrest or Debian's PostgreSQL is missing" : null,
  makeCluster(hosts) {
    const cluster = makeCluster(3, DEBIANS, hosts);
    addPgBackRest(cluster);
    return cluster;
  },
  async setUp(life) {
    pgbackrest(life, await life.primary(), "stanza-create");
    // Each host has its own configuration file, which names the member's data directory. Here they share one.
    const own = `${commandOf(life)} --pg1-path="$(pwd | sed 's/.restored$//')"`;
    await archiveBy(life, `${own} archive-push %p`, `${own} archive-get %f "%p"`);
  },
  async backUp(life) {
    await life.command("backup", "create");
  },
};

/** The tools that a test tries in turn. A run with another pgBackRest would learn nothing new from guacamole's own backups. */
export const BACKUP_TOOLS: readonly BackupTool[] = [
  ...(WANTED === null ? [OWN_BACKUPS] : []),
  ...(process.env["GUACAMOLE_TEST_PGBACKREST"] === "none" ? [] : [PGBACKREST]),
];

const otherPrograms = new WeakMap<LocalCluster, string>();

/** Makes it the tool of each host. @param program absent: the one in `PATH`. */
export function addPgBackRest(cluster: LocalCluster, program?: string): void {
  const { root } = cluster;
  const places = ["repo1-path", "log-path", "lock-path", "spool-path"].map(
    (key) => `${key}=${makeOwned(join(root, `pgbackrest-${key}`))}`,
  );
  const lines = [
    "[global]",
    ...places,
    "start-fast=y",
    "compress-type=lz4",
    "[orders]",
    "pg1-user=postgres",
    "",
  ];
  writeFileSync(join(root, "pgbackrest.conf"), lines.join("\n"));
  const section = `[backup]\ntool = "pgbackrest"\nstanza = "orders"\nconfig-file = "${root}/pgbackrest.conf"\n`;
  const other = program === undefined ? "" : `program = "${program}"\n`;
  if (program !== undefined) otherPrograms.set(cluster, program);
  for (const { configPath } of cluster.members) appendFileSync(configPath, `\n${section}${other}`);
}

async function archiveBy(life: ClusterLife, archiveCommand: string, restoreCommand: string): Promise<void> {
  const commands = [`archive_command=${archiveCommand}`, `restore_command=${restoreCommand}`];
  await life.command("config", "set", "archive_mode=on", ...commands, "--restart");
  await life.untilWhole();
}

/** In place of `OWN_BACKUPS.setUp`: commands that a user wrote. */
export function archiveByCp(life: ClusterLife): Promise<void> {
  const archive = makeOwned(archiveOf(life));
  return archiveBy(life, `test ! -f ${archive}/%f && cp %p ${archive}/%f`, `cp ${archive}/%f %p`);
}

export function makeOwned(directory: string): string {
  const { uid, gid } = postgresUser();
  mkdirSync(directory, { mode: 0o700 });
  chownSync(directory, uid, gid);
  return directory;
}

export const commandOf = ({ cluster }: ClusterLife) =>
  `${otherPrograms.get(cluster) ?? PROGRAM} --config=${join(cluster.root, "pgbackrest.conf")} --stanza=orders`;

/** As its system user, for this member. It must succeed. */
export function pgbackrest(life: ClusterLife, member: LocalMember, ...args: readonly string[]): void {
  const connection = [`--pg1-socket-path=${member.socketDirectory}`, `--pg1-port=${member.postgresPort}`];
  const server = [`--pg1-path=${member.dataDirectory}`, ...(args.includes("restore") ? [] : connection)];
  const { uid, gid } = postgresUser();
  const command = [...commandOf(life).split(" "), ...server, ...args];
  const run = Bun.spawnSync(command, { uid, gid, cwd: "/", env: bareEnvironment() });
  const errors = run.success ? "" : `${run.stdout.toString()}${run.stderr.toString()}`;
  expect({ args, errors }).toEqual({ args, errors: "" });
}
