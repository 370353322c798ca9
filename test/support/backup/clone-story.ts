/** Standbys are cloned from backups, with either tool. Each member has a disk of its own for tablespaces, under the same path. */
import { expect } from "bun:test";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { directoryArchiveCommands } from "../../../src/cluster/backup/archive-setting.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, stateDirectoryOf } from "../cluster-life.ts";
import { archiveOf, type BackupTool, makeOwned } from "./backup-tools.ts";

const ROWS = "select count(*) || ' ' || sum(n) from account";

export const diskOf = ({ cluster }: ClusterLife) => join(cluster.root, "disk");
/** While this file exists, the archive hangs for a clone. */
export const gateOf = ({ cluster }: ClusterLife) => join(cluster.root, "gate");

/** The same, but the command does not end when it is killed, as on a network file system that is gone. */
export const hardGateOf = (life: ClusterLife) => `${gateOf(life)}-hard`;

/** At each fetch of a clone: how many WAL files its copy has. */
export const countsOf = ({ cluster }: ClusterLife) => join(cluster.root, "counts", "wal");

export function clusterWithDisks(tool: BackupTool) {
  const hosts = [0, 1, 2].map(() => ({ address: "127.0.0.1", enter: [] as string[] }));
  const cluster = tool.makeCluster(hosts);
  makeOwned(join(cluster.root, "counts"));
  const disk = makeOwned(join(cluster.root, "disk"));
  for (const [at, { directory }] of cluster.members.entries()) {
    const own = makeOwned(join(directory, "disk"));
    for (const name of ["fast", "gone", "late"]) makeOwned(join(own, name));
    const script = 'mount --bind "$1" "$2" && shift 2 && exec "$@"';
    hosts[at]?.enter.push("unshare", "--mount", "sh", "-c", script, "sh", own, disk);
  }
  return cluster;
}

export async function onPrimary(life: ClusterLife, ...statements: readonly string[]): Promise<void> {
  for (const statement of statements)
    expect(await life.sql(await life.primary(), statement)).not.toContain("ERROR");
}

/** A cluster with an archive, two tablespaces, and `cloneFrom: backup`. Its primaries keep no WAL, and log each base backup. */
export async function setUpForClones(life: ClusterLife, tool: BackupTool): Promise<void> {
  await life.bringUp();
  await tool.setUp(life);
  const spec = JSON.parse(await life.command("spec", "export", "--output", "json"));
  await life.command("backup", "set", "--clone-from", "backup");
  const written = /"restore_command":("(?:[^"\\]|\\.)*")/.exec(JSON.stringify(spec))?.[1];
  // The export has the setting in place of its commands.
  const get =
    written === undefined ? directoryArchiveCommands(archiveOf(life)).restore_command : JSON.parse(written);
  const gated = `case $PWD in *.from-backup) ls pg_wal | grep -c ^0 >> ${countsOf(life)}; while [ -e ${gateOf(life)} ]; do sleep 0.1; done; setsid sh -c 'while [ -e ${hardGateOf(life)} ]; do sleep 0.1; done';; esac; ${get}`;
  await life.command("topology", "set", "--member-slots", "no");
  await life.command(
    "config",
    "set",
    "wal_keep_size=0",
    "max_wal_size=8MB",
    "min_wal_size=8MB",
    "log_replication_commands=on",
    `restore_command=${gated}`,
  );
  await onPrimary(
    life,
    ...["fast", "gone"].map((name) => `create tablespace ${name} location '${join(diskOf(life), name)}'`),
    "create table account tablespace fast as select generate_series(1, 1000) as n",
    "create table old tablespace gone as select 7 as n",
  );
}

/** Fills so many WAL files, which the primary archives and removes. @returns their names. */
export async function writeWal(life: ClusterLife, files: number): Promise<readonly string[]> {
  const primary = await life.primary();
  const names: string[] = [];
  while (names.length < files) {
    await onPrimary(life, "insert into account select n + 1 from account limit 100");
    names.push(await life.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)"));
  }
  await life.until("the WAL is archived, and all standbys have it", async () => {
    const isDone = `select last_archived_wal >= '${names.at(-1)}' and (select bool_and(pg_walfile_name(flush_lsn) > '${names.at(-1)}') from pg_stat_replication) from pg_stat_archiver`;
    return (await life.sql(primary, isDone)) === "t";
  });
  await onPrimary(life, "checkpoint");
  expect(readdirSync(join(primary.dataDirectory, "pg_wal"))).not.toContain(names[0]);
  return names;
}

/** How many base backups the members' servers have sent to clones. */
export function baseBackupsSent({ cluster }: ClusterLife): number {
  const logs = cluster.members.map((each) =>
    readFileSync(join(stateDirectoryOf(each), "postgresql.log"), "utf8"),
  );
  return logs.join("").split("command: BASE_BACKUP ( LABEL 'pg_basebackup base backup'").length - 1;
}

export async function aStandby(life: ClusterLife): Promise<LocalMember> {
  const [standby] = await life.standbys();
  if (standby === undefined) throw new Error("there is no standby");
  return standby;
}

/** @returns the log of the operation. */
export async function reinit(
  life: ClusterLife,
  { name }: LocalMember,
  ...options: readonly string[]
): Promise<string> {
  const operation = JSON.parse(
    await life.command("member", "reinit", name, "--yes", "--output", "json", ...options),
  );
  return operation.log.map(({ message }: { message: string }) => message).join("\n");
}

/** The member has the primary's rows, and nothing of a copy is left beside its data. */
export async function expectEqual(life: ClusterLife, member: LocalMember): Promise<void> {
  await life.untilWhole();
  await onPrimary(life, "update account set n = n + 1");
  const rows = await life.sql(await life.primary(), ROWS);
  await life.until(`${member.name} has ${rows}`, async () => (await life.sql(member, ROWS)) === rows);
  await life.until("the former data is removed", async () => !existsSync(`${member.dataDirectory}.aside`));
  for (const left of [`${member.dataDirectory}.from-backup`, join(stateDirectoryOf(member), "clone")])
    expect(existsSync(left)).toBe(false);
  expect(readdirSync(join(member.directory, "disk", "fast"))).toHaveLength(1);
}

/** Begins a clone that hangs at the archive. @returns what `status` shows of it. */
export async function beginHeldClone(
  life: ClusterLife,
  { name }: LocalMember,
  gate = gateOf(life),
): Promise<string> {
  writeFileSync(gate, "");
  await life.command("member", "reinit", name, "--yes", "--no-wait");
  await life.seen(`${name} waits for the archive`, ({ members }) =>
    members.some((each) => each.name === name && each.work?.phase.includes("archive") === true),
  );
  return (await life.ask(await life.primary(), "status")).stdout;
}

export function openGate(life: ClusterLife): void {
  rmSync(gateOf(life));
}
