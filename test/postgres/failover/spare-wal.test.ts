/** Recycled WAL files are out of the way before a change of timeline, and no WAL goes with them (F21). */
import { expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { MOVED_SPARE_PREFIX, movedSpareSegmentNames } from "../../../src/postgres/wal/spare-segments.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const parameters = { min_wal_size: "320MB", wal_keep_size: "0" };
const walOf = (server: TestServer) => join(server.paths.dataDirectory, "pg_wal");
const afterOf = (server: TestServer, last: string) =>
  readdirSync(walOf(server)).filter((name) => name.length === 24 && name > last);

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: a pledge moves spare WAL aside, and a standby that then loses all processes has every commit",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1", { parameters });
      await m1.probe.provision(WAIT_MS_MAX);
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      const reign = { epoch: epoch(1), timelines: [] };
      await m2.ask({ kind: "clone", clusterId: CLUSTER_ID, ...reign, source: m1.upstream, replace: null });
      await m2.ask({
        kind: "configure",
        ...reign,
        settings: m2.settings({ upstream: m1.upstream, parameters }),
      });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
      const replayed = () => {
        const hasAll = `SELECT pg_last_wal_replay_lsn() >= '${m1.sql("SELECT pg_current_wal_lsn()")}'`;
        return until("all is replayed", async () => m2.sql(hasAll) === "t" || null);
      };
      const write = (segments: number) => {
        for (let at = 0; at < segments; at += 1)
          m1.sql("INSERT INTO told VALUES (1); SELECT pg_switch_wal()");
      };
      m1.sql("CREATE TABLE told (x int)");
      write(9);
      await replayed();
      m1.sql("CHECKPOINT");
      await replayed();
      m2.sql("CHECKPOINT");
      // These go into recycled files.
      write(2);
      m1.sql("INSERT INTO told VALUES (1)");
      await replayed();
      const last = m1.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
      expect(afterOf(m2, last).length).toBeGreaterThan(4);
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });

      await m2.ask({ kind: "pledge", epoch: epoch(1) });
      await until("the files are aside", async () => afterOf(m2, last).length === 3 || null);
      await m2.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      await m2.endSupervisor("SIGKILL");
      await m2.supervise();
      await m2.ask({
        kind: "configure",
        epoch: epoch(2),
        timelines: [],
        settings: m2.settings({ parameters }),
      });
      await m2.ask({ kind: "start", epoch: epoch(2) });
      await m2.probed("standby");
      await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
      await m2.probed("primary");
      expect(m2.sql("SELECT count(*) FROM told")).toBe("12");
      await until(
        "the next supervisor has deleted them",
        async () => movedSpareSegmentNames(walOf(m2)).length === 0 || null,
      );

      // The former primary has as many, and changes its timeline when it follows.
      writeFileSync(join(walOf(m1), `${MOVED_SPARE_PREFIX}${last}`), "");
      await m1.ask({ kind: "start", epoch: epoch(2) });
      await m1.probed("standby");
      await until(
        "a file that came with the data is deleted",
        async () => movedSpareSegmentNames(walOf(m1)).length === 0 || null,
      );
      expect(afterOf(m1, last).length).toBeGreaterThan(4);
      await m1.follow(m2, epoch(2));
      expect(afterOf(m1, last)).toHaveLength(3);
    } finally {
      await farm.remove();
    }
  },
);
