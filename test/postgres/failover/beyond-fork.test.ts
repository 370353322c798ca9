/** What F28 assumes of PostgreSQL, and what the supervisor does about a standby with WAL beyond the fork. */

import { expect, test } from "bun:test";
import type { TimelineId } from "../../../src/base/ids.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const untilTrue = (server: TestServer, condition: string) =>
  until(condition, async () => (server.sql(`SELECT ${condition}`) === "t" ? true : null));

async function pledge(server: TestServer): Promise<void> {
  await server.ask({ kind: "pledge", epoch: epoch(1) });
  await server.probed("standby", ({ walReceiver }) => walReceiver === null);
}

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: a standby beyond the fork confirms commits that it lacks, so its supervisor refuses the upstream",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const old = await farm.addPrimary("m1");
      await old.probe.provision(WAIT_MS_MAX);
      const standbys = await Promise.all(["m2", "m3", "m4"].map((name) => farm.addStandby(name, old)));
      const [successor, barelyAhead, ahead] = standbys as [TestServer, TestServer, TestServer];
      const sendTo = async (sql: string, ...receivers: readonly TestServer[]) => {
        old.sql(sql);
        const end = old.sql("SELECT pg_current_wal_flush_lsn()");
        for (const each of receivers) await untilTrue(each, `pg_last_wal_receive_lsn() >= '${end}'`);
      };
      await sendTo("SELECT pg_switch_wal(); CREATE TABLE kept (n int)", ...standbys);
      await pledge(successor);
      barelyAhead.sql("SELECT pg_wal_replay_pause()");
      await sendTo("INSERT INTO kept VALUES (1)", barelyAhead);
      await pledge(barelyAhead);
      await sendTo("INSERT INTO kept SELECT generate_series(1, 10000)", ahead);
      await pledge(ahead);
      await old.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });

      const second = { epoch: epoch(2), timelines: [] };
      const settings = successor.settings({ synchronousStandbyNames: { k: 1, names: [ahead.name] } });
      await successor.ask({ kind: "configure", ...second, settings, reloads: true });
      await successor.ask({ kind: "promote", ...second, needsLease: false });
      await successor.probed("primary");
      successor.sql("CHECKPOINT");
      const [ancestor = expect.unreachable()] = (await successor.look()).ancestors.slice(-1);
      const fork = { timeline: ancestor.timeline as TimelineId, lsn: ancestor.endLsn };
      for (const standby of [barelyAhead, ahead]) {
        const following = standby.settings({ upstream: successor.upstream });
        const request = { kind: "configure", ...second, settings: following, fork } as const;
        expect(await standby.refusal(request)).toBe("unavailable");
        expect((await standby.look()).dialled).toBeNull();
      }

      // Without the fork the supervisor cannot compare, and PostgreSQL is left to itself.
      await ahead.follow(successor, epoch(2));
      await ahead.ask({ kind: "reload" });
      expect(await successor.sqlInBackground("INSERT INTO kept VALUES (-1) RETURNING n")).toBe("-1");
      expect(ahead.sql("SELECT count(*) FROM kept WHERE n = -1")).toBe("0");
    } finally {
      await farm.remove();
    }
  },
);
