/**
 * A standby that crashed takes connections long before it has replayed the WAL that it has. How far it has come by then is not how much
 * it has, and a successor chosen by that lacks commits that were acknowledged.
 */

import { expect, test } from "bun:test";
import { type Lsn, parseLsn } from "../../../src/base/lsn.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

/** It writes nothing of its own accord into data files, so that these are consistent with the WAL of long before. */
const LAZY = { bgwriter_lru_maxpages: "0" };
const ROWS = 300_000;

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: a standby's position counts only after it has replayed all WAL that it has",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      m1.sql("CREATE TABLE rows (x int)");
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      const { clusterId } = m1.settings();
      const source = m1.upstream;
      await m2.ask({ kind: "clone", clusterId, epoch: epoch(1), timelines: [], source, replace: null });
      const follows = m2.settings({ upstream: source, parameters: LAZY });
      await m2.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings: follows });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      expect(await m2.isStreaming()).not.toHaveProperty("isReplayingOwnWal");

      m1.sql(`INSERT INTO rows SELECT generate_series(1, ${ROWS})`);
      const end = lsnOf(m1.sql("SELECT pg_current_wal_flush_lsn()"));
      await m2.probed("standby", ({ receivedLsn }) => receivedLsn >= end);
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      await m2.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });

      // As a member starts that has pledged: it receives nothing.
      await m2.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings: m2.settings() });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      const replay = await holdReplayOnceOpen(m2);
      const early = await m2.probed("standby");
      expect(early.isReplayingOwnWal).toBe(true);
      expect(early.receivedLsn).toBeLessThan(end);
      expect(early.walReceiver?.status).toBe("starting");

      process.kill(replay, "SIGCONT");
      const through = await m2.probed("standby", ({ isReplayingOwnWal }) => isReplayingOwnWal !== true);
      expect(through.receivedLsn).toBeGreaterThanOrEqual(end);
      expect(through.walReceiver).toBeNull();
      expect(m2.sql("SELECT count(*) FROM rows")).toBe(String(ROWS));
    } finally {
      await farm.remove();
    }
  },
);

function lsnOf(text: string): Lsn {
  const parsed = parseLsn(text);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/**
 * Lets the process that replays get on in small steps, until the server takes connections.
 *
 * @returns its id: it is stopped.
 */
async function holdReplayOnceOpen(server: TestServer): Promise<number> {
  const postmaster = await server.postmasterPid();
  const replay = await until("the process that replays is there", async () => {
    const run = Bun.spawnSync(["pgrep", "-P", String(postmaster), "-f", "startup"]);
    return Number(run.stdout.toString().trim()) || null;
  });
  process.kill(replay, "SIGSTOP");
  return until("it takes connections", async () => {
    if ((await server.probe.readStatus(2_000)).kind === "standby") return replay;
    process.kill(replay, "SIGCONT");
    await Bun.sleep(1);
    process.kill(replay, "SIGSTOP");
    return null;
  });
}
