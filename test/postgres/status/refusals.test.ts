/** What the probe makes of a server that refuses sessions, and of databases that need something of the host. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type postgres from "postgres";
import { openSession } from "../../../src/postgres/local-session.ts";
import { Probe } from "../../../src/postgres/probe.ts";
import { refusalOf } from "../../../src/postgres/status/refusals.ts";
import { readPidFile } from "../../../src/supervisor/postmaster.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";

const QUESTION = { isPrimary: true, withParameters: true };

describePrimary(
  (primary) => {
    const refusal = async (probe = primary.server.probe) =>
      (await probe.check(QUESTION, WAIT_MS_MAX)).refusal;
    const untilCause = (cause: string | undefined) =>
      until(`the refusal is ${cause}`, async () => ((await refusal())?.cause === cause ? true : null));
    const troubles = async (database: string) =>
      (await primary.server.probe.tryDatabase(database, WAIT_MS_MAX)).map(({ kind, name }) => [kind, name]);
    const fileOf = (database: string) => {
      const oid = primary.server.sql(`SELECT oid FROM pg_database WHERE datname = '${database}'`);
      return join(primary.server.paths.dataDirectory, "base", oid, "pg_filenode.map");
    };

    test("a sound server has no refusal, and its databases no trouble", async () => {
      primary.server.sql("CREATE DATABASE shop");
      expect((await primary.server.probe.databases(WAIT_MS_MAX)).names).toEqual(["shop", "postgres"]);
      expect(await refusal()).toBeNull();
      expect(await troubles("shop")).toEqual([]);
    });

    test("a library is missed that a function or a setting needs", async () => {
      const run = (text: string) => expect(primary.sqlIn("shop", text)).toBe("");
      run("CREATE FUNCTION f() RETURNS language_handler LANGUAGE c AS 'plpgsql', 'plpgsql_call_handler'");
      expect(await troubles("shop")).toEqual([]);
      run("UPDATE pg_proc SET probin = '$libdir/postgis-0' WHERE proname = 'f'");
      run(
        "CREATE ROLE app; ALTER ROLE app IN DATABASE shop SET session_preload_libraries = plpgsql, 'audit'",
      );
      expect((await troubles("shop")).sort()).toEqual([
        ["library", "$libdir/postgis-0"],
        ["library", "audit"],
      ]);
      expect(await troubles("postgres")).toEqual([]);
      run("DROP FUNCTION f; DROP ROLE app");
    });

    test("a collation that is in use is tried", async () => {
      const run = (text: string) => expect(primary.sqlIn("shop", text)).toBe("");
      run(`CREATE COLLATION "it's" (locale = 'C.utf8'); CREATE COLLATION unused FROM "it's"`);
      run(`CREATE TABLE t (a text COLLATE "it's")`);
      expect(await troubles("shop")).toEqual([]);
      const gone = "collcollate = 'xx_XX.utf8', collctype = 'xx_XX.utf8'";
      run(`UPDATE pg_collation SET ${gone} WHERE collname IN ('it''s', 'unused')`);
      expect(await troubles("shop")).toEqual([["collation", "it's"]]);
      run("DROP TABLE t");
    });

    test("the versions of a database's collations are compared with the host's", async () => {
      const { server } = primary;
      server.sql("CREATE DATABASE moved");
      const hasIcu = server.sql("SELECT count(*) FROM pg_collation WHERE collname = 'de-x-icu'") === "1";
      if (hasIcu) expect(primary.sqlIn("moved", 'CREATE TABLE t (a text COLLATE "de-x-icu")')).toBe("");
      expect(await troubles("moved")).toEqual([]);
      primary.sqlIn("moved", "UPDATE pg_collation SET collversion = '2.17' WHERE collprovider = 'i'");
      server.sql("UPDATE pg_database SET datcollversion = '2.17' WHERE datname = 'moved'");
      expect(await troubles("moved")).toEqual([
        ["version", ""],
        ...(hasIcu ? [["version", "de-x-icu"]] : []),
      ]);
      server.sql("ALTER DATABASE moved IS_TEMPLATE true");
      const { names, templateTroubles } = await server.probe.databases(WAIT_MS_MAX);
      expect(names).not.toContain("moved");
      expect(templateTroubles).toMatchObject([{ database: "moved", kind: "version" }]);
      server.sql("ALTER DATABASE moved IS_TEMPLATE false");
      expect(server.sql("DROP DATABASE moved")).toBe("");
    });

    test("a database whose locale is missing lets nobody in, and the server is not sick", async () => {
      const collate = primary.server.sql("SELECT datcollate FROM pg_database WHERE datname = 'shop'");
      const set = (value: string) =>
        primary.server.sql(`UPDATE pg_database SET datcollate = '${value}' WHERE datname = 'shop'`);
      set("xx_XX.utf8");
      expect(await troubles("shop")).toEqual([["login", ""]]);
      expect(await refusal()).toBeNull();
      set(collate);
    });

    test("a server is full once applications are refused, although the superuser gets in", async () => {
      primary.server.sql("CREATE ROLE app LOGIN PASSWORD 'pass'");
      const { socketDirectory, port } = primary.server;
      const sessions: postgres.Sql[] = [];
      // A session of psql or of the probe holds its connection until it has ended, even a reserved one. So a refusal proves nothing yet.
      const takeConnection = async () => {
        const sql = openSession(
          { socketDirectory, port, user: "postgres", database: "shop" },
          { idleTimeout: 0 },
        );
        sessions.push(sql);
        await sql`SELECT`.catch((error) => {
          if (refusalOf(error)?.cause !== "full") throw error;
          return sql.end({ timeout: 0 });
        });
      };
      try {
        while (primary.logIn("app", "pass") === "app") await takeConnection();
        await until("the probe counts the server as full, and the application is refused", async () => {
          const checked = await primary.server.probe.check(QUESTION, WAIT_MS_MAX);
          if (checked.connection !== "works") return null;
          if (checked.refusal?.cause !== "full") await takeConnection();
          else if (/reserved|too many clients/.test(primary.logIn("app", "pass"))) return true;
          return null;
        });
      } finally {
        await Promise.all(sessions.map((sql) => sql.end()));
      }
      await untilCause(undefined);
    });

    test("a server that cannot fork is full, and does not hang", async () => {
      const { probe, paths } = primary.server;
      const pid = readPidFile(paths.dataDirectory)?.pid;
      const [, limit] = /^Max processes +(\S+)/m.exec(readFileSync(`/proc/${pid}/limits`, "utf8")) ?? [];
      // Root may lack the right to change the limits of another user's process.
      const { uid, gid } = statSync(`/proc/${pid}`);
      const asOwner =
        process.getuid?.() === uid ? [] : ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
      const allow = (count = limit) =>
        expect(Bun.spawnSync([...asOwner, "prlimit", `--pid=${pid}`, `--nproc=${count}:`]).exitCode).toBe(0);
      await probe.readStatus(WAIT_MS_MAX);
      allow("1");
      try {
        // Bun writes a matcher into the object that it matches, and this refusal is a constant that the next major gets, too.
        expect(structuredClone(await probe.check(QUESTION, WAIT_MS_MAX))).toMatchObject({
          connection: "unknown",
          refusal: { cause: "full", why: expect.stringContaining("fork") },
        });
        expect(await probe.readStatus(WAIT_MS_MAX)).toMatchObject({ kind: "primary" });
      } finally {
        allow();
      }
      await untilCause(undefined);
    });

    // This comes after the tests of a full server, because the probe keeps its fallback login for a moment after the fault has gone.
    test("a fault is the server's only if the applications' databases have it, too", async () => {
      const files = ["postgres", "template1", "shop"].map(fileOf);
      const [shop = "", ...own] = files.toReversed();
      await primary.server.probe.databases(WAIT_MS_MAX);
      try {
        for (const file of own) renameSync(file, `${file}.away`);
        expect(await primary.server.probe.check(QUESTION, WAIT_MS_MAX)).toMatchObject({
          connection: "unknown",
          refusal: null,
        });
        renameSync(shop, `${shop}.away`);
        expect(await refusal()).toMatchObject({
          cause: "fault",
          why: expect.stringContaining("pg_filenode.map"),
        });
      } finally {
        for (const file of files.filter((each) => !existsSync(each))) renameSync(`${file}.away`, file);
      }
      await untilCause(undefined);
    });

    test("logins that outlast every deadline still let a new member look and check", async () => {
      const { server } = primary;
      const slow = new Probe({
        socketDirectory: server.socketDirectory,
        port: server.port,
        clock: realClock,
      });
      const delayOfLogins = (seconds: number) => {
        server.sql(`ALTER SYSTEM SET post_auth_delay = ${seconds}`);
        server.sql("SELECT pg_reload_conf()");
      };
      delayOfLogins(1);
      try {
        await until("logins are slow", async () =>
          server.sql("SHOW post_auth_delay") === "1s" ? true : null,
        );
        await Promise.all([
          until("it looks", async () => ((await slow.readStatus(500)).kind === "primary" ? true : null)),
          until("a check gets in", async () =>
            (await slow.check(QUESTION, 500)).connection === "works" ? true : null,
          ),
        ]);
        expect(await slow.readStatus(WAIT_MS_MAX)).toMatchObject({ kind: "primary" });
      } finally {
        delayOfLogins(0);
        await slow.close();
      }
    });

    test("the supervisor misses the socket", async () => {
      const { socketDirectory, port } = primary.server;
      const socket = join(socketDirectory, `.s.PGSQL.${port}`);
      const lost = async () => (await primary.server.look()).postmaster?.lostSocket?.cause;
      renameSync(socket, `${socket}.away`);
      expect(await lost()).toBe("socket");
      renameSync(`${socket}.away`, socket);
      expect(await lost()).toBeUndefined();
    });

    test("removed shared memory is told from all else, also by a member that was never in", async () => {
      primary.server.sql(
        "DO $$ BEGIN FOR n IN 1..600 LOOP EXECUTE format('CREATE TABLE t%s (a int PRIMARY KEY)', n); END LOOP; END $$",
      );
      const { socketDirectory, port } = primary.server;
      const fresh = new Probe({ socketDirectory, port, clock: realClock });
      const pid = primary.server.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
      const sql = openSession(
        { socketDirectory, port, user: "postgres", database: "postgres" },
        { idleTimeout: 0 },
      );
      try {
        const [own] = await sql`SELECT pg_backend_pid() AS pid, sum(n_tup_ins) FROM pg_stat_all_tables`;
        const maps = [pid, own?.["pid"]].map((each) => readFileSync(`/proc/${each}/maps`, "utf8")).join("");
        for (const file of new Set(maps.match(/\/dev\/shm\/PostgreSQL\.\d+/g))) rmSync(file);
        await untilCause("memory");
        expect(await fresh.check(QUESTION, WAIT_MS_MAX)).toMatchObject({
          refusal: { cause: "memory" },
          entry: null,
        });
      } finally {
        await Promise.all([fresh.close(), sql.end({ timeout: 0 })]);
      }
    });
  },
  () => ({ parameters: { max_connections: "15", autovacuum: "off" } }),
);
