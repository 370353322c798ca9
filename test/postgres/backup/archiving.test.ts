/** An archive that refuses WAL: nobody would know before the day of a restore. */
import { expect, test } from "bun:test";
import { ARCHIVE_FAILURE } from "../../../src/postgres/parameters/settings-query.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";

describePrimary(
  (primary) => {
    const untilArchiving = async (isFailing: boolean) => {
      const untilMs = realClock.nowMs() + WAIT_MS_MAX;
      while (realClock.nowMs() < untilMs) {
        const checked = await primary.server.probe.check(
          { isPrimary: true, withParameters: true },
          WAIT_MS_MAX,
        );
        if ((checked.archiveFailure != null) === isFailing) return checked.archiveFailure;
        await realClock.sleep(50);
      }
      throw new Error(`archiving never ${isFailing ? "failed" : "worked"}`);
    };

    test("a refused WAL file is reported until the archive takes it", async () => {
      const { server } = primary;
      // The history of the timeline that its promotion began comes first.
      expect(await untilArchiving(true)).toEqual({
        wal: expect.stringMatching(/^[0-9A-F]{8}/),
        lastTakenAt: null,
        isStalled: false,
      });
      expect((await server.probe.archiver(WAIT_MS_MAX))?.oldestWaitSeconds).toBeGreaterThan(0);
      server.sql("ALTER SYSTEM SET archive_command = 'true'");
      server.sql("SELECT pg_reload_conf()");
      await untilArchiving(false);
    });

    test("a file that waits is reported although PostgreSQL counts no failure for a missing program", async () => {
      const { server } = primary;
      const failed = server.sql("SELECT failed_count FROM pg_stat_archiver");
      server.sql("ALTER SYSTEM SET archive_command = '/not/installed %p'");
      server.sql("SELECT pg_reload_conf()");
      const impatient = `SELECT ${ARCHIVE_FAILURE.replace("2 minutes", "1 second")}`;
      const found = await until("a file has waited", async () => {
        server.sql("SELECT pg_logical_emit_message(true, 'test', ''), pg_switch_wal()");
        await realClock.sleep(500);
        return server.sql(impatient) || null;
      });
      expect(JSON.parse(found)).toMatchObject({ isStalled: true });
      expect(server.sql("SELECT failed_count FROM pg_stat_archiver")).toBe(failed);
    });
  },
  () => ({ parameters: { archive_mode: "on", archive_command: "false" }, toleratesAlterSystem: true }),
);
