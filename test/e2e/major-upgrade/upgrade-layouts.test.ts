/** A major upgrade of a cluster with a tablespace, a separate WAL directory, a witness, a damaged standby and an absent one. */
import { expect } from "bun:test";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  lstatSync,
  readdirSync,
  readlinkSync,
  renameSync,
  symlinkSync,
  truncateSync,
} from "node:fs";
import { join } from "node:path";
import { isWritableAndAllStreaming } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { NEWEST, UpgradedLife } from "../../support/major-upgrade/upgraded-life.ts";
import { allMajors } from "../../support/postgres/postgres-majors.ts";
import { regex, wording } from "../../support/wording/wording.ts";

/** The start of a command that sees a directory under another path. */
function seeing(directory: string, path: string): readonly string[] {
  return [
    "unshare",
    "--mount",
    "sh",
    "-c",
    'mount --bind "$1" "$2" && shift 2 && exec "$@"',
    "sh",
    directory,
    path,
  ];
}

/** Each member sees a disk of its own under the same path. */
function withDisks(): UpgradedLife {
  const hosts = [0, 1, 2, 3].map(() => ({ address: "127.0.0.1", enter: [] as string[] }));
  const life = new UpgradedLife(16, hosts.length, hosts);
  const disk = life.makeDirectory("disk");
  for (const [at, { name }] of life.cluster.members.entries())
    hosts[at]?.enter.push(...seeing(life.makeDirectory(`disk-${name}`), disk));
  appendFileSync(life.cluster.member("m4").configPath, "\n[tags]\nwitness = true\n");
  return life;
}

const membersOf = ({ cluster }: UpgradedLife) => ["m1", "m2", "m3"].map((name) => cluster.member(name));
let contents = "";

/** Of m2, which is stopped. */
function setChecksums({ cluster, from }: UpgradedLife, option: "--enable" | "--disable"): void {
  const program = join(allMajors().find(({ major }) => major === from)?.binDirectory ?? "", "pg_checksums");
  const { uid, gid } = postgresUser();
  const { dataDirectory } = cluster.member("m2");
  const asOwner = ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
  const enter = seeing(join(cluster.root, "disk-m2"), join(cluster.root, "disk"));
  const run = Bun.spawnSync([...enter, ...asOwner, program, option, "--no-sync", dataDirectory]);
  expect(run.exitCode, run.stderr.toString()).toBe(0);
}

/** The contents of m2 differ, on purpose. */
function untilSecondStreams(life: UpgradedLife) {
  return life.seen("m2 streams", (seen) =>
    isWritableAndAllStreaming({
      ...seen,
      members: seen.members.filter(({ name }) => name === "m1" || name === "m2"),
    }),
  );
}

/** Beside the data, the WAL and in the tablespaces. */
function leftOnAnyDisk({ cluster: { root }, leftOvers }: UpgradedLife): readonly string[] {
  const places = ["disk-m1", "disk-m2", "wal-disk", "wal-disk/wal"];
  const names = places.flatMap((place) => readdirSync(join(root, place)));
  return [...leftOvers, ...names.filter((name) => name.includes("upgrade"))];
}

