/** What people set for roles and databases changes nothing about what guacamole reads of a publisher, a primary or an existing server. */
import { beforeAll, expect, test } from "bun:test";
import { readExistingServer } from "../../src/postgres/adopt/existing-server.ts";
import { psql } from "../../src/postgres/psql.ts";
import { askPublisher } from "../../src/postgres/replication/ask-publisher.ts";
import { readCloneSourceFacts } from "../../src/postgres/replication/ask-source.ts";
import { PROBE_UPSTREAM_MS_MAX } from "../../src/postgres/replication/probe-upstream.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { GREEDY_HOST, startGreedyServer } from "../support/postgres/greedy-server.ts";
import { describePrimary } from "../support/postgres/one-primary.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";

const PUBLICATION = "it's \\ all";

/** With any `search_path` that has `public`, PostgreSQL prefers it to its own `to_jsonb(anyelement)`. */
const OWNERS_FUNCTION = `CREATE FUNCTION public.to_jsonb(pg_publication_tables) RETURNS jsonb
  LANGUAGE plpgsql AS $$ BEGIN RAISE 'the owner''s function runs as %', current_user; END $$`;

/** Only some builds of PostgreSQL can compile a query, so a function of the query looks at the setting. */
const REFUSE_JIT = `ALTER FUNCTION pg_is_in_recovery RENAME TO was_in_recovery;
  CREATE FUNCTION pg_catalog.pg_is_in_recovery() RETURNS bool
  LANGUAGE plpgsql AS $$ BEGIN ASSERT current_setting('jit') = 'off', 'jit is on'; RETURN false; END $$`;

describePrimary(
  (primary) => {
    const run = (database: string, text: string) => expect(primary.sqlIn(database, text)).toBe("");

    beforeAll(() => run("postgres", "CREATE ROLE reader LOGIN REPLICATION PASSWORD 'pass'"));

    test.each([
      ["runs no function of the database's owner", "owned", OWNERS_FUNCTION],
      ["is not compiled", "compiled", REFUSE_JIT],
    ])("the query for a publisher %s, here or on another server", async (_what, database, trap) => {
      run("postgres", `CREATE DATABASE ${database}`);
      run(
        database,
        `CREATE TABLE orders (id int); CREATE PUBLICATION "${PUBLICATION}" FOR ALL TABLES; ${trap}`,
      );
      const { socketDirectory, port } = primary.server;
      const own = { socketDirectory, port, major: primary.installation.major };
      for (const source of [{ database }, { database, hosts: [`127.0.0.1:${port}`], user: "reader" }]) {
        const spec = { source, password: "pass", publications: [PUBLICATION] };
        expect(await askPublisher(spec, null, own, realClock)).toMatchObject({
          value: {
            declared: { publications: [PUBLICATION], tables: [{ schema: "public", table: "orders" }] },
          },
        });
      }
    });

    test("a publisher gets more time for more tables", async () => {
      run("postgres", "CREATE DATABASE grown");
      run("grown", "CREATE PUBLICATION every FOR ALL TABLES");
      const { socketDirectory, port } = primary.server;
      const own = { socketDirectory, port, major: primary.installation.major };
      const spec = { source: { database: "grown" }, publications: ["every"] };
      const longestMs = async () => {
        const waits: number[] = [];
        const sleep = (ms: number, signal?: AbortSignal) => {
          waits.push(ms);
          return realClock.sleep(ms, signal);
        };
        expect(await askPublisher(spec, null, own, { ...realClock, sleep })).toMatchObject({ ok: true });
        return Math.max(...waits);
      };
      const beforeMs = await longestMs();
      run(
        "grown",
        "DO $$ BEGIN FOR i IN 1..50 LOOP EXECUTE format('CREATE TABLE t%s ()', i); END LOOP; END $$",
      );
      expect(await longestMs()).toBe(beforeMs + 50);
    });

    test("psql is ended when a source asks for endless SCRAM iterations", async () => {
      using greedy = await startGreedyServer((socket, challenge) => socket.write(challenge("i=2147483647")));
      const login = {
        PGHOST: GREEDY_HOST,
        PGPORT: String(greedy.port),
        PGUSER: "reader",
        PGPASSWORD: "pass",
      };
      const result = await psql({
        binDirectory: primary.server.binDirectory,
        session: { kind: "pooler", login },
        script: ["SELECT 1"],
        deadlineMs: PROBE_UPSTREAM_MS_MAX,
      });
      expect(result).toMatchObject({ ok: false, error: { hasTimedOut: true } });
      expect(greedy.logins()).toBe(1);
    });

    test("the source of a clone is asked without any function of the database's owner", async () => {
      const { binDirectory, port, probe, paths } = primary.server;
      await probe.provision(WAIT_MS_MAX);
      run("postgres", "CREATE FUNCTION public.current_setting(text) RETURNS text RETURN 'forged'");
      run("postgres", "ALTER DATABASE postgres SET search_path = public, pg_catalog");
      const source = { ...paths, host: "127.0.0.1", port, applicationName: "clone", database: "postgres" };
      expect(
        await readCloneSourceFacts(binDirectory, source, AbortSignal.timeout(WAIT_MS_MAX)),
      ).toMatchObject({
        value: { major: primary.installation.major },
      });
    });

    test("a takeover reads what the files say, also where its own session has another value", async () => {
      const inFiles = { lock_timeout: "7min", search_path: "app, public", work_mem: "9MB" };
      run("postgres", "ALTER SYSTEM SET lock_timeout = '7min'");
      run("postgres", "ALTER SYSTEM SET search_path = app, public");
      run("postgres", "ALTER SYSTEM SET work_mem = '9MB'");
      run(
        "postgres",
        "ALTER ROLE postgres SET lock_timeout = 0; ALTER DATABASE postgres SET work_mem = '1MB'",
      );
      const { binDirectory, socketDirectory, port } = primary.server;
      const read = await readExistingServer(binDirectory, { directory: socketDirectory, port });
      expect(read.ok ? read.value.settings.filter(({ name }) => name in inFiles) : read.error.why).toEqual(
        Object.entries(inFiles).map(([name, value]) => ({ name, value, source: "alter-system" })),
      );
    });
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
