/** A standby whose WAL ends inside a record at the end of a segment follows a new primary that writes nothing. */

import { expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Position } from "../../../src/base/lsn.ts";
import { terminateTornRecord } from "../../../src/postgres/wal/torn-record.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const FORM = { segmentBytes: 16 * 2 ** 20, pageBytes: 8_192 };
const STOP = { kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX } as const;

const walOf = (server: TestServer) => join(server.paths.dataDirectory, "pg_wal");

const segmentsOf = (server: TestServer) =>
  readdirSync(walOf(server))
    .filter((name) => /^[0-9A-F]{24}$/.test(name))
    .toSorted()
    .map((name) => [name, Bun.hash(readFileSync(join(walOf(server), name)))]);

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: at once if it is told the fork, and otherwise after a restart",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      const standbys = await Promise.all(["m2", "m3", "m4"].map((name) => farm.addStandby(name, m1)));
      const [m2, told, untold] = standbys as [TestServer, TestServer, TestServer];
      m1.sql("SELECT pg_switch_wal()");
      m1.sql("CREATE TABLE kept AS SELECT 1 AS n");
      // A directory under the name of the next segment keeps the standbys from receiving it.
      const next = m1.sql(`SELECT pg_walfile_name(pg_current_wal_lsn() + ${FORM.segmentBytes})`);
      for (const standby of standbys) mkdirSync(join(walOf(standby), next));
      m1.sql("SELECT FROM pg_logical_emit_message(true, 'test', repeat('x', 20000000))");
      const isCut = ({ receivedLsn, replayedLsn }: { receivedLsn: number; replayedLsn: number }) =>
        receivedLsn % FORM.segmentBytes === 0 && receivedLsn - replayedLsn > FORM.segmentBytes / 2;
      for (const standby of standbys) await standby.probed("standby", isCut);
      await m1.ask(STOP);
      for (const standby of standbys) {
        rmSync(join(walOf(standby), next), { recursive: true });
        await standby.ask({ kind: "pledge", epoch: epoch(1) });
        await standby.probed("standby", ({ walReceiver }) => walReceiver === null);
      }
      await m2.ask({
        kind: "configure",
        epoch: epoch(2),
        timelines: [],
        settings: m2.settings(),
        reloads: true,
      });
      await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
      await m2.probed("primary");
      const { ancestors, ancestorsOf } = await m2.look();
      const { timeline, endLsn } = ancestors.at(-1) ?? expect.unreachable();
      const fork: Position = { timeline, lsn: endLsn };

      // The old primary has the whole record.
      const before = segmentsOf(m1);
      expect(await terminateTornRecord(walOf(m1), fork, FORM, () => true)).toBeNull();
      expect(segmentsOf(m1)).toEqual(before);

      // A standby that lacks the last record before the fork has the rest of a recycled file in its place.
      const behind = join(m1.paths.stateDirectory, "behind");
      const forkSegment = segmentName(timeline, endLsn, FORM.segmentBytes);
      const forkOffset = endLsn % FORM.segmentBytes;
      mkdirSync(behind);
      writeFileSync(
        join(behind, forkSegment),
        readFileSync(join(walOf(m1), forkSegment)).fill("x", forkOffset - 16),
      );
      expect(await terminateTornRecord(behind, fork, FORM, () => true)).toBeNull();

      const follow = (standby: TestServer, extra: { fork?: Position }) => {
        const settings = standby.settings({ upstream: m2.upstream });
        return standby.ask({
          kind: "configure",
          epoch: epoch(2),
          timelines: [],
          settings,
          reloads: true,
          ...extra,
        });
      };
      const hasFollowed = (standby: TestServer) =>
        standby.probed("standby", (seen) => seen.timeline === ancestorsOf && seen.replayedLsn > endLsn);
      const pid = await told.postmasterPid();
      await follow(told, { fork });
      await hasFollowed(told);
      expect(await told.postmasterPid()).toBe(pid);

      await follow(untold, {});
      await until("its files show why it is stuck", async () => {
        const { timeline, replayedLsn, receivedLsn } = await untold.probed("standby");
        const { obstacle } = await untold.ask({
          kind: "look",
          standsAt: { timeline, replayedLsn, receivedLsn },
        });
        return obstacle?.kind === "torn-record" ? true : null;
      });
      // From PostgreSQL 18 on its receiver waits for the primary, and calls itself streaming meanwhile.
      const asking = await untold.probed(
        "standby",
        ({ walReceiver }) => installation.major < 18 || Boolean(walReceiver?.upstream),
      );
      expect(asking.walReceiver?.status).not.toBe("streaming");
      expect(asking.timeline).toBe(timeline);
      await untold.ask(STOP);
      await untold.ask({ kind: "start", epoch: epoch(2) });
      await hasFollowed(untold);
      for (const standby of standbys) expect(standby.sql("SELECT n FROM kept")).toBe("1");
    } finally {
      await farm.remove();
    }
  },
);
