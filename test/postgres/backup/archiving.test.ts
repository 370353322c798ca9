/** An archive that refuses WAL: nobody would know before the day of a restore. */
import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";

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
      });
      server.sql("ALTER SYSTEM SET archive_command = 'true'");
      server.sql("SELECT pg_reload_conf()");
      await untilArchiving(false);
    });
  },
  () => ({ parameters: { archive_mode: "on", archive_command: "false" }, toleratesAlterSystem: true }),
);
