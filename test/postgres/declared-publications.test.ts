/** Declared publications on real PostgreSQL: what is declared is made, and then there is nothing left to do. */
import { expect, test } from "bun:test";
import {
  changedDeclaration,
  type DatabaseSpec,
  type DeclaredSpec,
  insideQuestions,
} from "../../src/cluster/declared.ts";
import { planCatalog } from "../../src/decision/plan-catalog.ts";
import { describePrimary, type OnePrimary } from "../support/one-primary.ts";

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
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
