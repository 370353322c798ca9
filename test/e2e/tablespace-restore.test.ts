/** A cluster with tablespaces is backed up and restored, again and again. Each member has a disk of its own under the same path. */
import { expect } from "bun:test";
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../src/api/backup-documents.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { locationsOf } from "../../src/postgres/backup-tablespaces.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../support/cluster-life.ts";
import { MountNamespace } from "../support/mount-namespace.ts";
import { postgresMajors } from "../support/postgres-majors.ts";
import { bareEnvironment } from "../support/tested-binary.ts";

const { uid, gid } = postgresUser();
const PGBACKREST = Bun.which("pgbackrest");
/** Debian's pgBackRest knows Debian's PostgreSQL, and not each later major. */
const debians = postgresMajors().find(({ binDirectory }) => binDirectory.startsWith("/usr/lib/postgresql/"));
const TABLESPACES = ["fast", "gone"];
const ROWS = "select count(*) || ' ' || sum(n) from account";

/** Where every member sees its own disk. */
const diskOf = ({ cluster }: ClusterLife) => join(cluster.root, "disk");

function makeOwned(path: string): string {
  mkdirSync(path);
  chownSync(path, uid, gid);
  return path;
}

function clusterWithDisks(installation = newestPostgres()) {
  const hosts = [0, 1, 2].map(() => ({ address: "127.0.0.1", enter: [] as string[] }));
  const cluster = makeCluster(3, installation, hosts);
  const [disk, backups] = [makeOwned(join(cluster.root, "disk")), makeOwned(join(cluster.root, "backups"))];
  for (const [at, { directory, configPath }] of cluster.members.entries()) {
    const own = makeOwned(join(directory, "disk"));
    for (const name of [...TABLESPACES, "late"]) makeOwned(join(own, name));
    const script = 'mount --bind "$1" "$2" && shift 2 && exec "$@"';
    hosts[at]?.enter.push("unshare", "--mount", "sh", "-c", script, "sh", own, disk);
    const config = readFileSync(configPath, "utf8");
    writeFileSync(configPath, config.replace("[postgres]\n", `[postgres]\nbackup-dir = "${backups}"\n`));
  }
  return cluster;
}

async function onPrimary(life: ClusterLife, ...statements: readonly string[]): Promise<void> {
  for (const statement of statements)
    expect(await life.sql(await life.primary(), statement)).not.toContain("ERROR");
}

async function archiveAndFill(life: ClusterLife, push: string, get: string): Promise<void> {
  await life.command(
    "config",
    "set",
    "archive_mode=on",
    `archive_command=${push}`,
    `restore_command=${get}`,
    "--restart",
  );
  await life.untilWhole();
  await onPrimary(
    life,
    ...TABLESPACES.map((name) => `create tablespace ${name} location '${join(diskOf(life), name)}'`),
    "create table account tablespace fast as select generate_series(1, 1000) as n",
    "create table old tablespace gone as select 7 as n",
  );
}

/** Changes rows before a restore point and after it. @returns those at the point. */
async function passPoint(life: ClusterLife, name: string): Promise<string> {
  await onPrimary(life, "insert into account select n + 1 from account limit 100");
  const primary = await life.primary();
  const rows = await life.sql(primary, ROWS);
  await onPrimary(life, `select pg_create_restore_point('${name}')`, "update account set n = n * 2");
  const wal = await life.sql(primary, "select pg_walfile_name(pg_switch_wal())");
  await life.until(`${wal} is archived`, async () => {
    return (await life.sql(primary, `select last_archived_wal >= '${wal}' from pg_stat_archiver`)) === "t";
  });
  return rows;
}

async function makeBackup(life: ClusterLife): Promise<string> {
  const { backups } = JSON.parse(
    await life.command("backup", "create", "--output", "json"),
  ) as BackupsDocument;
  expect(backups.at(-1)?.isVerified).toBe(true);
  return backups.at(-1)?.path ?? "";
}

/** The places on a member's disk that have files of PostgreSQL's, as that member names them. */
function filledPlaces(life: ClusterLife, member: LocalMember): readonly string[] {
  return readdirSync(join(member.directory, "disk"), { recursive: true, encoding: "utf8" })
    .flatMap((path) => /^(.*)\/PG_[^/]+$/.exec(path)?.[1] ?? [])
    .map((place) => join(diskOf(life), place))
    .toSorted();
}

/** Restores and forgets. Then every member has these rows, and no tablespace but those of its data. */
async function restore(life: ClusterLife, rows: string, ...args: readonly string[]): Promise<void> {
  await life.command("restore", "begin", ...args, "--yes");
  await life.untilWhole();
  const restored = await life.primary();
  expect(filledPlaces(life, restored).length).toBeGreaterThan(locationsOf(restored.dataDirectory).size);
  await life.command("restore", "forget", restored.name, "--yes");
  for (const member of life.cluster.members) {
    await life.until(
      `${member.name} has no old data`,
      async () => !existsSync(`${member.dataDirectory}.aside`),
    );
    expect(await life.sql(member, ROWS)).toBe(rows);
    expect(filledPlaces(life, member)).toEqual([...locationsOf(member.dataDirectory).values()].toSorted());
  }
}

