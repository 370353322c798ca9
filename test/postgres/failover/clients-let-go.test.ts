/** Whose sessions end on a primary that is cut off: those of clients, and not of whoever looks after it. */
import { expect, test } from "bun:test";
import postgres from "postgres";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { untilTrue } from "../../support/until.ts";

describePrimary((primary) => {
  const open = async (host: string, username: string) => {
    const place = { host, port: primary.server.port, username, password: "x", database: "postgres", max: 1 };
    const sql = postgres({ ...place, ssl: "prefer", onnotice: () => undefined });
    const [row] = await sql<{ pid: number }[]>`select pg_backend_pid() as pid`;
    return { sql, pid: row?.pid ?? 0 };
  };

  test("applications are let go, over the network and on the host; superusers on the host and break-glass access stay", async () => {
    const { server } = primary;
    server.sql("CREATE ROLE app LOGIN PASSWORD 'x'");
    server.sql("CREATE ROLE dba LOGIN SUPERUSER PASSWORD 'x'");
    server.sql("CREATE ROLE guacamole_bg_1 LOGIN SUPERUSER PASSWORD 'x'");
    const sessions = {
      appByNetwork: await open("127.0.0.1", "app"),
      appOnHost: await open(server.socketDirectory, "app"),
      dbaByNetwork: await open("127.0.0.1", "dba"),
      dbaOnHost: await open(server.socketDirectory, "dba"),
      breakGlass: await open("127.0.0.1", "guacamole_bg_1"),
    };
    const left = (): readonly string[] => {
      const pids = new Set(server.sql("SELECT pid FROM pg_stat_activity").trim().split("\n"));
      return Object.entries(sessions).flatMap(([name, { pid }]) => (pids.has(String(pid)) ? [name] : []));
    };
    try {
      await server.probe.endClients("waiting-clients", WAIT_MS_MAX);
      expect(left()).toEqual(Object.keys(sessions));
      await server.probe.endClients("clients", WAIT_MS_MAX);
      await untilTrue("the clients' sessions have ended", () => left().length <= 2);
      expect(left()).toEqual(["dbaOnHost", "breakGlass"]);
    } finally {
      await Promise.all(Object.values(sessions).map(({ sql }) => sql.end({ timeout: 0 })));
    }
  });
});
