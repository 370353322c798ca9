/** The supervisor ends connections that have stalled in their login, and no other process of PostgreSQL. */
import { expect, test } from "bun:test";
import { connect } from "node:net";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { untilTrue } from "../../support/until.ts";

/** It has no types. */
const pg = import.meta.require("pg");

const SSL_REQUEST = Buffer.from("0000000804d2162f", "hex");
const PROCESSES = `
  SELECT string_agg(pid || ' ' || backend_type, ',' ORDER BY pid) FROM pg_stat_activity
  WHERE backend_type NOT IN ('client backend', 'autovacuum worker') OR usename = 'app'`;

describePrimary((primary) => {
  test.each(["on", "off"])("with update_process_title = %s", async (titles) => {
    const { server } = primary;
    server.sql(`ALTER SYSTEM SET update_process_title = ${titles}`);
    server.sql("SELECT pg_reload_conf()");
    server.sql("DROP ROLE IF EXISTS app; CREATE ROLE app LOGIN REPLICATION PASSWORD 'pass'");
    await untilTrue("the setting is in force", () => server.sql("SHOW update_process_title") === titles);
    const place = { host: "127.0.0.1", port: server.port };
    const login = { ...place, user: "app", database: "postgres", ssl: { rejectUnauthorized: false } };
    const sessions = [{}, { replication: "database" }].map(
      (kind) => new pg.Client({ ...login, ...kind, password: "pass" }),
    );
    await Promise.all(sessions.map((session) => session.connect()));
    const before = server.sql(PROCESSES);

    const [silent, inHandshake] = [connect(place).resume(), connect(place).resume()];
    inHandshake.write(SSL_REQUEST);
    const asked = Promise.withResolvers<void>();
    const password = () => new Promise(() => asked.resolve());
    const owingPassword = new pg.Client({ ...login, password });
    const refused = owingPassword.connect().then(
      () => false,
      () => true,
    );
    await asked.promise;

    let ended = 0;
    await untilTrue("the stalled logins are ended", async () => {
      ended += (await server.answer({ kind: "end-stalled-logins" })).endedLogins;
      return silent.closed && inHandshake.closed && ended >= (titles === "on" ? 3 : 2);
    });
    if (titles === "off") owingPassword.connection.stream.destroy();
    expect(await refused).toBe(true);
    for (const session of sessions)
      expect((await session.query("SELECT 1 AS one")).rows).toEqual([{ one: 1 }]);
    expect(server.sql(PROCESSES)).toBe(before);
    await Promise.all(sessions.map((session) => session.end()));
  });
});
