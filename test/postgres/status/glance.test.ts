/** A look at rest shows what a whole one would, and its signs tell when a check is needed. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type postgres from "postgres";
import { openSession } from "../../../src/postgres/local-session.ts";
import { Probe } from "../../../src/postgres/probe.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";

describePrimary((primary) => {
  async function resting(work: (probe: Probe, sql: postgres.Sql) => Promise<void>) {
    const { socketDirectory, port } = primary.server;
    const probe = new Probe({ socketDirectory, port, clock: realClock });
    const sql = openSession(
      { socketDirectory, port, user: "postgres", database: "postgres" },
      { idleTimeout: 0 },
    );
    try {
      await probe.readStatus(WAIT_MS_MAX);
      expect(probe.signs).toBeNull();
      await glance(probe);
      await work(probe, sql);
    } finally {
      await Promise.all([probe.close(), sql.end({ timeout: 0 })]);
    }
  }

  const glance = (probe: Probe) => probe.readStatus(WAIT_MS_MAX, null, true);

  async function untilChanged(probe: Probe, sign: "files" | "settings", change: () => unknown) {
    const before = probe.signs?.[sign];
    expect(before).toBeString();
    await until(`the sign of ${sign} changes`, async () => {
      await change();
      await glance(probe);
      return probe.signs === null || probe.signs[sign] === before ? null : true;
    });
  }

  test("the first glance after a change of a catalog shows it", () =>
    resting(async (probe, sql) => {
      const before = probe.signs?.settings;
      await sql.unsafe("CREATE ROLE hasty; ALTER ROLE hasty SET synchronous_commit = off");
      expect(await glance(probe)).toMatchObject({ unguarded: ["role hasty"] });
      expect(await glance(probe)).toMatchObject({ unguarded: ["role hasty"] });
      expect(probe.signs?.settings).not.toBe(before);
      await sql.unsafe("DROP ROLE hasty");
      expect(await glance(probe)).not.toHaveProperty("unguarded");
    }));

  test("a reload, and a file that goes, give a sign", () =>
    resting(async (probe, sql) => {
      await untilChanged(probe, "settings", () => sql.unsafe("SELECT pg_reload_conf()"));
      const [row] = await sql.unsafe("SHOW data_directory");
      const file = join(row?.["data_directory"], "global", "passing");
      await untilChanged(probe, "files", () => {
        writeFileSync(file, "");
        rmSync(file);
      });
    }));

  test("WAL that is not flushed gives a sign, and the test write ends it", () =>
    resting(async (probe, sql) => {
      const isOwed = async () => (await glance(probe)) && probe.signs?.isFlushOwed;
      await until("a flush is owed", async () => {
        await sql.unsafe("SELECT pg_logical_emit_message(false, 'test', '')");
        return (await isOwed()) === true || null;
      });
      await until("none is", async () => {
        const question = { isPrimary: true, withParameters: false, writes: true };
        expect(await probe.check(question, WAIT_MS_MAX)).toMatchObject({ write: "works" });
        return (await isOwed()) === false || null;
      });
    }));

  test("another's login gives a sign until the member's own has worked, which gives none", () =>
    resting(async (probe, sql) => {
      const isTried = async () => (await glance(probe)) && probe.signs?.isLoginTried;
      const untilNone = () =>
        until("the postmaster sleeps", async () => {
          await probe.check({ isPrimary: true, withParameters: false }, WAIT_MS_MAX);
          await realClock.sleep(200);
          return (await isTried()) === false || null;
        });
      await untilNone();
      await sql.unsafe("SELECT");
      expect([await isTried(), await isTried()]).toEqual([true, true]);
      await untilNone();
    }));

  test("a session that was kept on request stands in for no login", () =>
    resting(async (probe) => {
      const isNew = async (keepsSession?: "new" | "any") => {
        const question = { isPrimary: true, withParameters: false, ...(keepsSession && { keepsSession }) };
        return (await probe.check(question, WAIT_MS_MAX)).isAdmitted === true;
      };
      expect([await isNew("new"), await isNew("any"), await isNew("new"), await isNew()]).toEqual([
        true,
        false,
        true,
        true,
      ]);
    }));
});
