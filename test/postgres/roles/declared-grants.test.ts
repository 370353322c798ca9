/** Declared grants on real PostgreSQL: on objects that are there, and on those to come. */
import { beforeAll, expect, test } from "bun:test";
import {
  changedDeclaration,
  contentsRequestsOf,
  type DatabaseSpec,
  type SchemaSpec,
} from "../../../src/cluster/roles/declared.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { wording } from "../../support/wording/wording.ts";

type Fields = Omit<DatabaseSpec, "since">;

describePrimary((primary) => {
  const { major } = primary.installation;

  async function planned(fields: Fields) {
    const spec = changedDeclaration(undefined, { databases: { sales: fields } }, 1);
    if (spec === null) throw new Error("nothing is declared");
    return planCatalog(spec, await primary.catalog.read(contentsRequestsOf(spec)));
  }

  /** @returns what cannot be. */
  async function converge(fields: Fields): Promise<readonly string[]> {
    const { steps } = await planned(fields);
    const results = await primary.catalog.run(steps.map(({ statement }) => statement));
    expect(results.filter((each) => each !== null)).toEqual([]);
    const again = await planned(fields);
    expect(again.steps).toEqual([]);
    return again.impossible.map(({ reason }) => reason);
  }

  const shop = (schema: SchemaSpec, over: Fields = {}): Fields => ({ schemas: { shop: schema }, ...over });

  const inside = (text: string): string => primary.sqlIn("sales", text);

  beforeAll(() => {
    primary.server.sql("CREATE ROLE owner; CREATE ROLE app; CREATE ROLE other");
    primary.server.sql("CREATE DATABASE sales");
    inside(
      `CREATE SCHEMA shop AUTHORIZATION owner; SET ROLE owner; SET search_path = shop;
         CREATE TABLE orders (id serial); CREATE TABLE "od""d; \\name" (); CREATE VIEW seen AS SELECT 1 AS one;
         CREATE TABLE parts (id int) PARTITION BY RANGE (id);
         CREATE TYPE "Odd, (type" AS (a int);
         CREATE FUNCTION total(integer, "Odd, (type") RETURNS int LANGUAGE sql AS 'SELECT 1';
         CREATE FUNCTION total() RETURNS int LANGUAGE sql AS 'SELECT 1';
         CREATE PROCEDURE work(INOUT a int, text) LANGUAGE sql AS 'SELECT 1';
         CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE span AS RANGE (subtype = int); CREATE DOMAIN "an ""age" AS int;
         CREATE TABLE people (id int, "na)me, (" text, gone int); ALTER TABLE people DROP COLUMN gone;
         CREATE AGGREGATE summed(int) (sfunc = int4pl, stype = int);
         GRANT SELECT, TRUNCATE ON orders TO other`,
    );
  });

  const has = (what: string) => inside(`SELECT has_${what}`);

  test("privileges cover all objects of a schema, whatever their names, or single ones; others stay", async () => {
    const fields = shop({
      tables: { "*": { app: ["select", "insert"] }, seen: { app: ["select"] } },
      sequences: { "*": { app: ["usage"] } },
      functions: { "*": { public: [], app: ["execute"] }, "total()": { app: [] } },
    });
    expect(await converge(fields)).toEqual([]);
    expect(
      inside(
        "SELECT count(*) FROM pg_class WHERE has_table_privilege('app', oid, 'select') AND relnamespace = 'shop'::regnamespace AND relkind IN ('r', 'p', 'v')",
      ),
    ).toBe("5");
    expect(has("table_privilege('app', 'shop.orders', 'insert')")).toBe("t");
    expect(has("table_privilege('app', 'shop.seen', 'insert')")).toBe("f");
    expect(has("sequence_privilege('app', 'shop.orders_id_seq', 'usage')")).toBe("t");
    expect(has("function_privilege('app', 'shop.total(int, shop.\"Odd, (type\")', 'execute')")).toBe("t");
    expect(has("function_privilege('app', 'shop.summed(int)', 'execute')")).toBe("t");
    expect(has("function_privilege('app', 'shop.work(int, text)', 'execute')")).toBe("t");
    expect(has("function_privilege('app', 'shop.total()', 'execute')")).toBe("f");
    expect(has("function_privilege('other', 'shop.summed(int)', 'execute')")).toBe("f");
    expect(has("table_privilege('other', 'shop.orders', 'truncate')")).toBe("t");
  });

  test("privileges that somebody grants or revokes by hand are noticed, and so are new objects", async () => {
    const fields = shop({ tables: { "*": { app: ["select"] }, orders: { other: [] } } });
    inside(
      "REVOKE SELECT ON shop.parts FROM app; GRANT DELETE ON shop.seen TO app; CREATE TABLE shop.fresh ()",
    );
    const { steps } = await planned(fields);
    expect(steps.map(({ what }) => what).join("\\n")).toContain(
      wording("privileges-of-on-in", "app", "tables", "shop"),
    );
    expect(await converge(fields)).toEqual([]);
    expect(has("table_privilege('app', 'shop.fresh', 'select')")).toBe("t");
    expect(has("table_privilege('app', 'shop.seen', 'delete')")).toBe("f");
    expect(has("table_privilege('other', 'shop.orders', 'select')")).toBe("f");
  });

  test("impossible privileges are reported, and the rest is granted", async () => {
    const fields = shop({
      tables: { none: { app: ["select"] }, fresh: { app: ["select", "maintain"] } },
      functions: { "total(int)": { app: ["execute"] } },
    });
    const reasons = await converge(fields);
    expect(reasons).toContain(wording("there-is-no-in-schema", "table", "none", "shop", ""));
    expect(reasons.join(" ")).toContain(
      wording(
        "plan-grants-there-is-no-in-schema",
        "function",
        "total(int)",
        `shop${wording("other-schemas-exist", "total(")}`,
      ),
    );
    expect(reasons.join(" ").includes("maintain")).toBe(major < 17);
    if (major >= 17) expect(has("table_privilege('app', 'shop.fresh', 'maintain')")).toBe("t");
  });

  test("objects that are created later get the privileges at once, and no others", async () => {
    const fields = shop(
      { defaultPrivileges: { owner: { tables: { app: ["select"] }, sequences: { app: ["usage"] } } } },
      { defaultPrivileges: { owner: { functions: { public: [] } } } },
    );
    expect(await converge(fields)).toEqual([]);
    inside(
      `SET ROLE owner; CREATE TABLE shop.later (id serial);
           CREATE FUNCTION shop.later() RETURNS int LANGUAGE sql AS 'SELECT 1'`,
    );
    expect(has("table_privilege('app', 'shop.later', 'select')")).toBe("t");
    expect(has("table_privilege('app', 'shop.later', 'insert')")).toBe("f");
    expect(has("sequence_privilege('app', 'shop.later_id_seq', 'usage')")).toBe("t");
    expect(has("function_privilege('app', 'shop.later()', 'execute')")).toBe("f");
    // Somebody takes one of them back.
    inside("ALTER DEFAULT PRIVILEGES FOR ROLE owner IN SCHEMA shop REVOKE SELECT ON TABLES FROM app");
    expect((await planned(fields)).steps.map(({ statement }) => statement.kind)).toEqual(["grant-default"]);
    const none = shop(
      { defaultPrivileges: { owner: { tables: { app: [] }, sequences: { app: [] } } } },
      { defaultPrivileges: { owner: { functions: { public: ["execute"] } } } },
    );
    expect(await converge(none)).toEqual([]);
    expect(inside("SELECT count(*) FROM pg_default_acl")).toBe("0");
  });

  test("privileges on columns, also with fewer on the table than before; and on every kind of type", async () => {
    const tables = { people: { app: ["select", "insert"] } } as const;
    expect(await converge(shop({ tables }))).toEqual([]);
    const fields = shop({
      tables: { people: { app: [] } },
      columns: {
        "people(id)": { app: ["select", "references"] },
        "people(na)me, ()": { other: ["update"] },
      },
      types: { "*": { public: [], app: ["usage"] }, mood: { other: ["usage"] } },
    });
    expect(await converge(fields)).toEqual([]);
    expect(has("column_privilege('app', 'shop.people', 'id', 'select')")).toBe("t");
    expect(has("column_privilege('app', 'shop.people', 'na)me, (', 'select')")).toBe("f");
    expect(has("column_privilege('other', 'shop.people', 'na)me, (', 'update')")).toBe("t");
    expect(has("type_privilege('app', 'shop.span', 'usage')")).toBe("t");
    expect(has(`type_privilege('app', 'shop."an ""age"', 'usage')`)).toBe("t");
    expect(has("type_privilege('other', 'shop.span', 'usage')")).toBe("f");
    expect(has("type_privilege('other', 'shop.mood', 'usage')")).toBe("t");
    // Somebody takes all of it back, with the table.
    inside("REVOKE ALL ON shop.people FROM app");
    const { steps } = await planned(fields);
    expect(steps.map(({ what }) => what)).toEqual([
      wording("plan-grants-privileges-of-on-in", "app", "columns", "shop", "people(id)"),
    ]);
    expect(await converge(shop({ columns: { people: { app: [], other: [] } } }))).toEqual([]);
    expect(has("any_column_privilege('other', 'shop.people', 'update')")).toBe("f");
    expect(await converge({ defaultPrivileges: { owner: { types: { public: [] } } } })).toEqual([]);
    inside("SET ROLE owner; CREATE TYPE shop.lately AS ENUM ()");
    expect(has("type_privilege('other', 'shop.lately', 'usage')")).toBe("f");
    expect(await converge({ defaultPrivileges: { owner: { types: { public: ["usage"] } } } })).toEqual([]);
  });

  test("privileges that give a superuser's power need admin", async () => {
    inside(
      `CREATE FUNCTION shop.root(text) RETURNS void LANGUAGE sql SECURITY DEFINER AS 'SELECT 1';
           REVOKE EXECUTE ON FUNCTION shop.root(text) FROM PUBLIC; CREATE TABLE shop.mine ()`,
    );
    const fields = shop({
      functions: { "root(text)": { app: ["execute"] } },
      tables: { mine: { app: ["select", "trigger"] } },
      defaultPrivileges: { postgres: { tables: { app: ["select"] } } },
    });
    expect(await converge(fields)).toHaveLength(3);
    expect(has("function_privilege('app', 'shop.root(text)', 'execute')")).toBe("f");
    expect(has("table_privilege('app', 'shop.mine', 'select')")).toBe("t");
    expect(has("table_privilege('app', 'shop.mine', 'trigger')")).toBe("f");
    expect(await converge({ ...fields, isTrusted: true })).toEqual([]);
    expect(has("function_privilege('app', 'shop.root(text)', 'execute')")).toBe("t");
  });

  test("the columns of a table that no entry names are read and granted together, whatever their names", async () => {
    inside(`CREATE SCHEMA wide; CREATE TABLE wide.plain (a int, "B, ""c" int, "select" int, d int);
      CREATE TABLE wide.named (a int, b int); GRANT UPDATE (d) ON wide.plain TO app`);
    const columns = { "*": { app: ["select"] }, "named(b)": { app: [] } } as const;
    const { steps } = await planned({ schemas: { wide: { columns } } });
    expect(steps.flatMap(({ statement }) => ("names" in statement ? statement.names : []))).toHaveLength(4);
    expect(await converge({ schemas: { wide: { columns } } })).toEqual([]);
    const granted =
      "SELECT string_agg(column_name || ' ' || privilege_type, '; ' ORDER BY table_name, column_name) FROM information_schema.column_privileges";
    expect(inside(`${granted} WHERE table_schema = 'wide' AND grantee = 'app'`)).toBe(
      'a SELECT; B, "c SELECT; a SELECT; d SELECT; select SELECT',
    );
  });

  test("only the declared objects are read, and ten times the tables cost at most twelve times the rows", async () => {
    const grants = { "*": { app: [] } };
    const fields: Fields = {
      schemas: { many: { tables: grants, types: grants, columns: { "t1(a)": { app: [] } } } },
    };
    // A session reports its counts when it ends, and only then leaves pg_stat_activity.
    const rowsSoFar = async () => {
      const others =
        "SELECT count(*) FROM pg_stat_activity WHERE datname = 'sales' AND backend_type = 'client backend'";
      while (primary.server.sql(others) !== "0") await Bun.sleep(20);
      return Number(
        inside("SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_sys_tables WHERE relname = 'pg_type'"),
      );
    };
    const rowsReadWith = async (first: number, last: number) => {
      inside(`DO $$ BEGIN FOR i IN ${first}..${last} LOOP EXECUTE format('CREATE TABLE many.t%s (a int)', i); END LOOP; END $$;
        ANALYZE pg_class, pg_type, pg_attribute, pg_namespace`);
      const before = await rowsSoFar();
      expect(await planned(fields)).toEqual({ steps: [], impossible: [] });
      return (await rowsSoFar()) - before;
    };
    inside("CREATE SCHEMA many");
    const few = await rowsReadWith(1, 100);
    expect(await rowsReadWith(101, 1_000)).toBeWithin(1_000, Math.min(12 * few, 20_000));
    const named = { many: { tables: { t2: { app: [] } }, columns: { "t1(a)": { app: [] } } } };
    const { databases } = await primary.catalog.read(
      contentsRequestsOf({ revision: 1, databases: { sales: { since: 1, schemas: named } } }),
    );
    expect(databases.get("sales")?.inside?.objects.get("many")).toMatchObject({
      tables: [{ name: "t2" }],
      columns: [{ name: "t1", detail: "a" }],
      types: [],
    });
  });
});
