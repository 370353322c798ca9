import { expect, test } from "bun:test";
import {
  subscriptionConninfoOf,
  whyRowsCannotBeStored,
} from "../../../../src/cluster/replication/logical-replication.ts";
import { validateDatabase } from "../../../../src/cluster/roles/check-database.ts";
import type { DatabaseSpec } from "../../../../src/cluster/roles/declared.ts";
import { wording } from "../../../support/wording/wording.ts";

const OWN = { socketDirectory: "/run/postgresql", port: 5432 };
const REMOTE = { hosts: ["10.1.0.1:5433", "[fd00::1]"], database: "shop", user: "o'brien" };

test("sourceText() quotes values, and asks for the server that takes writes", () => {
  const text = subscriptionConninfoOf({ source: REMOTE, password: "a'b\\c", publications: [] }, OWN);
  expect(text).toContain(
    "host='10.1.0.1,fd00::1' port='5433,5432' user='o\\'brien' password='a\\'b\\\\c' dbname='shop'",
  );
  expect(text).toContain("sslmode='require' target_session_attrs='read-write'");
  expect(subscriptionConninfoOf({ source: { database: "shop" }, publications: [] }, OWN)).toBe(
    "host='/run/postgresql' port='5432' user='postgres' dbname='shop'",
  );
});

test("whyNotStored() names what is missing, and what would be", () => {
  const column = { type: "integer", isRequired: false };
  const published = [{ schema: "public", table: "orders", columns: { id: column, total: column } }];
  expect(whyRowsCannotBeStored(published, published)).toEqual([]);
  expect(whyRowsCannotBeStored(published, [])).toEqual([wording("table-is-missing-here", "public.orders")]);
  const own = { id: column, extra: { type: "text", isRequired: true } };
  expect(whyRowsCannotBeStored(published, [{ schema: "public", table: "orders", columns: own }])).toEqual([
    wording("column-of-is-missing-here", "total", "public.orders"),
    wording("column-of-must-have-value", "extra", "public.orders"),
  ]);
});

type Fields = Omit<DatabaseSpec, "since">;
test.each<[Fields, string]>([
  [{ publications: { a: { allTables: true, schemas: ["b"] } } }, wording("name-none-beside-it")],
  [{ publications: { a: { tables: { b: { c: { columns: [] } } } } } }, wording("columns-is-empty")],
  [
    { publications: { a: { tables: { b: { c: { where: " " } } } } } },
    wording("row-filter-condition", wording("check-logical-is-empty")),
  ],
  [{ subscriptions: { A: { source: REMOTE, publications: ["b"] } } }, wording("small-letters")],
  [{ subscriptions: { a: { source: REMOTE, publications: [] } } }, wording("names-no-publication")],
  [
    { subscriptions: { a: { source: { hosts: ["a b"], database: "c", user: "d" }, publications: ["b"] } } },
    wording("not-host-port"),
  ],
  [
    { subscriptions: { a: { source: { hosts: ["a"], database: "c" }, publications: ["b"] } } },
    wording("source-user-is-missing"),
  ],
  [
    { subscriptions: { a: { source: { database: "c", user: "d" }, publications: ["b"] } } },
    wording("without-hosts"),
  ],
  [{ logicalSlots: { guacamole_a: {} } }, wording("those-of-members")],
  [{ logicalSlots: { a: { plugin: "b'c" } } }, wording("plugin-is-name")],
])("%j is refused: %s", (fields, why) => {
  expect(validateDatabase("sales", fields)).toContain(why);
});

test("many tables are compared with one look at each", () => {
  const published = Array.from({ length: 500 }, (_, at) => ({ schema: "s", table: `t${at}`, columns: {} }));
  let looks = 0;
  const here = published.map((each) => ({
    ...each,
    get table() {
      looks += 1;
      return each.table;
    },
  }));
  expect(whyRowsCannotBeStored(published, here)).toEqual([]);
  expect(looks).toBe(published.length);
});
