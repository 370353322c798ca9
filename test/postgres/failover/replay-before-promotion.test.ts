/** What F23 assumes of PostgreSQL: damage ends a promotion early only in WAL that was not replayed before the promote signal. */

import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const ROWS = 20_000;

/** Overwrites a segment with zeros from `offset` on. */
function damage(server: TestServer, segment: string, offset: number): void {
  const path = join(server.paths.dataDirectory, "pg_wal", segment);
  writeFileSync(path, readFileSync(path).fill(0, offset), { flag: "r+" });
}

/** @returns how many rows the promoted server has, or null if it has exited instead. */
async function rowsAfterPromotion(server: TestServer): Promise<number | null> {
  await server.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
  const outcome = await until("the promotion has ended", async () => {
    if ((await server.look()).postmaster === null) return "exited";
    return server.sql("SELECT pg_is_in_recovery()") === "f" ? "promoted" : null;
  });
  return outcome === "exited" ? null : Number(server.sql("SELECT count(*) FROM kept"));
}

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: a promotion never stops short of what was replayed",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const primary = await farm.addPrimary("m1");
      await primary.probe.provision(WAIT_MS_MAX);
      const standbys = await Promise.all(["m2", "m3", "m4"].map((name) => farm.addStandby(name, primary)));
      const [paused, earlyDamage, lateDamage] = standbys as [TestServer, TestServer, TestServer];
      const untilTrue = (server: TestServer, condition: string) =>
        until(condition, async () => (server.sql(`SELECT ${condition}`) === "t" ? true : null));
      primary.sql("CREATE TABLE kept (n int)");
      await untilTrue(paused, "to_regclass('kept') IS NOT NULL");
      paused.sql("SELECT pg_wal_replay_pause()");
      const fillSegment = () => {
        primary.sql("SELECT pg_switch_wal()");
        primary.sql(`INSERT INTO kept SELECT generate_series(1, ${ROWS / 2})`);
        return primary.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
      };
      const [early, late] = [fillSegment(), fillSegment()];
      const end = primary.sql("SELECT pg_current_wal_flush_lsn()");
      await untilTrue(paused, `pg_last_wal_receive_lsn() >= '${end}'`);
      for (const each of [earlyDamage, lateDamage])
        await untilTrue(each, `pg_last_wal_replay_lsn() >= '${end}'`);
      await primary.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      for (const standby of standbys) {
        await standby.ask({ kind: "pledge", epoch: epoch(1) });
        await standby.probed("standby", ({ walReceiver }) => walReceiver === null);
      }

      for (const standby of [paused, earlyDamage]) damage(standby, early, 300_000);
      damage(lateDamage, late, 300_000);
      expect(await rowsAfterPromotion(paused)).toBe(0);
      expect(await rowsAfterPromotion(earlyDamage)).toBe(ROWS);
      // PostgreSQL reads its last record again, unless it still has that page in memory, and exits if it cannot.
      expect([ROWS, null]).toContain(await rowsAfterPromotion(lateDamage));
    } finally {
      await farm.remove();
    }
  },
);
