/** What members tell a quiet stream from a silent one by, and how they dial again. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { pingPostgres, pingPostgresAtFullSize } from "../../../src/peer/ping-postgres.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const RECEIVER = "SELECT pid FROM pg_stat_wal_receiver WHERE status = 'streaming'";

for (const installation of postgresMajors())
  test(`PostgreSQL ${installation.major}: a quiet stream stays until it is ended, and its upstream gives signs of life`, async () => {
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
      const address = `127.0.0.1:${m1.port}`;
      const log = () => readFileSync(m1.paths.postgresLogFile, "utf8");
      const [first, logged] = [m2.sql(RECEIVER), log().length];

      expect(await pingPostgres(address, WAIT_MS_MAX)).toBe(true);
      const { walReceiver } = await m2.probed(
        "standby",
        (seen) => (seen.walReceiver?.quiet?.forMs ?? 0) > 2_000,
      );
      expect(walReceiver).toMatchObject({ upstream: address, quiet: { isReplayed: true } });
      expect(m2.sql(RECEIVER)).toBe(first);
      expect(log().slice(logged)).not.toMatch(/SSL|startup packet|could not receive/);
      expect(await pingPostgresAtFullSize(address, WAIT_MS_MAX)).toBe(true);
      expect(m2.sql(RECEIVER)).toBe(first);

      await m2.ask({ kind: "hang-up", what: "receiver" });
      const isNew = async (old: string) => (["", old].includes(m2.sql(RECEIVER)) ? null : m2.sql(RECEIVER));
      const second = await until("it has dialled again", () => isNew(first));
      const pids = m1.sql("SELECT pid FROM pg_stat_replication").split("\n").map(Number);
      await m1.probe.endSessionsOf({ senderPids: pids }, WAIT_MS_MAX);
      await until("its sender was ended", () => isNew(second));

      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      expect(await pingPostgres(address, WAIT_MS_MAX)).toBe(false);
    } finally {
      await farm.remove();
    }
  });

test("a port that accepts and closes gives no sign of life", async () => {
  const proxy = Bun.listen({
    hostname: "127.0.0.1",
    port: 0,
    socket: { data: (socket) => void socket.end() },
  });
  try {
    expect(await pingPostgres(`127.0.0.1:${proxy.port}`, WAIT_MS_MAX)).toBe(false);
    expect(await pingPostgresAtFullSize(`127.0.0.1:${proxy.port}`, WAIT_MS_MAX)).toBe(false);
  } finally {
    proxy.stop(true);
  }
});
