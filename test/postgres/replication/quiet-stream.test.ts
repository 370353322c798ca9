/** A stream that seems silent lets a restart of the primary's member pass for the death of its host. */
import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const UNHEARD = "SELECT clock_timestamp() - last_msg_receipt_time > '2 s' FROM pg_stat_wal_receiver";

for (const installation of postgresMajors().filter(({ major }) => major >= 16))
  test(`PostgreSQL ${installation.major}: reloads that put off the question to a quiet primary do not make it silent`, async () => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      const reign = { epoch: epoch(1), timelines: [] };
      await m2.ask({
        kind: "clone",
        clusterId: m1.settings().clusterId,
        ...reign,
        source: m1.upstream,
        replace: null,
      });
      await m2.ask({ kind: "configure", ...reign, settings: m2.settings({ upstream: m1.upstream }) });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();

      const { walReceiver } = await until("nothing has come from the primary for long", async () => {
        const wasUnheard = m2.sql(UNHEARD) === "t";
        await m2.ask({ kind: "reload" });
        const loaded = m2.sql("SELECT pg_conf_load_time()");
        const seen = await m2.probed("standby");
        const isRecent = m2.sql(`SELECT clock_timestamp() - '${loaded}' < '500 ms'`) === "t";
        return wasUnheard && isRecent && m2.sql(UNHEARD) === "t" ? seen : null;
      });
      expect(walReceiver).toEqual({ upstream: `127.0.0.1:${m1.port}`, status: "streaming" });
    } finally {
      await farm.remove();
    }
  });
