/** Members whose tablespaces lie on disks of their own are cloned, cloned again and rewound. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import type { TimelineId } from "../../src/base/ids.ts";
import type { Lsn } from "../../src/base/lsn.ts";
import { usedBytesIn } from "../../src/disk/disk-space.ts";
import { chooseTablespaceCopyPaths, tablespacesOf } from "../../src/postgres/tablespaces.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { wording } from "../support/wording/wording.ts";

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d with a tablespace",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;
    /** Both members are on this host, so they share it: each has a directory of its own in there. */
    let location: string;

    const clone = (changes: Partial<{ replace: string; port: number; at: number }> = {}) =>
      ({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(changes.at ?? 1),
        timelines: [],
        source: { host: "127.0.0.1", port: changes.port ?? m1.port },
        replace: changes.replace ?? null,
      }) as const;
    const streams = async (at = 1) => {
      await m2.follow(m1, epoch(at));
      await m2.ask({ kind: "start", epoch: epoch(at) });
      await m2.isStreaming();
    };
    const placeOf = (dataDirectory: string) => {
      const [name = ""] = readdirSync(join(dataDirectory, "pg_tblspc"));
      return readlinkSync(join(dataDirectory, "pg_tblspc", name));
    };
    const places = () => readdirSync(location).toSorted();

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      [m1, m2] = await Promise.all([farm.addPrimary("m1"), farm.add("m2")]);
      await m1.probe.provision(WAIT_MS_MAX);
      await m1.probe.checkpoint(WAIT_MS_MAX);
      await farm.installCertificates(m2);
      location = join(dirname(m1.paths.dataDirectory), "fast=disk");
      m1.runAsOwner(["mkdir", "-p", join(location, "lost+found")]);
      expect(m1.sql(`CREATE TABLESPACE fast LOCATION '${location}'`)).toBe("");
      m1.sql("CREATE TABLE big TABLESPACE fast AS SELECT generate_series(1, 1000) AS x");
    });

    afterAll(() => farm.remove());

    test("it is cloned to a place of its own", async () => {
      await m2.ask(clone());
      expect(placeOf(m2.paths.dataDirectory)).toBe(join(location, "guacamole-1"));
      await streams();
      expect(m2.sql("SELECT count(*) FROM big")).toBe("1000");
    });

    test("it counts when the missing WAL is weighed against a clone", async () => {
      const { dataDirectory } = m2.paths;
      const toLsn = ((await usedBytesIn(dataDirectory)) + 2 ** 25) as Lsn;
      const missing = { timeline: 2 as TimelineId, ancestors: [], fromLsn: 0 as Lsn, toLsn };
      const fetch = () =>
        m2
          .ask({ kind: "fetch-wal", epoch: epoch(1), restoreCommand: "false", ...missing })
          .then(() => "", String);
      expect(await fetch()).toContain(wording("clone-copies-less"));
      const [tablespace = ""] = tablespacesOf(dataDirectory);
      const filler = join(tablespace, "filler");
      m2.runAsOwner(["fallocate", "-l", "64M", filler]);
      const refusal = await fetch();
      m2.runAsOwner(["rm", filler]);
      // The fetch has begun, and names the first file that the archive does not return.
      expect(refusal).toContain("000000020000000000000000");
    });

    test("a standby goes on where its clone could not begin", async () => {
      const before = await m2.postmasterPid();
      expect(await m2.refusal(clone({ replace: "because", port: 1 }))).toBe("program-failed");
      expect(await m2.postmasterPid()).toBe(before);
      await m2.isStreaming();
      expect(existsSync(m2.paths.clonePlacesFile)).toBe(false);
      expect(places()).toEqual(["guacamole-1", "lost+found", expect.stringMatching(/^PG_/)].toSorted());
    });

    test("a standby that streams is cloned again, without a free slot at the source, and keeps the old until that is discarded", async () => {
      const slots = Number(m1.sql("SHOW max_replication_slots"));
      m1.sql(`SELECT pg_create_physical_replication_slot('s' || n) FROM generate_series(1, ${slots}) n`);
      expect(await m2.ask(clone({ replace: "because" }))).toMatchObject({ hasAside: true, postmaster: null });
      m1.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots");
      expect(placeOf(m2.paths.dataDirectory)).toBe(join(location, "guacamole-2"));
      expect(placeOf(m2.paths.asideDirectory)).toBe(join(location, "guacamole-1"));
      await streams();
      await m2.ask({ kind: "discard-aside" });
      expect(places().filter((name) => name.startsWith("guacamole"))).toEqual(["guacamole-2"]);
      expect(m2.sql("SELECT count(*) FROM big")).toBe("1000");
      expect(m1.sql("SELECT count(*) FROM big")).toBe("1000");
    });

    test("what a copy that was cut short left there is removed, and nothing else of such a name", async () => {
      const [cutShort = "", kept = ""] = ["guacamole-1", "guacamole-3"].map((name) => join(location, name));
      const inUse = placeOf(m2.paths.dataDirectory);
      await m2.endSupervisor("SIGKILL");
      for (const place of [cutShort, kept]) m2.runAsOwner(["mkdir", "-p", join(place, "PG_99_1")]);
      m2.runAsOwner([
        "sh",
        "-c",
        'printf %s "$1" >"$2"',
        "sh",
        JSON.stringify([cutShort, inUse]),
        m2.paths.clonePlacesFile,
      ]);
      await m2.supervise();
      expect([cutShort, kept, inUse].map(existsSync)).toEqual([false, true, true]);
      await m2.isStreaming();
    });

    test("the place of a tablespace whose disk is not there is not free", () => {
      const { dataDirectory } = m2.paths;
      const missing = join(dirname(dataDirectory), "not mounted");
      const data = join(dirname(dataDirectory), "other");
      m2.runAsOwner(["mkdir", "-p", join(data, "pg_tblspc")]);
      m2.runAsOwner(["ln", "-s", join(missing, "guacamole-1"), join(data, "pg_tblspc", "1")]);
      expect(chooseTablespaceCopyPaths([missing], [data])).toEqual([[missing, join(missing, "guacamole-2")]]);
    });

    test("data that an operator has put aside keeps its tablespace when the member is cloned", async () => {
      await m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await m2.endSupervisor("SIGKILL");
      const kept = `${m2.paths.dataDirectory}.keep`;
      m2.runAsOwner(["mv", m2.paths.dataDirectory, kept]);
      const files = () => readdirSync(placeOf(kept), { recursive: true }).toSorted();
      const before = files();
      await m2.supervise();
      await m2.ask(clone());
      expect(existsSync(m2.paths.clonePlacesFile)).toBe(false);
      await m2.endSupervisor("SIGKILL");
      await m2.supervise();
      await streams();
      expect(placeOf(m2.paths.dataDirectory)).not.toBe(placeOf(kept));
      expect(files()).toEqual(before);
      expect(m2.sql("SELECT count(*) FROM big")).toBe("1000");
    });

    test("it is rewound in its place", async () => {
      const m3 = await farm.add("m3");
      await farm.installCertificates(m3);
      await m3.ask(clone());
      await m3.follow(m1, epoch(1));
      await m3.ask({ kind: "start", epoch: epoch(1) });
      await m3.isStreaming();
      await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      const promote = async (server: TestServer, at: number, timeline: number) => {
        await server.ask({ kind: "pledge", epoch: epoch(at - 1) });
        await server.ask({ kind: "promote", epoch: epoch(at), timelines: [], needsLease: false });
        await server.probed("primary", (primary) => primary.timeline === timeline);
        await server.probe.checkpoint(WAIT_MS_MAX);
      };
      await promote(m3, 2, 3);
      await m2.follow(m3, epoch(2));
      await m2.ask({ kind: "reload" });
      await m2.probed("standby", (standby) => standby.timeline === 3 && standby.walReceiver !== null);
      await promote(m2, 3, 4);
      m2.sql("INSERT INTO big VALUES (2000)");
      // The primary before goes on for a while.
      m3.sql("INSERT INTO big SELECT 3000 FROM generate_series(1, 5000)");
      await m3.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });

      const { ancestors } = await m2.look();
      const forkLsn = defined(ancestors.at(-1), "m2 left timeline 3").endLsn;
      const place = placeOf(m3.paths.dataDirectory);
      const fork = { forkTimeline: 3 as TimelineId, forkLsn };
      const rewind = { kind: "rewind", epoch: epoch(3), timelines: [], source: m2.upstream } as const;
      expect(await m3.ask({ ...rewind, ...fork })).toMatchObject({ needsClone: null });
      await m3.follow(m2, epoch(3));
      await m3.ask({ kind: "start", epoch: epoch(3) });
      await m3.isStreaming();
      expect(m3.sql("SELECT count(*), max(x) FROM big")).toBe("1001|2000");
      expect(placeOf(m3.paths.dataDirectory)).toBe(place);
      expect(place).not.toBe(placeOf(m2.paths.dataDirectory));

      // Once more without data checksums: its pages would be invalid under the source's control file.
      await m3.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      m3.runAsOwner([join(installation.binDirectory, "pg_checksums"), "--disable", m3.paths.dataDirectory]);
      await m3.ask({ kind: "start", epoch: epoch(3) });
      await m3.probed(
        "standby",
        (standby) => standby.lacksChecksums === true && standby.walReceiver !== null,
      );
      await promote(m3, 4, 5);
      const again = {
        forkTimeline: 4 as TimelineId,
        forkLsn: defined((await m3.look()).ancestors.at(-1), "m3 left timeline 4").endLsn,
      };
      await m3.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await expect(m3.ask({ ...rewind, ...again, epoch: epoch(5) })).rejects.toThrow(
        wording("source-has-data-checksums"),
      );
      expect((await m3.look()).needsClone).toContain(wording("source-has-data-checksums"));
    });
  },
);
