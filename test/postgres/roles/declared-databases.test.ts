/** Declared databases, and what is in them, on real PostgreSQL. */
import { beforeAll, expect, test } from "bun:test";
import { mapValues } from "../../../src/base/records.ts";
import type { CatalogFailure } from "../../../src/cluster/roles/catalog.ts";
import {
  changedDeclaration,
  contentsRequestsOf,
  type DatabaseSpec,
  type DeclaredSpec,
} from "../../../src/cluster/roles/declared.ts";
import type { CatalogPlan } from "../../../src/decision/roles/catalog-step.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { Catalog } from "../../../src/postgres/roles/catalog.ts";
import { renderCatalogStatement } from "../../../src/postgres/roles/catalog-sql.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

type Wishes = Readonly<Record<string, Omit<DatabaseSpec, "since">>>;

describePrimary((primary) => {
  function declared(databases: Wishes): DeclaredSpec {
    const spec = changedDeclaration(undefined, { databases }, 1);
    if (spec === null) throw new Error("nothing is declared");
    return spec;
  }

  async function planned(databases: Wishes): Promise<CatalogPlan> {
    const spec = declared(databases);
    return planCatalog(spec, await primary.catalog.read(contentsRequestsOf(spec)));
  }

  async function carriedOut(databases: Wishes): Promise<readonly (CatalogFailure | null)[]> {
    const { steps } = await planned(databases);
    return primary.catalog.run(steps.map(({ statement }) => statement));
  }

  /** Once for the database, once for what is in it: then there is nothing left. */
  async function converge(databases: Wishes): Promise<void> {
    for (let pass = 0; pass < 2; pass += 1)
      expect((await carriedOut(databases)).filter((each) => each !== null)).toEqual([]);
    expect(await planned(databases)).toEqual({ steps: [], impossible: [] });
  }

  beforeAll(() => {
    primary.server.sql("CREATE ROLE sales; CREATE ROLE app LOGIN");
  });

  test("creates a database with all that was declared, and then finds nothing to do", async () => {
    await converge({
      orders: {
        owner: "sales",
        connectionLimit: 9,
        settings: { search_path: "reports, public", work_mem: "5MB" },
        privileges: { public: [], app: ["connect", "temporary"] },
        schemas: {
          reports: { owner: "sales", privileges: { app: ["usage"] } },
          public: { privileges: { public: [] } },
          'od"d schema': {},
        },
      },
      'od"d \\name': { encoding: "LATIN1", locale: "C" },
    });
    expect(
      primary.server.sql("SELECT datdba::regrole, datconnlimit FROM pg_database WHERE datname = 'orders'"),
    ).toBe("sales|9");
    expect(primary.server.sql("SELECT has_database_privilege('app', 'orders', 'connect,create')")).toBe("t");
    expect(primary.server.sql("SELECT has_database_privilege('app', 'orders', 'create')")).toBe("f");
    expect(primary.sqlIn("orders", "SELECT has_schema_privilege('app', 'reports', 'usage')")).toBe("t");
    expect(primary.sqlIn("orders", "SELECT has_schema_privilege('app', 'public', 'usage')")).toBe("f");
    expect(primary.sqlIn("orders", "SHOW search_path")).toBe("reports, public");
  });

  test("runs the statements inside a database in one session, each with guacamole's settings", async () => {
    primary.server.sql("CREATE DATABASE many");
    primary.sqlIn(
      "many",
      `CREATE TABLE seen (pid int, who text, lock_timeout text);
      CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO public.seen VALUES (pg_backend_pid(), current_user, current_setting('lock_timeout'));
        SET lock_timeout = 0;
      END $$;
      CREATE EVENT TRIGGER note ON ddl_command_end EXECUTE FUNCTION note();`,
    );
    primary.server.sql("ALTER DATABASE many SET role = app");
    expect(await carriedOut({ many: { schemas: { a: {}, b: {}, c: {} } } })).toEqual([null, null, null]);
    primary.server.sql("ALTER DATABASE many RESET role");
    expect(
      primary.sqlIn("many", "SELECT count(*), who, lock_timeout FROM seen GROUP BY pid, who, lock_timeout"),
    ).toBe("3|postgres|2s");
    await converge({ many: { isAbsent: true } });
  });

  const entrants = (database: string) =>
    primary.server.sql(`SELECT string_agg(name, ' ' ORDER BY name) FROM unnest('{app,sales,public}'::text[]) AS name
      WHERE has_database_privilege(name, '${database}', 'connect')`);

  test("closes a database that it creates, unless the declaration opens it, and never one that existed", async () => {
    primary.server.sql("CREATE DATABASE existing");
    const databases = {
      closed: { owner: "sales" },
      granted: { schemas: { public: { privileges: { app: ["usage"], public: ["usage"] } } } },
      listed: { privileges: { app: [] }, schemas: { public: { privileges: { app: ["usage"] } } } },
      opened: { privileges: { public: ["connect"] } },
      existing: { owner: "sales" },
    } satisfies Wishes;
    await converge(databases);
    const everybody = "app public sales";
    expect(Object.keys(databases).map(entrants)).toEqual(["sales", "app", "", everybody, everybody]);
    await converge(mapValues(databases, () => ({ isAbsent: true as const })));
  });

  test("admits nobody to a database whose creation was interrupted, and finishes it", async () => {
    const databases = { half: { owner: "sales", connectionLimit: 3 } };
    const [creation] = (await planned(databases)).steps.map(({ statement }) => statement);
    if (creation?.kind !== "create-database") throw new Error("the plan does not begin with the creation");
    primary.server.sql(renderCatalogStatement(creation));
    expect(primary.sqlIn("half", "SELECT")).toContain("not currently accepting connections");
    await converge(databases);
    expect(entrants("half")).toBe("sales");
    expect(primary.sqlIn("half", "SELECT datconnlimit FROM pg_database WHERE datname = 'half'")).toBe("3");
    await converge({ half: { isAbsent: true } });
  });

  const implied = (sales: readonly "usage"[]) => ({
    impliedConnect: ["sales"],
    schemas: { public: { privileges: { sales } } },
  });

  test("takes CONNECT away with the last grant, but never from the owner", async () => {
    await converge({
      lent: { owner: "app", ...implied(["usage"]) },
      own: { owner: "sales", ...implied([]) },
    });
    expect(entrants("lent")).toBe("app sales");
    await converge({ lent: { owner: "app", ...implied([]) } });
    expect([entrants("lent"), entrants("own")]).toEqual(["app", "sales"]);
    await converge({ lent: { isAbsent: true }, own: { isAbsent: true } });
  });

  test("lets a former owner in only if it has objects there", async () => {
    const [used, unused] = [`u's"ed$$`, "unused"];
    await converge({ [used]: { owner: "app" }, [unused]: { owner: "app" } });
    primary.sqlIn(used, "CREATE TABLE notes (); ALTER TABLE notes OWNER TO app");
    await converge({ [used]: { owner: "sales" }, [unused]: { owner: "sales" } });
    expect([entrants(used.replace("'", "''")), entrants(unused)]).toEqual(["app sales", "sales"]);
    await converge({ [used]: { isAbsent: true }, [unused]: { isAbsent: true } });
  });

  test("counts a login that needs SET ROLE among the users of an open database", async () => {
    primary.server.sql(
      "CREATE ROLE apart LOGIN NOINHERIT IN ROLE sales; CREATE ROLE heir LOGIN IN ROLE sales",
    );
    primary.server.sql("CREATE DATABASE shared OWNER sales");
    const open = (await primary.catalog.openDatabases(true)).find(({ name }) => name === "shared");
    expect(open?.privileges.map(({ role }) => role)).toEqual(["public", "apart"]);
    primary.server.sql("DROP ROLE apart, heir");
    await converge({ shared: { isAbsent: true } });
  });

  test("finds the open databases with the roles that use them, and admits implied roles once one is closed", async () => {
    primary.server.sql("CREATE DATABASE legacy");
    primary.server.sql("GRANT CREATE ON DATABASE legacy TO app");
    primary.sqlIn("legacy", "CREATE TABLE notes (); GRANT SELECT ON notes TO app");
    const open = async () =>
      (await primary.catalog.openDatabases(true)).filter(({ name }) => name === "legacy");
    const privileges = [
      { role: "public", has: ["connect", "temporary"] },
      { role: "app", has: ["create"] },
    ];
    expect(await open()).toEqual([{ name: "legacy", privileges }]);
    const { steps } = await planned({ legacy: implied(["usage"]) });
    expect(steps.map(({ statement }) => statement.kind)).toEqual(["grant-schema"]);
    await converge({ legacy: { ...implied(["usage"]), privileges: { public: ["temporary"] } } });
    expect([entrants("legacy"), await open()]).toEqual(["sales", []]);
    await converge({ legacy: { isAbsent: true } });
  });

  test("installs an extension where a person would: on the database's own search path", async () => {
    const available = primary.server.sql("SELECT name FROM pg_available_extensions").split("\n");
    // Some packages of PostgreSQL have hardly any extension.
    const usual = ["hstore", "citext", "pgcrypto"].filter((name) => available.includes(name));
    await converge({
      usual: { extensions: Object.fromEntries(usual.map((name) => [name, {}])) },
      own: {
        settings: { search_path: '"$user", none, "my Apps", public' },
        schemas: { "my Apps": {} },
        extensions: Object.fromEntries(usual.slice(0, 1).map((name) => [name, {}])),
      },
    });
    const places =
      "SELECT extname, nspname FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace ORDER BY 1";
    const ofAll = [...usual.map((name) => `${name}|public`), "plpgsql|pg_catalog"];
    expect(primary.sqlIn("usual", places).split("\n")).toEqual(ofAll.sort());
    for (const name of usual.slice(0, 1)) expect(primary.sqlIn("own", places)).toContain(`${name}|my Apps`);
    await converge({ usual: { isAbsent: true }, own: { isAbsent: true } });
  });

  test("changes nothing that was not declared, and notices changes by hand inside a database", async () => {
    primary.sqlIn("orders", "CREATE SCHEMA theirs; GRANT CREATE ON SCHEMA reports TO app");
    primary.server.sql("ALTER DATABASE orders SET statement_timeout = '1s'");
    await converge({ orders: { owner: "app", settings: { work_mem: null } } });
    expect(
      primary.sqlIn("orders", "SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'theirs'"),
    ).toBe("postgres");
    expect(primary.server.sql("SELECT setconfig FROM pg_db_role_setting WHERE setrole = 0")).toContain(
      "statement_timeout=1s",
    );
    const database: Wishes = { orders: { schemas: { reports: { privileges: { app: ["usage"] } } } } };
    expect((await planned(database)).steps.map(({ statement }) => statement.kind)).toEqual(["revoke-schema"]);
    await converge(database);
  });

  test("creates and drops extensions, and reports those that the server does not have", async () => {
    await converge({ orders: { extensions: { plpgsql: null } } });
    expect(primary.sqlIn("orders", "SELECT count(*) FROM pg_extension")).toBe("0");
    await converge({ orders: { extensions: { plpgsql: {} } } });
    const { impossible } = await planned({ orders: { extensions: { no_such_thing: {} } } });
    expect(impossible[0]?.reason).toContain(wording("extension-is-missing", "no_such_thing"));
    const moved = await carriedOut({ orders: { extensions: { plpgsql: { schema: "reports" } } } });
    expect(moved[0]).toMatchObject({ isPassing: false });
    const newer = await carriedOut({ orders: { extensions: { plpgsql: { version: "99" } } } });
    expect(newer[0]?.message).toContain("no update path");
  });

  test("drops nothing that is in use or not empty", async () => {
    primary.sqlIn("orders", "CREATE TABLE reports.t ()");
    const kept = await carriedOut({ orders: { schemas: { reports: null } } });
    expect(kept[0]).toMatchObject({ isPassing: false, message: expect.stringContaining("depend on it") });
    primary.sqlIn("orders", "DROP TABLE reports.t");
    await converge({ orders: { schemas: { reports: null, theirs: null } } });
    const session = Bun.spawn(
      [
        `${primary.server.binDirectory}/psql`,
        "-Xqc",
        "SELECT pg_sleep('infinity')",
        `host=${primary.server.socketDirectory} port=${primary.server.port} user=postgres dbname=orders options=-cstatement_timeout=0`,
      ],
      { stdout: "ignore", stderr: "ignore" },
    );
    await until("somebody is connected", async () =>
      primary.server.sql(
        "SELECT count(*) FROM pg_stat_activity WHERE datname = 'orders' AND wait_event = 'PgSleep'",
      ) === "1"
        ? true
        : null,
    );
    const dropped = await carriedOut({ orders: { isAbsent: true } });
    expect(dropped[0]).toMatchObject({
      isPassing: true,
      message: expect.stringContaining("other session"),
    });
    // The session has outlasted that statement's wait, so the next attempt sends no statement that could not be called back.
    expect(await carriedOut({ orders: { isAbsent: true } })).toEqual([
      { isPassing: true, message: expect.stringContaining("sessions: 1") },
    ]);
    primary.server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'orders'");
    await session.exited;
    await converge({ orders: { isAbsent: true }, 'od"d \\name': { isAbsent: true } });
    expect(primary.server.sql("SELECT count(*) FROM pg_database")).toBe("3");
  });

  test("a long statement has no time limit, holds up only its database, and ends when the catalog is closed", async () => {
    await converge({ slow: {} });
    primary.sqlIn(
      "slow",
      `CREATE FUNCTION dawdle() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
        ASSERT current_setting('statement_timeout') = '0'; PERFORM pg_sleep('infinity'); END $$;
      CREATE EVENT TRIGGER dawdle ON ddl_command_end EXECUTE FUNCTION dawdle()`,
    );
    const { steps } = await planned({ slow: { schemas: { late: {}, later: {} } } });
    const { socketDirectory, port, probe } = primary.server;
    // On this clock every wait is over at once.
    const clock = { ...realClock, sleep: () => Promise.resolve() };
    const catalog = new Catalog({ socketDirectory, port, home: () => probe.home, clock });
    const results = await catalog.run([
      ...steps.map(({ statement }) => statement),
      { kind: "create-role", role: "meanwhile", attributes: {} },
      { kind: "create-database", database: "copied" },
      { kind: "limit-database", database: "copied", connectionLimit: 5 },
    ]);
    const pending = (kind: string) => ({ isPassing: true, message: expect.stringContaining(kind) });
    const [schema, copy] = [pending("create-schema"), pending("create-database")];
    expect(results).toEqual([schema, schema, null, copy, copy]);
    const copies = () => primary.server.sql("SELECT count(*) FROM pg_database WHERE datname = 'copied'");
    await until("the copy has gone on", async () => copies() === "1" || null);
    const sleepers = () =>
      primary.server.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
    await until("it runs", async () => sleepers() === "1" || null);
    await catalog.close();
    await until("it is taken back", async () => sleepers() === "0" || null);
  });

  test("a trap that a database's owner has set does not affect guacamole's superuser sessions", async () => {
    await converge({ trap: { owner: "app" } });
    primary.server.sql(
      "ALTER DATABASE trap SET role = 'app'; ALTER DATABASE trap SET search_path = 'evil, pg_catalog'",
    );
    primary.server.sql(
      "ALTER DATABASE trap SET default_transaction_read_only = on; ALTER DATABASE trap SET synchronous_commit = on",
    );
    primary.sqlIn("trap", "SET role = 'app'; SET default_transaction_read_only = off; CREATE SCHEMA evil");
    await converge({ trap: { schemas: { ours: {} } } });
    expect(primary.sqlIn("trap", "SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'ours'")).toBe(
      "postgres",
    );
  });
});
