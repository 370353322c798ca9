import { afterAll, beforeAll, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { parseTableOptions } from "../../../../src/cli/replication/publication-commands.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;

function guacamole(argv: readonly string[]) {
  return member.guacamole(argv, { newId: () => crypto.randomUUID() });
}

const sales = () => member.fake.state?.spec.declared?.databases?.["sales"];

beforeAll(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
  member.onSleep = () => {
    const revision = member.fake.state?.spec.declared?.revision ?? null;
    member.fake.hosts["declared-report"] = () => ok({ revision, problems: [], corrected: [] });
  };
});

afterAll(async () => {
  await member.close();
});

test("tablesOf() reads tables with columns and conditions", () => {
  expect(
    parseTableOptions(["orders", "shop.lines(id, total) where total > 0", "people where country = 'NL'"]),
  ).toEqual({
    public: { orders: {}, people: { where: "country = 'NL'" } },
    shop: { lines: { columns: ["id", "total"], where: "total > 0" } },
  });
  expect(() => parseTableOptions(["(id)"])).toThrow(wording("is-not-table"));
});

test("tablesOf() takes names in double quotes as SQL does, and others with their case", () => {
  expect(
    parseTableOptions([
      '"Order Items"',
      'Shop.Users(Id, "a, ""b"")" ,c d)',
      '"a.b"."c(d" where a\n  and "B"',
    ]),
  ).toEqual({
    public: { "Order Items": {} },
    Shop: { Users: { columns: ["Id", 'a, "b")', "c d"] } },
    "a.b": { "c(d": { where: 'a\n  and "B"' } },
  });
  for (const text of ['"open', '""', 'a("b)'])
    expect(() => parseTableOptions([text])).toThrow(wording("is-not-table"));
});

test("guacamole publication: set, list, drop", async () => {
  const set = await guacamole(["publication", "set", "sales", "orders", "--table", "orders", "lines(id)"]);
  expect(set).toMatchObject({ code: 0, err: "" });
  expect(set.out).toContain("orders; lines(id)");
  expect(sales()?.publications).toEqual({
    orders: { tables: { public: { orders: {}, lines: { columns: ["id"] } } } },
  });
  expect((await guacamole(["publication", "list"])).out).toContain("in-force");
  const dropped = await guacamole(["publication", "drop", "sales", "orders"]);
  expect(dropped.code).toBe(0);
  expect(sales()?.publications).toEqual({ orders: null });
  expect((await guacamole(["publication", "drop", "sales", "other"])).err).toContain(
    wording("no-of-database-is-declared", "publication", "other"),
  );
});

test("on a terminal a publication that stops writes is set only after a yes", async () => {
  const table = { schema: "public", table: 'a "b', publication: "all", operations: ["update"] } as const;
  const tables = [{ ...table, flaw: "keyless", columns: [], cure: { index: "K" } }] as const;
  member.fake.hosts["foresee-publications"] = () =>
    ok([{ database: "sales", tables, count: 1, widenings: [] }]);
  const asked: string[] = [];
  const set = (typed: string, ...more: readonly string[]) =>
    member.guacamole(["publication", "set", "sales", "all", "--all-tables", ...more], {
      newId: () => crypto.randomUUID(),
      terminal: { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} },
      async readLine(question) {
        asked.push(question);
        return typed;
      },
    });
  expect((await set("n")).code).toBe(3);
  expect(asked).toEqual([
    expect.stringContaining('ALTER TABLE "public"."a ""b" REPLICA IDENTITY USING INDEX "K";'),
  ]);
  expect((await set("", "--dry-run")).code).toBe(0);
  expect(sales()?.publications).not.toHaveProperty("all");
  expect([(await set("y")).code, (await set("", "--yes")).code, asked.length]).toEqual([0, 0, 2]);
  member.fake.hosts["foresee-publications"] = () => err("it is busy");
  expect(await guacamole(["publication", "set", "sales", "more", "--all-tables"])).toMatchObject({
    code: 0,
    err: expect.stringContaining(wording("it-is-not-known-whether-published-tables")),
  });
  expect((await guacamole(["database", "set", "sales"])).err).toBe("");
  member.fake.hosts["foresee-publications"] = () => ok([]);
});

test("a mistyped database is not created for a publication", async () => {
  const { code, err } = await guacamole(["publication", "set", "salse", "orders", "--all-tables"]);
  expect(code).toBe(3);
  expect(err).toContain(wording("there-is-no-database", "salse"));
  expect(member.fake.state?.spec.declared?.databases).not.toHaveProperty("salse");
});

test("guacamole subscription: set, change, list, and never show its password", async () => {
  const from = ["--from", "10.1.0.1:5432,10.1.0.2:5432/shop", "--user", "reader", "--publication", "orders"];
  expect(await guacamole(["subscription", "set", "sales", "copy", ...from])).toMatchObject({
    code: 0,
    err: "",
  });
  const wish = {
    source: { hosts: ["10.1.0.1:5432", "10.1.0.2:5432"], database: "shop", user: "reader" },
    publications: ["orders"],
  };
  expect(sales()?.subscriptions).toEqual({ copy: wish });
  const { state } = member.fake;
  const declared = state?.spec.declared;
  const database = declared?.databases?.["sales"];
  if (state == null || declared === undefined || database === undefined) throw new Error("it was declared");
  const subscriptions = { copy: { ...wish, password: "kept-to-myself" } };
  const databases = { sales: { ...database, subscriptions } };
  member.fake.state = { ...state, spec: { ...state.spec, declared: { ...declared, databases } } };
  expect(await guacamole(["subscription", "set", "sales", "copy", "--state", "paused"])).toMatchObject({
    code: 0,
  });
  expect(sales()?.subscriptions?.["copy"]).toEqual({ ...wish, password: "kept-to-myself", isEnabled: false });
  for (const command of [
    ["subscription", "list"],
    ["database", "show", "sales"],
    ["spec", "export"],
  ])
    expect(
      (await guacamole([...command, ...(command[0] === "spec" ? [] : ["--output", "json"])])).out,
    ).not.toContain("kept-to-myself");
  expect((await guacamole(["subscription", "set", "sales", "new"])).err).toContain(
    wording("needs-from-and-publication"),
  );
});
