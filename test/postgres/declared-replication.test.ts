/** Declared publications, subscriptions and logical slots, on real PostgreSQL: what is declared is made, and then there is nothing left to do. */
import { expect, test } from "bun:test";
import {
  changedDeclaration,
  type DatabaseSpec,
  type DeclaredSpec,
  insideQuestions,
} from "../../src/cluster/declared.ts";
import { planCatalog } from "../../src/decision/plan-catalog.ts";
import { describePrimary, type OnePrimary } from "../support/one-primary.ts";
import { until } from "../support/until.ts";

const declare = (databases: Readonly<Record<string, Omit<DatabaseSpec, "since">>>): DeclaredSpec => {
  const spec = changedDeclaration(undefined, { databases }, 1);
  if (spec === null) throw new Error("nothing is declared");
  return spec;
};

/** Carries the plan out until nothing is left. @returns what was done, and what cannot be. */
async function settle(primary: OnePrimary, spec: DeclaredSpec) {
  const done: string[] = [];
  for (let round = 0; round < 5; round += 1) {
    const observed = await primary.catalog.read(insideQuestions(spec));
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
    const firstRows = (query: string) => until(query, async () => sql("copy", query) || null);

    test("publications have the declared tables, columns and rows", async () => {
      sql("postgres", "CREATE DATABASE shop");
      sql("postgres", "CREATE DATABASE copy");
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
        "replace-publication",
      ]);
    });

    test("a condition cannot bring another statement along", async () => {
      const where = "true); DROP TABLE orders; --";
      const spec = declare({
        shop: { publications: { bad: { tables: { public: { orders: { where } } } } } },
      });
      const { steps } = planCatalog(spec, await primary.catalog.read(insideQuestions(spec)));
      const [failure] = await primary.catalog.run(steps.map(({ statement }) => statement));
      expect(failure?.message).toContain("cannot insert multiple commands into a prepared statement");
      expect(sql("shop", "SELECT count(*) FROM orders")).toBe("0");
    });

    test("a subscription copies another database, and says before what would not fit", async () => {
      const publications = { all: { allTables: true } };
      const subscriptions = { all: { source: { database: "shop" }, publications: ["all"] } };
      const spec = declare({ shop: { publications }, copy: { subscriptions } });
      sql("copy", "CREATE TABLE orders (id int PRIMARY KEY, total int, note text, extra int NOT NULL)");
      await settle(primary, declare({ shop: { publications } }));
      expect((await settle(primary, spec)).impossible).toEqual([
        "The subscription all: the table public.customers is missing here; the column extra of public.orders must have a value here, and the publisher sends none.",
      ]);
      sql("copy", "ALTER TABLE orders DROP extra; CREATE TABLE customers (id int PRIMARY KEY, country text)");
      expect(await settle(primary, spec)).toEqual({ done: ["create-subscription"], impossible: [] });
      sql("shop", "INSERT INTO orders VALUES (1, 10, 'first')");
      expect(await firstRows("SELECT id FROM orders")).toBe("1");
    });

    test("the state of subscriptions is reported", async () => {
      await firstRows("SELECT 1 FROM pg_subscription_rel HAVING bool_and(srsubstate = 'r')");
      const { databases, subscriptions } = await primary.catalog.replication(["copy", "gone"]);
      expect(databases).toEqual(["copy", "postgres", "shop"]);
      expect(subscriptions).toMatchObject([
        { database: "copy", name: "all", isRunning: true, tables: 2, copying: 0, errors: 0 },
      ]);
    });

    test("a table that is published later is copied, too", async () => {
      sql("shop", "CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (7)");
      sql("copy", "CREATE TABLE later (id int PRIMARY KEY)");
      const subscriptions = { all: { source: { database: "shop" }, publications: ["all"] } };
      expect((await settle(primary, declare({ copy: { subscriptions } }))).done).toEqual([
        "set-subscription",
      ]);
      expect(await firstRows("SELECT id FROM later")).toBe("7");
    });

    test("what PostgreSQL says of a publisher holds no password", async () => {
      const source = "host=127.0.0.1 port=1 dbname=shop password='kept to myself' nonsense";
      const statement = {
        kind: "set-subscription",
        inside: "copy",
        subscription: "all",
        source,
        refreshes: false,
      } as const;
      const [failure] = await primary.catalog.run([statement]);
      expect(failure?.message).toContain("invalid connection string");
      expect(failure?.message).not.toContain("kept");
    });

    test("a subscription is dropped although its publisher does not answer", async () => {
      sql(
        "copy",
        "ALTER SUBSCRIPTION \"all\" CONNECTION 'host=127.0.0.1 port=1 dbname=shop connect_timeout=1'",
      );
      const { done } = await settle(primary, declare({ copy: { subscriptions: { all: null } } }));
      expect(done).toEqual(["drop-subscription"]);
      expect(sql("copy", "SELECT count(*) FROM pg_subscription")).toBe("0");
      expect(sql("shop", "SELECT pg_drop_replication_slot('all')")).toBe("");
    });

    test("a logical slot is created once, and a lost one is not created again under its consumer", async () => {
      const spec = declare({ shop: { logicalSlots: { cdc: { plugin: "test_decoding" } } } });
      expect((await settle(primary, spec)).done).toEqual(["create-logical-slot"]);
      sql("shop", "SELECT pg_drop_replication_slot('cdc')");
      const lost = await settle(primary, spec);
      expect(lost.done).toEqual([]);
      expect(lost.impossible.join()).toContain("copy everything anew");
      expect((await settle(primary, declare({ shop: { logicalSlots: { cdc: null } } }))).done).toEqual([
        "drop-logical-slot",
      ]);
      expect((await settle(primary, spec)).done).toEqual(["create-logical-slot"]);
    });
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
