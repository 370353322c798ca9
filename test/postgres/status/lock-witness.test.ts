/** What the probe makes of a primary whose catalogs are locked. */
import { expect, test } from "bun:test";
import { openSession } from "../../../src/postgres/local-session.ts";
import { Probe } from "../../../src/postgres/probe.ts";
import { parentOf } from "../../../src/supervisor/process/process-table.ts";
import { childrenOf, startedProcessOf } from "../../../src/system/own-processes.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

const QUESTION = { isPrimary: true, withParameters: true };
const DEADLINE_MS = 1_000;

describePrimary((primary) => {
  /** @param isIn the probe has its session before the lock is taken. */
  async function locked(catalog: string, isIn: boolean, work: (probe: Probe, pid: number) => Promise<void>) {
    const { socketDirectory, port } = primary.server;
    const probe = new Probe({ socketDirectory, port, clock: realClock });
    const holder = openSession(
      { socketDirectory, port, user: "postgres", database: "postgres" },
      { idleTimeout: 0 },
    );
    try {
      if (isIn) await probe.readStatus(WAIT_MS_MAX);
      if (isIn) await probe.check(QUESTION, WAIT_MS_MAX);
      const [own] = await holder`SELECT pg_backend_pid() AS pid`;
      await holder.unsafe(`BEGIN; LOCK TABLE pg_catalog.${catalog}`);
      await work(probe, own?.["pid"]);
      await holder.unsafe("COMMIT");
      await until("logins work", async () => (await probe.check(QUESTION, WAIT_MS_MAX)).isAdmitted ?? null);
      expect((await probe.readStatus(WAIT_MS_MAX)).kind).toBe("primary");
    } finally {
      await Promise.all([probe.close(), holder.end({ timeout: 0 })]);
    }
  }

  const untilExcused = (probe: Probe) =>
    until("a lock is seen", async () => (await probe.check(QUESTION, DEADLINE_MS)).lockWait ?? null);

  test.each([
    "pg_class",
    "pg_attribute",
    "pg_proc",
    "pg_type",
    "pg_db_role_setting",
    "pg_authid",
    "pg_database",
  ])("the standing session looks, writes, and names the holder of %s", (catalog) =>
    locked(catalog, true, async (probe, holderPid) => {
      expect(await untilExcused(probe)).toEqual({ catalog, holderPid });
      const before = await probe.readStatus(WAIT_MS_MAX);
      expect(await probe.check(QUESTION, WAIT_MS_MAX)).toMatchObject({
        connection: "unknown",
        write: "works",
      });
      const after = await probe.readStatus(WAIT_MS_MAX);
      expect(
        before.kind === "primary" && after.kind === "primary" && after.writtenLsn > before.writtenLsn,
      ).toBe(true);
      await expect(probe.checkpoint(WAIT_MS_MAX)).rejects.toThrow(wording("wait-for-lock"));
    }),
  );

  test.each(["pg_class", "pg_db_role_setting"])(
    "without a session, a replication connection is the witness under %s",
    (catalog) =>
      locked(catalog, false, async (probe) => {
        expect(await untilExcused(probe)).toEqual({ catalog: null, holderPid: null });
        expect(await probe.readStatus(WAIT_MS_MAX)).toMatchObject({
          kind: "closed",
          outside: { isStandby: false },
        });
      }),
  );

  test("a lock does not excuse a server whose witness hangs", async () => {
    await locked("pg_db_role_setting", true, async (probe, holderPid) => {
      await untilExcused(probe);
      const postmaster = startedProcessOf(parentOf(holderPid) ?? 0);
      const pids = postmaster === null ? [] : childrenOf(postmaster).map(({ pid }) => pid);
      for (const pid of pids) process.kill(pid, "SIGSTOP");
      try {
        expect((await probe.check(QUESTION, DEADLINE_MS)).connection).toBe("failed");
        expect((await probe.readStatus(DEADLINE_MS)).kind).toBe("unresponsive");
      } finally {
        for (const pid of pids) process.kill(pid, "SIGCONT");
      }
      expect((await untilExcused(probe)).holderPid).toBe(holderPid);
    });
  });
});
