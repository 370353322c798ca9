/** A cluster with tablespaces is backed up and restored, again and again. Each member has a disk of its own under the same path. */
import { expect } from "bun:test";
import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { tablespaceLocationsOf } from "../../../src/postgres/backup/backup-tablespaces.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { wording } from "../../support/wording/wording.ts";

const { uid, gid } = postgresUser();
const TABLESPACES = ["fast", "gone"];
const ROWS = "select count(*) || ' ' || sum(n) from account";

/** Where every member sees its own disk. */
const diskOf = ({ cluster }: ClusterLife) => join(cluster.root, "disk");

function makeOwned(path: string): string {
  mkdirSync(path);
  chownSync(path, uid, gid);
  return path;
}

function clusterWithDisks() {
  const hosts = [0, 1, 2].map(() => ({ address: "127.0.0.1", enter: [] as string[] }));
  const cluster = makeCluster(3, newestPostgres(), hosts);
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
  const wal = await life.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)");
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
  expect(filledPlaces(life, restored).length).toBeGreaterThan(
    tablespaceLocationsOf(restored.dataDirectory).size,
  );
  await life.command("restore", "forget", restored.name, "--yes");
  for (const member of life.cluster.members) {
    await life.until(
      `${member.name} has no old data`,
      async () => !existsSync(`${member.dataDirectory}.aside`),
    );
    expect(await life.sql(member, ROWS)).toBe(rows);
    expect(filledPlaces(life, member)).toEqual(
      [...tablespaceLocationsOf(member.dataDirectory).values()].toSorted(),
    );
  }
}

describeLife(
  "a cluster with tablespaces",
  clusterWithDisks,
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
        ({ archive }) => archive?.restorableNote?.includes(wording("make-new-backup")) === true,
      );
      await onPrimary(life, "drop tablespace late", "checkpoint");
    });

    part(
      "is restored from a backup of the restored data, to after a tablespace was dropped",
      async (life) => {
        backup = await makeBackup(life);
        await onPrimary(life, "drop table old", "drop tablespace gone");
        await restore(life, await passPoint(life, "second"), "--to-name", "second", "--from", backup);
        for (const { dataDirectory } of life.cluster.members)
          expect(tablespaceLocationsOf(dataDirectory).size).toBe(1);
      },
    );

    part("keeps a separate WAL directory, unless its disk lacks room for two", async (life) => {
      const primary = await life.primary();
      const [roomy, tight] = life.cluster.members.filter((each) => each !== primary) as [
        LocalMember,
        LocalMember,
      ];
      const linkOf = ({ dataDirectory }: LocalMember) => join(dataDirectory, "pg_wal");
      for (const member of [roomy, tight]) {
        await life.command("member", "stop", member.name);
        const wal = join(makeOwned(join(member.directory, "wal-disk")), "wal");
        renameSync(linkOf(member), wal);
        symlinkSync(wal, linkOf(member));
        await life.command("member", "start", member.name);
        await life.untilWhole();
      }
      const from = ["--to-name", "third", "--from", await makeBackup(life)];
      const rows = await passPoint(life, "third");
      await life.command("config", "set", "max_wal_size=1000TB");
      await life.command("restore", "begin", ...from, "--member", tight.name, "--only-recover");
      expect(await life.command("restore", "status")).toContain(wording("its-wal-stays-in-data"));
      await life.command("restore", "forget", tight.name, "--yes");
      await life.command("config", "set", "max_wal_size=64MB");
      await restore(life, rows, ...from, "--member", roomy.name);
      expect(realpathSync(linkOf(roomy))).toBe(join(roomy.directory, "wal-disk", "wal"));
      expect(readdirSync(join(roomy.directory, "wal-disk"))).toEqual(["wal"]);
    });
  },
  MountNamespace.refusal(),
);
