/** Data with many files is synced disk by disk, and a rewind of it is durable all the same. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdirSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { SYNCFS_FILES_MIN, shouldUseSyncfs } from "../../../src/postgres/file-system-sync.ts";
import { movedSpareSegmentNames } from "../../../src/postgres/wal/spare-segments.ts";
import { FreezableDisk, freezeRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";

const refusal = freezeRefusal();
const METHOD = "SHOW recovery_init_sync_method";

function addFiles(server: TestServer): void {
  const script = `mkdir "$1" && cd "$1" && seq ${SYNCFS_FILES_MIN} | xargs touch`;
  server.runAsOwner(["sh", "-c", script, "sh", join(server.paths.dataDirectory, "many")]);
}

for (const installation of postgresMajors())
  describe.skipIf(refusal !== null)(
    `PostgreSQL ${installation.major}${refusal === null ? "" : ` (${refusal})`}`,
    () => {
      let farm: PostgresFarm;
      let disk: FreezableDisk;
      let m1: TestServer;
      let m2: TestServer;

      const stop = () => m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });

      beforeAll(async () => {
        farm = await PostgresFarm.create(installation);
        disk = farm.freezableDiskFor("m1", 512);
        m1 = await farm.addPrimary("m1");
        await m1.probe.provision(WAIT_MS_MAX);
        m1.sql("CREATE TABLE kept AS SELECT generate_series(1, 50000) AS x, 0 AS version");
        m2 = await farm.addStandby("m2", m1);
      });
      afterAll(() => farm.remove());

      test("few files are synced one by one", () => {
        expect(m1.sql(METHOD)).toBe("fsync");
      });

      test("a rewind outlasts a power cut right after it, and the spare WAL is deleted later", async () => {
        for (const server of [m1, m2]) addFiles(server);
        await m2.ask({ kind: "pledge", epoch: epoch(1) });
        await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
        await m2.probed("primary");
        await m2.probe.checkpoint(WAIT_MS_MAX);
        m2.sql("UPDATE kept SET version = 2 WHERE x <= 10");
        m1.sql("UPDATE kept SET version = 1");
        const last = m1.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
        await stop();
        const wal = join(m1.paths.dataDirectory, "pg_wal");
        const spare = [..."ABCDEF"].map((digit) => `${last.slice(0, -2)}F${digit}`);
        m1.runAsOwner(["truncate", "-r", join(wal, last), ...spare.map((name) => join(wal, name))]);

        const fork = defined((await m2.look()).ancestors.at(-1), "m2 has left a timeline");
        const place = { source: m2.upstream, forkTimeline: fork.timeline, forkLsn: fork.endLsn };
        await m1.ask({ kind: "rewind", epoch: epoch(2), timelines: [], ...place });
        FreezableDisk.die(disk.directory);
        await m1.endSupervisor("SIGKILL");
        await FreezableDisk.revive(disk.directory);
        await m1.supervise();

        expect((await m1.look()).needsClone).toBeNull();
        await m1.follow(m2, epoch(2));
        await m1.ask({ kind: "start", epoch: epoch(2) });
        await m1.isStreaming();
        expect(m1.sql(METHOD)).toBe("syncfs");
        const versions = "SELECT version, count(*) FROM kept GROUP BY 1 ORDER BY 1";
        expect(m1.sql(versions)).toBe("0|49990\n2|10");
        expect((await m1.forks())[0]?.transactionCount).toBe(1);
        await untilTrue("the spare files are deleted", async () => movedSpareSegmentNames(wal).length === 0);
        expect(readdirSync(wal).filter((name) => spare.includes(name))).toEqual([]);
      });

      test("an operator's method holds", async () => {
        await stop();
        const settings = m1.settings({ parameters: { recovery_init_sync_method: "fsync" } });
        await m1.ask({ kind: "configure", epoch: epoch(2), timelines: [], settings });
        await m1.ask({ kind: "start", epoch: epoch(2) });
        await m1.probed("standby");
        expect(m1.sql(METHOD)).toBe("fsync");
      });

      test("an old kernel, a disk inside the data and a tablespace on another file system rule it out", async () => {
        await stop();
        const { dataDirectory } = m1.paths;
        const suits = (kernel = "5.10.0-33-amd64") => shouldUseSyncfs(dataDirectory, kernel);
        expect([await suits(), await suits("5.7.19"), await suits("4.18.0-553.el8")]).toEqual([
          true,
          false,
          false,
        ]);

        const inside = FreezableDisk.mount(join(dataDirectory, "inside"));
        expect(await suits().finally(() => inside.unmount())).toBe(false);

        mkdirSync(join(disk.directory, "disks"));
        const other = TinyDisk.mount(join(disk.directory, "disks", "other"), 1);
        const link = join(dataDirectory, "pg_tblspc", "20000");
        symlinkSync(other.directory, link);
        expect(await suits().finally(() => other.unmount())).toBe(false);
        rmSync(link);
        expect(await suits()).toBe(true);
      });
    },
  );