describeStory(
  "a major upgrade of an uncommon cluster",
  withDisks,
  (part) => {
    part("a standby without checksums is refused", async (life) => {
      const { cluster } = life;
      await life.form();
      await cluster.initialize();
      await life.fill(
        `CREATE TABLESPACE other LOCATION '${join(cluster.root, "disk")}'`,
        "ALTER TABLE orders SET TABLESPACE other",
        'CREATE DATABASE "odd=name \'" TABLESPACE other',
        // No later WAL record repairs the damage below.
        "VACUUM (FREEZE, ANALYZE) parts_1",
        "CHECKPOINT",
      );
      await life.startWriting();
      contents = await life.contentsOf(cluster.member("m1"));
      const m2 = cluster.member("m2");
      const file = await life.sql(cluster.member("m1"), "SELECT pg_relation_filepath('parts_1')");
      await life.expectWhole(16, contents, membersOf(life));
      await life.command("member", "stop", "m2");
      truncateSync(join(m2.dataDirectory, file), 8_192);
      const wal = join(life.makeDirectory("wal-disk"), "wal");
      renameSync(join(m2.dataDirectory, "pg_wal"), wal);
      symlinkSync(wal, join(m2.dataDirectory, "pg_wal"));
      setChecksums(life, "--disable");
      await life.command("member", "start", "m2");
      await untilSecondStreams(life);
      await life.seen("status tells", ({ warnings }) =>
        JSON.stringify(warnings).includes(wording("data-checksums-are-on-for-and-off", "m2")),
      );
      expect((await life.upgrade()).stderr).toMatch(
        regex`${wording("has-no-data-checksums", "m2")}.*--clone m2. ${wording("apply-upgrade-nothing-was-changed")}`,
      );
      await life.command("member", "stop", "m2");
      setChecksums(life, "--enable");
      await life.command("member", "start", "m2");
      await untilSecondStreams(life);
    });

    part("a member that is absent has to be named", async (life) => {
      const { cluster } = life;
      await cluster.killEverything(cluster.member("m3"));
      await life.until("it is refused", async () =>
        (await life.upgrade("--dry-run")).stderr.includes(
          wording("clone-gives-it-new-copy", "m3", wording("draft-upgrade-does-not-answer")),
        ),
      );
      expect((await life.upgrade("--clone", "m2,m3")).stderr).toContain(wording("commits-need-standby", "1"));
    });

    part("the dry run finds a tablespace in which the standby could not link", async (life) => {
      const disk = join(life.cluster.root, "disk-m2");
      chmodSync(disk, 0o500);
      const { stderr } = await life.upgrade("--clone", "m3", "--dry-run");
      chmodSync(disk, 0o700);
      expect(stderr).toContain(
        wording("decide-upgrade-on", "m2", wording("trial-of-standbys-step-fails", "EACCES")),
      );
      await life.until("nothing is left", async () => leftOnAnyDisk(life).length === 0);
    });

    part("a rehearsal uses each disk, and leaves nothing there after a kill", async (life) => {
      const { root } = life.cluster;
      // As inside a mount that belongs to root.
      chmodSync(join(root, "wal-disk"), 0o500);
      const id = await life.beginUpgrade("--clone", "m3", "--rehearse");
      const copy = `${life.cluster.member("m2").dataDirectory}.upgrade-rehearsal/old`;
      await life.until("the backup has begun", async () => existsSync(join(copy, "backup_label")));
      // That of a large database lasts for many WAL files. This one may be over already.
      const found = Bun.spawnSync(["pgrep", "--oldest", "--full", `pg_basebackup --pgdata=${copy}`]);
      const signalBackup = (signal: string) => Bun.spawnSync(["sh", "-c", `kill -${signal} ${found.stdout}`]);
      signalBackup("STOP");
      for (let file = 0; file < 8; file++)
        await life.sql(
          life.cluster.member("m1"),
          "SELECT pg_logical_emit_message(true, 'a', 'b'), pg_switch_wal()",
        );
      signalBackup("CONT");
      const rehearsed = [
        "wal-disk/wal/wal.upgrade-rehearsal/wal/archive_status",
        "disk-m2/guacamole-upgrade-rehearsal",
      ];
      await life.until("the copy is on each disk", async () =>
        rehearsed.every((path) => existsSync(join(root, path))),
      );
      await life.until(
        "its WAL has moved",
        async () => lstatSync(join(copy, "pg_wal"), { throwIfNoEntry: false })?.isSymbolicLink() === true,
      );
      const moved = readdirSync(join(root, "wal-disk/wal/wal.upgrade-rehearsal/wal"));
      expect(moved.filter((name) => name.length === 24).length).toBeLessThan(4);
      process.kill(life.cluster.supervisorPid(life.cluster.member("m2")) ?? Number.NaN, "SIGKILL");
      expect((await life.ended(id)).status).toBe("failed");
      await life.until("nothing is left", async () => leftOnAnyDisk(life).length === 0);
      chmodSync(join(root, "wal-disk"), 0o700);
      await untilSecondStreams(life);
    });

    part("the standby copies the file that differs, and all keep their places", async (life) => {
      const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
      expect(await life.upgrade("--clone", "m3", "--rehearse")).toMatchObject({ exitCode: 0 });
      await life.until("nothing is left", async () => leftOnAnyDisk(life).length === 0);
      const { exitCode, stderr } = await life.upgrade("--clone", "m3");
      expect({ exitCode, stderr }).toEqual({
        exitCode: 0,
        stderr: expect.stringContaining(wording("and-copied-that-differed", "1")),
      });
      expect(stderr).toContain(wording("there-will-be-no-way"));
      await life.expectWhole(NEWEST.major, contents, [m1, m2]);
      expect(life.clones).toEqual([0, 1, 1, 0]);
      await life.until("the old data is gone", async () => life.leftOvers.length === 0);
      const { root } = life.cluster;
      expect(readlinkSync(join(m2.dataDirectory, "pg_wal"))).toBe(join(root, "wal-disk", "wal"));
      expect(readdirSync(join(root, "wal-disk"))).toEqual(["wal"]);
      for (const name of ["m1", "m2"])
        expect(readdirSync(join(root, `disk-${name}`))).toEqual([
          expect.stringContaining(`PG_${NEWEST.major}_`),
        ]);
    });

    part("the absent member comes back with the old major, and is cloned", async (life) => {
      await life.cluster.start(life.cluster.member("m3"));
      await life.expectWhole(NEWEST.major, contents, membersOf(life));
      expect(life.clones).toEqual([0, 1, 2, 0]);
      await life.until("its old data is gone", async () => life.leftOvers.length === 0);
    });
  },
  MountNamespace.refusal(),
);
