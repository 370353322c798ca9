/** A standby may let its readers hold up replay for as long as it likes. Once it is to reign, all writes would wait for them. */

import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: sessions that delay replay are ended, no others are, and the promotion completes",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      m1.sql("CREATE TABLE seen AS SELECT generate_series(1, 1000) AS x; CREATE TABLE other (x int)");
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      await m2.ask({
        kind: "clone",
        clusterId: m1.settings().clusterId,
        epoch: epoch(1),
        timelines: [],
        source: m1.upstream,
        replace: null,
      });
      const patient = { max_standby_streaming_delay: "-1", max_standby_archive_delay: "-1" };
      const follows = m2.settings({ upstream: m1.upstream, parameters: patient });
      await m2.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings: follows });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();

      const readers = ["seen", "other"].map((table) =>
        m2.sqlInBackground(`BEGIN; SELECT count(*) FROM ${table}; SELECT pg_sleep('infinity')`),
      );
      const count = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
      await until("both read", async () => (m2.sql(count) === "2" ? true : null));
      m1.sql("TRUNCATE seen");
      await m2.probed("standby", ({ isHeldUp }) => isHeldUp === true);
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });

      const reigns = m2.settings({ parameters: patient });
      await m2.ask({ kind: "configure", epoch: epoch(2), timelines: [], settings: reigns });
      await m2.ask({ kind: "reload" });
      await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
      expect(await m2.probe.readStatus(WAIT_MS_MAX)).toMatchObject({ kind: "standby", isHeldUp: true });
      const ended: (string | null)[] = [];
      await m2.probe.unblockReplay(WAIT_MS_MAX, (session) => ended.push(session));
      expect(ended[0]).toMatch(/^process \d+ of role postgres in database postgres$/);
      await m2.probed("primary");
      expect(m2.sql(count)).toBe("1");
      expect(await readers[0]).toContain("terminating connection");
      m2.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
      await Promise.all(readers);
    } finally {
      await farm.remove();
    }
  },
);
