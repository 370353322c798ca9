/** A WAL directory of its own stays where it is when a member is built anew. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d with a WAL directory of its own",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;
    let walDirectory: string;
    const link = () => join(m2.paths.dataDirectory, "pg_wal");

    const clone = (replace: string | null) =>
      m2.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(1),
        timelines: [],
        source: m1.upstream,
        replace,
      });
    const stop = () => m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    const streams = async () => {
      await m2.follow(m1, epoch(1));
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
    };

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      [m1, m2] = await Promise.all([farm.add("m1"), farm.add("m2")]);
      walDirectory = join(dirname(m2.paths.dataDirectory), "wal-disk", "wal");
      await m1.ask({
        kind: "initdb",
        clusterId: CLUSTER_ID,
        options: { encoding: "UTF8", locale: "C.UTF-8", walSegmentMb: 4 },
      });
      await farm.installCertificates(m1);
      await farm.installCertificates(m2);
      const settings = m1.settings();
      await m1.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
      await m1.ask({ kind: "start", epoch: epoch(1) });
      await m1.probed("standby");
      await m1.ask({ kind: "promote", epoch: epoch(1), timelines: [], needsLease: false });
      await m1.probed("primary", ({ timeline }) => timeline === 2);
      await m1.probe.provision(WAIT_MS_MAX);
      await m1.probe.checkpoint(WAIT_MS_MAX);
      await clone(null);
      expect(lstatSync(link()).isDirectory()).toBe(true);
      m2.runAsOwner(["mkdir", "-p", dirname(walDirectory)]);
      m2.runAsOwner(["mv", link(), walDirectory]);
      m2.runAsOwner(["ln", "-s", walDirectory, link()]);
      await streams();
    });

    afterAll(() => farm.remove());

    test("a clone keeps its WAL in the same place, and the old data keeps its own until it is removed", async () => {
      await stop();
      writeFileSync(join(walDirectory, "of-the-old-one"), "");
      const cloned = await clone("because");
      expect(cloned.hasAside).toBe(true);
      expect(readlinkSync(link())).toBe(walDirectory);
      expect(existsSync(join(walDirectory, "of-the-old-one"))).toBe(false);
      expect(readlinkSync(join(m2.paths.asideDirectory, "pg_wal"))).toBe(`${walDirectory}.aside`);
      expect(existsSync(join(`${walDirectory}.aside`, "of-the-old-one"))).toBe(true);
      await streams();
      expect(readdirSync(walDirectory).some((name) => /^[0-9A-F]{24}$/.test(name))).toBe(true);
      await m2.ask({ kind: "discard-aside" });
      expect(readdirSync(dirname(walDirectory))).toEqual(["wal"]);
    });

    test("if a supervisor ends between the steps, the next one completes them", async () => {
      for (const isOldMoved of [false, true]) {
        await stop();
        await clone("because");
        await m2.endSupervisor("SIGTERM");
        // As after a crash: the data has changed places, the WAL has not, or not wholly.
        const { dataDirectory, asideDirectory, cloneMarkFile } = m2.paths;
        renameSync(walDirectory, `${walDirectory}.clone-tmp`);
        if (!isOldMoved) renameSync(`${walDirectory}.aside`, walDirectory);
        for (const [directory, to] of [
          [dataDirectory, `${walDirectory}.clone-tmp`],
          [asideDirectory, walDirectory],
        ] as const) {
          rmSync(join(directory, "pg_wal"));
          symlinkSync(to, join(directory, "pg_wal"));
        }
        writeFileSync(cloneMarkFile, JSON.stringify({ epoch: 1, timelines: [], walDirectory }));
        await m2.supervise();
        expect(readlinkSync(link())).toBe(walDirectory);
        expect(readlinkSync(join(asideDirectory, "pg_wal"))).toBe(`${walDirectory}.aside`);
        expect(readdirSync(dirname(walDirectory)).toSorted()).toEqual(["wal", "wal.aside"]);
        expect(existsSync(cloneMarkFile)).toBe(false);
        await streams();
      }
    });

    test("an interrupted clone leaves no files behind", async () => {
      await m2.endSupervisor("SIGTERM");
      mkdirSync(`${walDirectory}.clone-tmp`);
      await m2.supervise();
      expect(existsSync(`${walDirectory}.clone-tmp`)).toBe(false);
    });

    test("if nothing can be renamed beside it, as for a mount point, the WAL lies in a directory in there", async () => {
      await m2.ask({ kind: "discard-aside" });
      await stop();
      chmodSync(dirname(walDirectory), 0o555);
      await clone("because");
      expect(readlinkSync(link())).toBe(join(walDirectory, "wal"));
      await streams();
      await m2.ask({ kind: "discard-aside" });
      expect(readdirSync(walDirectory)).toEqual(["wal"]);
      chmodSync(dirname(walDirectory), 0o755);
    });
  },
);

for (const installation of postgresMajors())
  test.each([
    ["is writable", 0o755, true],
    ["is not writable", 0o555, false],
  ])(
    `PostgreSQL ${installation.major}: a rewind keeps the unarchived WAL, and the common WAL or warns, if the WAL directory's parent %s`,
    async (_how, mode, isKept) => {
      const farm = await PostgresFarm.create(installation);
      await using cleanup = new AsyncDisposableStack();
      cleanup.defer(() => farm.remove());
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      const m2 = await farm.addStandby("m2", m1);
      await m2.ask({ kind: "pledge", epoch: epoch(1) });
      await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
      await m2.probed("primary");
      await m2.probe.checkpoint(WAIT_MS_MAX);
      m1.sql("CREATE TABLE diverged ()");
      await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      const [link, disk] = [
        join(m1.paths.dataDirectory, "pg_wal"),
        join(dirname(m1.paths.dataDirectory), "wal-disk"),
      ];
      // Only m1 has this segment from before the fork, so pg_rewind removes it.
      const common = "000000010000000000000000";
      m1.runAsOwner(["truncate", "-s", "16M", join(link, common)]);
      m1.runAsOwner(["mkdir", disk]);
      m1.runAsOwner(["mv", link, disk]);
      m1.runAsOwner(["ln", "-s", join(disk, "pg_wal"), link]);
      // The supervisor makes these links before it starts a former primary.
      const unarchived = "000000010000000000000001";
      const retained = `${isKept ? join(disk, "pg_wal") : join(link, "wal")}.guacamole-unarchived`;
      const [archive, content] = [join(dirname(disk), "archive"), readFileSync(join(link, unarchived))];
      m1.runAsOwner(["mkdir", retained, archive]);
      m1.runAsOwner(["cp", join(link, unarchived), retained]);
      chmodSync(disk, mode);
      cleanup.defer(() => chmodSync(disk, 0o755));

      const fork = defined((await m2.look()).ancestors.at(-1), "m2 has left a timeline");
      const place = { source: m2.upstream, forkTimeline: fork.timeline, forkLsn: fork.endLsn };
      const rewind = { kind: "rewind", epoch: epoch(2), timelines: [], ...place } as const;
      if (!isKept) {
        // The rewind must not begin while the unarchived WAL cannot be copied out of its reach.
        m1.runAsOwner(["mkdir", "--mode=500", m1.paths.unarchivedDirectory]);
        expect(await m1.refusal(rewind)).toBe("unavailable");
        expect(readFileSync(join(retained, unarchived)).equals(content)).toBe(true);
        chmodSync(m1.paths.unarchivedDirectory, 0o700);
      }
      await m1.ask(rewind);
      expect(existsSync(join(link, common))).toBe(isKept);
      const log = readFileSync(m1.paths.supervisorLogFile, "utf8");
      expect(log.includes("supervisor.rewind.wal-not-kept")).toBe(!isKept);

      rmSync(join(link, unarchived), { force: true });
      const listed = async () => (await m1.answer({ kind: "list-unarchived-wal" })).unarchivedWal.files;
      expect(await listed()).toMatchObject([{ wal: unarchived }]);
      const commands = { archiveCommand: `cp %p ${archive}/%f`, restoreCommand: `cp ${archive}/%f %p` };
      await m1.ask({ kind: "archive-wal", wal: unarchived, ...commands });
      expect(readFileSync(join(archive, unarchived)).equals(content)).toBe(true);
      await m1.ask({ kind: "forget-wal", wal: unarchived });
      expect(await listed()).toEqual([]);
      expect([retained, m1.paths.unarchivedDirectory].filter(existsSync)).toEqual([]);
    },
  );
