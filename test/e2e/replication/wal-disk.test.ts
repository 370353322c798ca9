/** `[postgres] wal-disk` through a cluster's life. All members share one disk, so each has the WAL of others beside its own. */
import { expect } from "bun:test";
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { examineWalDisk } from "../../../src/doctor/wal-disk.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { wordingLike } from "../../support/wording/wording.ts";

const { uid, gid, name: user } = postgresUser();
const older = postgresMajors().find(({ major }) => major === newestPostgres().major - 1);
const diskOf = ({ cluster }: Pick<ClusterLife, "cluster">) => join(cluster.root, "wal disk");
const linkOf = ({ dataDirectory }: LocalMember) => join(dataDirectory, "pg_wal");
const walOf = (member: LocalMember) => realpathSync(linkOf(member));
const doctor = (life: ClusterLife, { dataDirectory: dataDir }: LocalMember) =>
  examineWalDisk({ dataDir, walDisk: diskOf(life), user });

function makeOwned(path: string): string {
  mkdirSync(path, { recursive: true });
  chownSync(path, uid, gid);
  return path;
}

function clusterWithDisk() {
  const cluster = makeCluster(3, older);
  mkdirSync(join(makeOwned(diskOf({ cluster })), "lost+found"), { mode: 0o700 });
  const keys = `wal-disk = "${diskOf({ cluster })}"\nbackup-dir = "${makeOwned(join(cluster.root, "backups"))}"\n`;
  for (const { configPath } of cluster.members)
    writeFileSync(
      configPath,
      readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${keys}`),
    );
  return cluster;
}

async function untilOnlyWalInUse(life: ClusterLife): Promise<void> {
  const wals = life.cluster.members.map(walOf);
  expect(wals.map(dirname)).toEqual(wals.map(() => diskOf(life)));
  const expected = ["lost+found", ...wals.map((wal) => basename(wal))].toSorted();
  await life.untilNoneOf("nothing else is on the WAL disk", async () =>
    readdirSync(diskOf(life)).filter((name) => !expected.includes(name)),
  );
  expect(readdirSync(diskOf(life)).toSorted()).toEqual(expected);
}

async function damageStandby(life: ClusterLife, damage: (member: LocalMember) => void): Promise<LocalMember> {
  const [member] = (await life.standbys()) as [LocalMember];
  await life.cluster.killEverything(member);
  damage(member);
  await life.cluster.start(member);
  return member;
}

function loseAllData(member: LocalMember): void {
  for (const directory of [walOf(member), member.dataDirectory]) rmSync(directory, { recursive: true });
}

async function reinit(life: ClusterLife, member: LocalMember): Promise<void> {
  await life.command("member", "reinit", member.name, "--yes");
  await life.untilWhole();
}

describeLife("a cluster with a WAL disk", clusterWithDisk, (part) => {
  part("initdb and the first clones use it", async (life) => {
    await life.bringUp();
    await untilOnlyWalInUse(life);
    expect(doctor(life, await life.primary())[0]).toMatchObject({ state: "good" });
  });

  part(
    "after the loss of a data directory, the old WAL stays as it is, and doctor names it",
    async (life) => {
      let [oldWal, names] = ["", [] as string[]];
      const member = await damageStandby(life, (each) => {
        oldWal = walOf(each);
        names = readdirSync(oldWal);
        rmSync(each.dataDirectory, { recursive: true });
      });
      await reinit(life, member);
      expect(walOf(member)).not.toBe(oldWal);
      expect(readdirSync(oldWal)).toEqual(names);
      expect(doctor(life, member)[1]?.detail).toContain(oldWal);
      expect(doctor(life, member)[1]?.detail).not.toContain(walOf(member));
      rmSync(oldWal, { recursive: true });
      await untilOnlyWalInUse(life);
    },
  );

  part("a clone waits while the disk cannot be used, and status says why", async (life) => {
    const member = await damageStandby(life, (each) => {
      rmSync(walOf(each), { recursive: true });
      expect(doctor(life, each)[0]?.detail).toContain("is a broken link");
      renameSync(each.dataDirectory, `${each.dataDirectory}-lost`);
      chmodSync(diskOf(life), 0o500);
    });
    const rebuilding = reinit(life, member);
    await life.until("status names the disk", async () =>
      (await life.command("status")).includes(`${diskOf(life)} is not writable`),
    );
    chmodSync(diskOf(life), 0o700);
    await rebuilding;
    await untilOnlyWalInUse(life);
  });

  part("WAL inside the data directory stays there until a clone, as doctor says", async (life) => {
    const member = await damageStandby(life, (each) => {
      const wal = walOf(each);
      rmSync(linkOf(each));
      renameSync(wal, linkOf(each));
    });
    await life.untilWhole();
    expect(lstatSync(linkOf(member)).isDirectory()).toBe(true);
    expect(doctor(life, member)[0]).toMatchObject({ state: "doubtful" });
    await reinit(life, member);
    await untilOnlyWalInUse(life);
  });

  part("a restore on a host without data uses it, and a restore test does not", async (life) => {
    await life.command(
      "backup",
      "set",
      "--archive-dir",
      makeOwned(join(life.cluster.root, "archive")),
      "--restart",
    );
    await life.untilWhole();
    await life.command("backup", "create");
    await life.command("backup", "rehearse");
    await untilOnlyWalInUse(life);
    const member = await damageStandby(life, loseAllData);
    const begin = ["restore", "begin", "--latest", "--member", member.name];
    await life.command(...begin, "--only-recover");
    expect(readdirSync(diskOf(life)).filter((name) => name.endsWith(".restored"))).toHaveLength(1);
    await life.command("restore", "forget", member.name, "--yes");
    expect(readdirSync(diskOf(life)).filter((name) => name.endsWith(".restored"))).toEqual([]);
    await life.command(...begin, "--yes");
    await life.untilWhole();
    expect(await life.primary()).toBe(member);
    await untilOnlyWalInUse(life);
  });

  part("a clone from a backup uses it", async (life) => {
    await life.command("backup", "set", "--clone-from", "backup");
    await life.command("backup", "create");
    const member = await damageStandby(life, loseAllData);
    const operation = await life.command("member", "reinit", member.name, "--yes", "--output", "json");
    expect(operation).toMatch(wordingLike("is-cloned-from-backup", /2\S+/));
    await life.untilWhole();
    await untilOnlyWalInUse(life);
  });

  if (older !== undefined)
    part("a major upgrade keeps it", async (life) => {
      const wals = life.cluster.members.map(walOf);
      await life.command("postgres", "upgrade", "--to", `${older.major + 1}`, "--way-back", "0s", "--yes");
      await life.untilWhole();
      expect(life.cluster.members.map(walOf)).toEqual(wals);
    });
});
