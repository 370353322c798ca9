/** Whose sessions end on a primary that is cut off: those of its clients, and not of whoever looks after it. */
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

  test("applications are let go, even idle ones, and again if they come straight back; superusers on the host, break-glass access and sessions that may commit stay", async () => {
    const { server } = primary;
    server.sql("CREATE ROLE app LOGIN PASSWORD 'x'");
    server.sql("CREATE ROLE dba LOGIN SUPERUSER PASSWORD 'x'");
    server.sql("CREATE ROLE rescuer LOGIN SUPERUSER PASSWORD 'x'");
    const used = {
      appByNetwork: await open("127.0.0.1", "app"),
      appOnHost: await open(server.socketDirectory, "app"),
      dbaByNetwork: await open("127.0.0.1", "dba"),
      dbaOnHost: await open(server.socketDirectory, "dba"),
      breakGlass: await open("127.0.0.1", "rescuer"),
    };
    // The server rejects a break-glass role that has no grant, so the role gets that name after its login.
    server.sql("ALTER ROLE rescuer RENAME TO guacamole_bg_1");
    const idle = await open("127.0.0.1", "app");
    // This session could begin to commit before a signal reaches it.
    const writing = await open("127.0.0.1", "app");
    await writing.sql.unsafe("BEGIN; SELECT pg_current_xact_id(), pg_advisory_xact_lock(1)");
    // So could this one, as soon as it gets its lock.
    const blocked = await open("127.0.0.1", "app");
    const blockedQuery = Promise.allSettled([blocked.sql`SELECT pg_advisory_xact_lock(1)`]);
    await untilTrue(
      "it is blocked",
      () => server.sql("SELECT count(*) FROM pg_locks WHERE NOT granted").trim() === "1",
    );
    const loadedAt = server.sql("SELECT pg_conf_load_time()");
    server.sql("SELECT pg_reload_conf()");
    await untilTrue("it has reloaded", () => server.sql("SELECT pg_conf_load_time()") !== loadedAt);
    // The member's standing session reads the files at its next statement.
    await server.probe.readStatus(WAIT_MS_MAX);
    const later = await open("127.0.0.1", "app");
    for (const { sql } of Object.values(used)) await sql`SELECT 1`;
    const sessions = { ...used, idle, writing, blocked, later };
    const left = (): readonly string[] => {
      const pids = new Set(server.sql("SELECT pid FROM pg_stat_activity").trim().split("\n"));
      return Object.entries(sessions).flatMap(([name, { pid }]) => (pids.has(String(pid)) ? [name] : []));
    };
    try {
      const sendAway = async () => {
        const leaving = await server.probe.leavingClients(WAIT_MS_MAX);
        await server.probe.terminateReaders(leaving.pids, WAIT_MS_MAX);
        return leaving;
      };
      expect(new Set((await sendAway()).committingPids)).toEqual(new Set([writing.pid, blocked.pid]));
      await untilTrue("the earlier sessions have ended", () => left().length <= 5);
      await untilTrue("the later session has ended", async () => {
        await sendAway();
        return left().length <= 4;
      });
      expect(left()).toEqual(["dbaOnHost", "breakGlass", "writing", "blocked"]);
    } finally {
      await Promise.all(Object.values(sessions).map(({ sql }) => sql.end({ timeout: 0 })));
      await blockedQuery;
    }
  });
});
