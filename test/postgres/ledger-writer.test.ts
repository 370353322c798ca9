/** The writer of the demo and of the tests finds a primary whose logins are slow, as they are on a busy host. */
import { expect, test } from "bun:test";
import { LedgerWriter } from "../../src/postgres/ledger-writer.ts";
import { describePrimary } from "../support/postgres/one-primary.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { untilTrue } from "../support/until.ts";

describePrimary((primary) => {
  test("rows are written although each login takes more than a second", async () => {
    const { server } = primary;
    server.sql("CREATE ROLE ledger LOGIN SUPERUSER PASSWORD 'secret'");
    server.sql("ALTER SYSTEM SET pre_auth_delay = 1");
    server.sql("SELECT pg_reload_conf()");
    await untilTrue("logins are slow", () => server.sql("SHOW pre_auth_delay") === "1s");
    const writer = new LedgerWriter({
      servers: [{ name: server.name, ...server.upstream }],
      ...{ username: "ledger", password: "secret", database: "postgres" },
      ...{ writers: 2, pauseMs: 4, clock: realClock },
    });
    try {
      await writer.createTable();
      writer.start();
      await untilTrue("rows are acknowledged", () => writer.acknowledged.length >= 20);
      expect(await writer.findMissingRows()).toEqual([]);
    } finally {
      await writer.stop();
      await writer.close();
    }
  });
});
