/** Declared publications on real PostgreSQL: what is declared is made, and then there is nothing left to do. */
import { expect, test } from "bun:test";
import type { PublicationSpec } from "../../../src/cluster/replication/logical-replication.ts";
import {
  changedDeclaration,
  contentsRequestsOf,
  type DatabaseSpec,
  type DeclaredSpec,
} from "../../../src/cluster/roles/declared.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { Catalog } from "../../../src/postgres/roles/catalog.ts";
import { describePrimary, type OnePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { regex, verbatim, wording } from "../../support/wording/wording.ts";

const declare = (databases: Readonly<Record<string, Omit<DatabaseSpec, "since">>>): DeclaredSpec => {
  const spec = changedDeclaration(undefined, { databases }, 1);
  if (spec === null) throw new Error("nothing is declared");
  return spec;
};

/** Carries the plan out until nothing is left. @returns what was done, and what cannot be. */
async function settle(primary: OnePrimary, spec: DeclaredSpec) {
  const done: string[] = [];
  for (let round = 0; round < 5; round += 1) {
    const observed = await primary.catalog.read(contentsRequestsOf(spec));
    const plan = planCatalog(spec, observed);
    if (plan.steps.length === 0) return { done, impossible: plan.impossible.map(({ reason }) => reason) };
    const failures = await primary.catalog.run(plan.steps.map(({ statement }) => statement));
    expect(failures.filter((failure) => failure !== null)).toEqual([]);
    done.push(...plan.steps.map(({ statement }) => statement.kind));
  }
  throw new Error(`it never settles: ${done.join(", ")}`);
}

describePrimary(
  (primary) => {
    const sql = (database: string, text: string) => primary.sqlIn(database, text);

    test("publications have the declared tables, columns and rows", async () => {
      sql("postgres", "CREATE DATABASE shop");
      sql(
        "shop",
        "CREATE TABLE orders (id int PRIMARY KEY, total int, note text); CREATE TABLE customers (id int PRIMARY KEY, country text)",
      );
      const publications = {
        some: {
          tables: {
            public: {
              orders: { columns: ["id", "total"], where: "total > 0" },
              customers: { where: "country = 'NL'" },
            },
          },
          operations: ["insert", "update"] as const,
        },
        everything: { allTables: true },
      };
      expect((await settle(primary, declare({ shop: { publications } }))).done).toEqual([
        "create-publication",
        "create-publication",
      ]);
      expect(
        sql(
          "shop",
          "SELECT tablename, attnames, rowfilter FROM pg_publication_tables WHERE pubname = 'some' ORDER BY 1",
        ),
      ).toBe("customers|{id,country}|(country = 'NL'::text)\norders|{id,total}|(total > 0)");
      const narrower = {
        ...publications,
        some: { schemas: ["public"] },
        everything: { tables: { public: { orders: {} } } },
      };
      expect((await settle(primary, declare({ shop: { publications: narrower } }))).done).toEqual([
        "set-publication",
        "replace-publication",
      ]);
      const none = { ...publications, some: null, everything: {} };
      expect((await settle(primary, declare({ shop: { publications: none } }))).done).toEqual([
        "drop-publication",
        "set-publication",
      ]);
    });

    const one = (name: string, spec: PublicationSpec) =>
      declare({ shop: { publications: { [name]: spec } } });
    const filtered = (name: string, table: string, where: string) =>
      one(name, { tables: { public: { [table]: { where } } } });
    /** The rows of a publication in `pg_publication_rel`. */
    const listed = (name: string, columns = "prrelid::regclass, pg_get_expr(prqual, prrelid)") =>
      sql(
        "shop",
        `SELECT ${columns} FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid
          WHERE pubname = '${name}' ORDER BY prrelid::regclass::text`,
      );
    const SET = { done: ["set-publication"], impossible: [] };
    const NOTHING = { done: [], impossible: [] };

    test("each filter is set once, as PostgreSQL would take it by hand, and then stands", async () => {
      sql(
        "shop",
        `CREATE TYPE mood AS ENUM ('good');
         CREATE TABLE t (id int PRIMARY KEY, a bool, b bool, c bool, v varchar(9), s text COLLATE "C", f float8, at timestamptz, m mood);
         CREATE PUBLICATION f`,
      );
      for (const where of [
        `public.t.id > 41 AND "public"."t".v <> 'public.t.id'`,
        "a or b and c",
        "(a or b) and c",
        "s = 'NL'",
        "s = 'NL'::text and not a",
        "id IN (1, 2)",
        "t.id BETWEEN -1 AND 2 AND a",
        "v LIKE 'a\\_%' -- it's ) a comment",
        "a /* ) */\n\tAND s <> $x$'); --$x$",
        "f > 0.1234567890123456::float8 AND at > '2020-01-01'",
        "CASE id WHEN 1 THEN a ELSE coalesce(b, c) END",
      ]) {
        expect([where, await settle(primary, filtered("f", "t", where))]).toEqual([where, SET]);
        sql(
          "shop",
          `DROP PUBLICATION IF EXISTS hand; CREATE PUBLICATION hand FOR TABLE t WHERE (${where}\n)`,
        );
        expect(await settle(primary, filtered("hand", "t", where))).toEqual(NOTHING);
        if (!where.includes("BETWEEN")) expect(listed("f")).toBe(listed("hand"));
      }
    });

    test("a list of values for a varchar is taken or refused as by hand", async () => {
      const where = "v IN ('a', 'b')";
      const byHand = sql("shop", `CREATE PUBLICATION by_hand FOR TABLE t WHERE (${where})`);
      const { impossible } = await settle(primary, filtered("listed", "t", where));
      expect(impossible.length).toBe(byHand === "" ? 0 : 1);
    });

    test("a filter that is no expression makes its publication impossible, and holds up no other", async () => {
      for (const [at, where] of [
        "true); DROP TABLE orders; --",
        "true); SELECT (1",
        "true), TABLE public.customers WHERE (true",
        "true) --",
        "true] IS NULL OR ARRAY[true",
        "true /*",
        "a, b",
      ].entries()) {
        const publications = { bad: { tables: { public: { t: { where } } } }, [`good${at}`]: {} };
        expect(await settle(primary, declare({ shop: { publications } }))).toEqual({
          done: ["create-publication"],
          impossible: [
            expect.stringMatching(
              regex`^${wording("publication-failed", "bad")}.* public.t: (syntax error|unterminated)`,
            ),
          ],
        });
      }
      expect(listed("bad")).toBe("");
    });

    test("a filter follows its table: missing, made, and with a column of another type", async () => {
      const spec = filtered("late", "late", "x = '1'");
      expect((await settle(primary, spec)).impossible.join()).toContain(wording("table-does-not-exist"));
      sql("shop", "CREATE TABLE late (id int)");
      expect((await settle(primary, spec)).impossible.join()).toContain('column "x" does not exist');
      sql("shop", "ALTER TABLE late ADD x text");
      await settle(primary, spec);
      expect(listed("late")).toBe("late|(x = '1'::text)");
      sql("shop", "DROP TABLE late; CREATE TABLE late (x int)");
      await settle(primary, spec);
      expect(listed("late")).toBe("late|(x = 1)");
    });

    test("code that a filter names runs without powers, and cannot get any", async () => {
      expect(
        sql(
          "shop",
          `CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app; REVOKE CONNECT ON DATABASE shop FROM PUBLIC; SET ROLE app;
           CREATE FUNCTION who(way int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
             IF way = 0 THEN RETURN true; END IF;
             IF way = 2 THEN RESET ROLE; END IF;
             IF way = 3 THEN SET SESSION AUTHORIZATION postgres; END IF;
             IF way = 4 THEN PERFORM set_config('role', 'postgres', false); END IF;
             WHILE way = 5 LOOP BEGIN PERFORM pg_sleep(1); EXCEPTION WHEN query_canceled THEN END; END LOOP;
             RAISE 'superuser: %', (SELECT rolsuper FROM pg_roles WHERE rolname = current_user);
           END $$;
           CREATE DOMAIN d AS int CHECK (public.who(VALUE));
           CREATE TYPE pair AS (x d);
           CREATE TABLE owned (id int, many d[], p pair)`,
        ),
      ).toBe("");
      for (const [where, said] of [
        ["'{1}'::public.d[] IS NULL", "superuser: f"],
        ["many = '{1}'", "superuser: f"],
        ["coalesce(p, '(1)') IS NULL", "superuser: f"],
        ["many = '{2}'", "within security-definer function"],
        ["many = '{3}'", "within security-definer function"],
        ["many = '{4}'", "within security-definer function"],
        ["many = '{5}'", wording("has-not-parsed-it-within")],
        ["many = '{0}'", "User-defined types are not allowed"],
        ["public.who(id)", "User-defined or built-in mutable functions are not allowed"],
      ] as const)
        expect(await settle(primary, filtered("code", "owned", where))).toEqual({
          done: [],
          impossible: [expect.stringContaining(said)],
        });
      expect(sql("shop", "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'guacamole_trial%'")).toBe("0");
      expect(sql("shop", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")).toBe("0");
    });

    test("a column that gets another type after the trial runs no code", async () => {
      sql("shop", "CREATE TABLE swapped (x int[])");
      const spec = filtered("swapped", "swapped", "x = '{1}'");
      const { steps } = planCatalog(spec, await primary.catalog.read(contentsRequestsOf(spec)));
      sql("shop", "ALTER TABLE swapped DROP x, ADD x d[]");
      const [failure] = await primary.catalog.run(steps.map(({ statement }) => statement));
      expect(failure?.message).toContain(verbatim("operator does not exist: public.d[] = integer[]"));
    });

    test("a table keeps its row while others change, under a new member, and a look writes nothing", async () => {
      const t = { columns: ["id", "a"], where: "id BETWEEN 1 AND 2 AND a" };
      sql("shop", `CREATE PUBLICATION kept FOR TABLE t (a, id) WHERE (${t.where})`);
      const before = listed("kept", "r.oid");
      await settle(primary, one("kept", { tables: { public: { t, orders: { where: "id > 1" } } } }));
      const spec = one("kept", { tables: { public: { t } }, operations: ["insert"] });
      expect(await settle(primary, spec)).toEqual(SET);
      expect(listed("kept", "r.oid")).toBe(before);
      const { socketDirectory, port, probe } = primary.server;
      const catalog = new Catalog({ socketDirectory, port, home: () => probe.home, clock: realClock });
      const look = async () => planCatalog(spec, await catalog.read(contentsRequestsOf(spec))).steps;
      // A trial takes object ids, also where it is rolled back.
      const nextId = () => Number(sql("shop", "SELECT lo_create(0)"));
      try {
        expect(await look()).toEqual([]);
        const id = nextId();
        expect(await look()).toEqual([]);
        expect(nextId()).toBe(id + 1);
      } finally {
        await catalog.close();
      }
    });

    test("tables that inherit are published with their parent, also later ones", async () => {
      sql("shop", "CREATE TABLE base (id int, x int); CREATE TABLE child (y int) INHERITS (base)");
      const base = { columns: ["id"], where: "id > 0" };
      await settle(primary, one("family", { tables: { public: { base } } }));
      sql("shop", "CREATE TABLE grandchild () INHERITS (child)");
      expect(await settle(primary, one("family", { tables: { public: { base } } }))).toEqual(SET);
      expect(listed("family")).toBe("base|(id > 0)\nchild|(id > 0)\ngrandchild|(id > 0)");
      const unclear = await settle(primary, one("family", { tables: { public: { base, child: {} } } }));
      expect(unclear.impossible.join()).toContain(
        wording("inherits-from-tables-with-different", "public", "grandchild"),
      );
      await settle(primary, one("family", { tables: { public: { base, child: {}, grandchild: {} } } }));
      expect(listed("family")).toBe("base|(id > 0)\nchild|\ngrandchild|");
    });

    test("a partitioned table gets and loses its filter together with viaRoot", async () => {
      sql(
        "shop",
        "CREATE TABLE parts (id int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF parts DEFAULT",
      );
      const plain = one("parts", { tables: { public: { parts: {} } }, schemas: ["public"] });
      await settle(primary, plain);
      const parts = { columns: ["id"], where: "id > 0" };
      expect(await settle(primary, one("parts", { tables: { public: { parts } }, viaRoot: true }))).toEqual(
        SET,
      );
      expect(listed("parts")).toBe("parts|(id > 0)");
      expect(await settle(primary, plain)).toEqual(SET);
      expect(listed("parts")).toBe("parts|");
    });

    if (primary.installation.major >= 18)
      test("a filter may name a virtual column", async () => {
        sql("shop", "CREATE TABLE computed (id int, twice int GENERATED ALWAYS AS (id * 2) VIRTUAL)");
        const where = "twice > 2";
        sql("shop", `CREATE PUBLICATION computed FOR TABLE computed WHERE (${where})`);
        expect(await settle(primary, filtered("computed", "computed", where))).toEqual(NOTHING);
        expect((await settle(primary, filtered("again", "computed", where))).done).toEqual([
          "create-publication",
        ]);
      });
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