describeLife(
  "a cluster with tablespaces",
  () => clusterWithDisks(),
  (part) => {
    let backup = "";

    part("is backed up, and gets a dropped tablespace back", async (life) => {
      await life.bringUp();
      const archive = makeOwned(join(life.cluster.root, "archive"));
      await archiveAndFill(life, `test ! -f ${archive}/%f && cp %p ${archive}/%f`, `cp ${archive}/%f %p`);
      backup = await makeBackup(life);
      const rows = await passPoint(life, "first");
      await onPrimary(life, "drop table old", "drop tablespace gone");
      await restore(life, rows, "--to-name", "first", "--from", backup);
      for (const member of life.cluster.members)
        expect(await life.sql(member, "select n from old")).toBe("7");
    });

    part("is not called restorable beyond a tablespace that is newer than the backup", async (life) => {
      await onPrimary(life, `create tablespace late location '${join(diskOf(life), "late")}'`);
      await life.seen(
        "status asks for a backup",
        ({ archive }) => archive?.restorableNote?.includes("Make a new backup") === true,
      );
      await onPrimary(life, "drop tablespace late", "checkpoint");
    });

    part(
      "is restored from a backup of the restored data, to after a tablespace was dropped",
      async (life) => {
        backup = await makeBackup(life);
        await onPrimary(life, "drop table old", "drop tablespace gone");
        await restore(life, await passPoint(life, "second"), "--to-name", "second", "--from", backup);
        for (const { dataDirectory } of life.cluster.members) expect(locationsOf(dataDirectory).size).toBe(1);
      },
    );
  },
  MountNamespace.refusal(),
);

describeLife(
  "a cluster with tablespaces and pgBackRest",
  () => clusterWithDisks(debians),
  (part) => {
    const commandOf = ({ cluster }: ClusterLife) =>
      `${PGBACKREST} --config=${join(cluster.root, "pgbackrest.conf")} --stanza=orders`;
    const pgbackrest = async (life: ClusterLife, action: string) => {
      const { host, dataDirectory, socketDirectory, postgresPort } = await life.primary();
      const server = [
        `--pg1-path=${dataDirectory}`,
        `--pg1-socket-path=${socketDirectory}`,
        `--pg1-port=${postgresPort}`,
      ];
      const asOwner = ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups", "--"];
      const command = [...host.enter, ...asOwner, ...commandOf(life).split(" "), ...server, action];
      const run = Bun.spawnSync(command, { cwd: "/", env: bareEnvironment() });
      expect(run.success ? "" : `${run.stdout.toString()}${run.stderr.toString()}`).toBe("");
    };
    const bring = (life: ClusterLife, more: string) =>
      `${commandOf(life)} --pg1-path=%p --type=none ${more} restore`;
    let rows = "";

    part("changes nothing where the command leaves tablespaces in their old places", async (life) => {
      await life.bringUp();
      const { root } = life.cluster;
      const places = ["repo1-path", "log-path", "lock-path"].map(
        (key) => `${key}=${makeOwned(join(root, key))}\n`,
      );
      writeFileSync(
        join(root, "pgbackrest.conf"),
        `[global]\n${places.join("")}start-fast=y\n[orders]\npg1-user=postgres\n`,
      );
      await pgbackrest(life, "stanza-create");
      // Each host has its own configuration file, which names the member's data directory. Here they share one.
      const own = `${commandOf(life)} --pg1-path="$(pwd | sed 's/.restored$//')"`;
      await archiveAndFill(life, `${own} archive-push %p`, `${own} archive-get %f "%p"`);
      await pgbackrest(life, "backup");
      rows = await passPoint(life, "first");
      const primary = await life.primary();
      const present = await life.sql(primary, ROWS);
      for (const more of ["", "--delta"]) {
        const tried = await life.ask(
          primary,
          "restore",
          "begin",
          "--to-name",
          "first",
          "--command",
          bring(life, more),
          "--yes",
        );
        expect(tried.exitCode).not.toBe(0);
        expect(tried.stderr).toMatch(/unable to restore to path .* because it contains files/);
      }
      for (const member of life.cluster.members) expect(await life.sql(member, ROWS)).toBe(present);
    });

    part("is restored where the command brings them to %p.tablespaces", async (life) => {
      await restore(
        life,
        rows,
        "--to-name",
        "first",
        "--command",
        bring(life, "--tablespace-map-all=%p.tablespaces"),
      );
    });

    part("does not take tablespaces that the command has put into places that were free", async (life) => {
      const args = ["--to-name", "first", "--command", bring(life, ""), "--yes"];
      const tried = await life.ask(await life.primary(), "restore", "begin", ...args);
      expect(tried.exitCode).not.toBe(0);
      expect(tried.stderr).toContain("add --tablespace-map-all=%p.tablespaces");
      for (const member of life.cluster.members) expect(await life.sql(member, ROWS)).toBe(rows);
    });
  },
  PGBACKREST === null || debians === undefined
    ? "pgbackrest or Debian's PostgreSQL is missing"
    : MountNamespace.refusal(),
);
