import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type {
  ObservedCatalog,
  ObservedDatabaseContents,
  ObservedObject,
  ObservedPrivileges,
} from "../../../../src/cluster/roles/catalog.ts";
import {
  changedDeclaration,
  type DatabaseSpec,
  type SchemaSpec,
} from "../../../../src/cluster/roles/declared.ts";
import {
  type Grants,
  normalizeSignatureOrColumn,
  type ObjectKind,
  TABLE_PRIVILEGES,
} from "../../../../src/cluster/roles/grants.ts";
import { planCatalog } from "../../../../src/decision/roles/plan-catalog.ts";
import { BLANK, carriedOut, NEW_DATABASE, NOTHING_INSIDE } from "../../../support/roles/catalog-model.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

type Fields = Omit<DatabaseSpec, "since">;

const privileges = (all: Readonly<Record<string, readonly string[]>> = {}): ObservedPrivileges =>
  new Map(Object.entries(all).map(([role, each]) => [role, new Set(each)]));

function object(name: string, over: Partial<ObservedObject> = {}): ObservedObject {
  return {
    oid: 1,
    name,
    detail: null,
    owner: "owner",
    isDangerous: false,
    privileges: privileges(),
    ...over,
  };
}

const NO_DEFAULTS = {
  everywhere: {
    tables: privileges({ owner: TABLE_PRIVILEGES }),
    sequences: privileges(),
    functions: privileges({ public: ["execute"], owner: ["execute"] }),
    types: privileges({ public: ["usage"], owner: ["usage"] }),
  },
  schemas: new Map(),
};

const NO_OBJECTS = { tables: [], sequences: [], functions: [], types: [], columns: [] };

type Objects = Partial<Record<ObjectKind, readonly ObservedObject[]>>;

function catalog(
  objects: Objects,
  over: Partial<ObservedDatabaseContents> = {},
  major = 18,
): ObservedCatalog {
  const inside: ObservedDatabaseContents = {
    ...NOTHING_INSIDE,
    schemas: new Map([["shop", { owner: "owner", privileges: privileges() }]]),
    objects: new Map([["shop", { ...NO_OBJECTS, ...objects }]]),
    defaults: new Map([
      ["owner", NO_DEFAULTS],
      ["postgres", NO_DEFAULTS],
    ]),
    ...over,
  };
  const roles = new Map(["owner", "app", "boss"].map((name) => [name, BLANK]));
  roles.set("postgres", { ...BLANK, superuser: true });
  return { now: "", major, roles, databases: new Map([["sales", { ...NEW_DATABASE, inside }]]) };
}

function planned(fields: Fields, observed: ObservedCatalog) {
  const declared = changedDeclaration(undefined, { databases: { sales: fields } }, 7);
  if (declared === null) throw new Error("nothing is declared");
  const { steps, impossible } = planCatalog(declared, observed);
  return {
    statements: steps.map(({ statement }) => statement),
    reasons: impossible.map(({ reason }) => reason),
  };
}

const inShop = (shop: SchemaSpec, over: Fields = {}): Fields => ({ schemas: { shop }, ...over });

describe("a plan for grants", () => {
  test("prefers an entry for one object to one for all, role by role", () => {
    const tables = [object("orders"), object("secrets", { privileges: privileges({ app: ["select"] }) })];
    const fields = inShop({
      tables: { "*": { app: ["select", "insert"], boss: ["select"] }, secrets: { app: [] } },
    });
    expect(planned(fields, catalog({ tables })).statements).toMatchObject([
      { kind: "grant-objects", role: "app", privileges: ["select", "insert"], names: [{ name: "orders" }] },
      { kind: "grant-objects", role: "boss", names: [{ name: "orders" }, { name: "secrets" }] },
      { kind: "revoke-objects", role: "app", privileges: ["select"], names: [{ name: "secrets" }] },
    ]);
  });

  test("names a function with its types, or without them all functions of that name", () => {
    const functions = [object("total", { detail: "integer" }), object("total", { detail: "integer, text" })];
    const names = (asked: string) =>
      planned(inShop({ functions: { [asked]: { app: ["execute"] } } }), catalog({ functions })).statements;
    expect(names("total")).toMatchObject([{ names: [{ detail: "integer" }, { detail: "integer, text" }] }]);
    expect(names(" total ( integer,text )")).toMatchObject([{ names: [{ detail: "integer, text" }] }]);
    const { reasons } = planned(inShop({ functions: { "total(int)": {} } }), catalog({ functions }));
    expect(reasons).toEqual([recorded("there-is-no-function-total")]);
    expect(normalizeSignatureOrColumn("f()")).toBe("f()");
  });

  test("names a column with its table, or without it that column of all tables; each statement has one table", () => {
    const columns = ["people(id)", "people(name)", "orders(id)"].map((each) => {
      const [name = "", detail = ""] = each.slice(0, -1).split("(");
      return object(name, { detail });
    });
    const statements = (desired: SchemaSpec["columns"]) =>
      planned(inShop({ columns: desired ?? {} }), catalog({ columns })).statements;
    const id = { name: "people", detail: "id" };
    const name = { name: "people", detail: "name" };
    expect(statements({ people: { app: ["select"] }, "people( name )": { app: [] } })).toMatchObject([
      { kind: "grant-objects", objects: "columns", role: "app", names: [id] },
    ]);
    expect(statements({ "*": { app: ["select", "update"] } })).toMatchObject([
      { names: [id, name], privileges: ["select", "update"] },
      { names: [{ name: "orders", detail: "id" }] },
    ]);
    const { reasons } = planned(inShop({ columns: { "people(age)": {} } }), catalog({ columns }));
    expect(reasons).toEqual([recorded("there-is-no-column-people")]);
  });

  test("combines many objects in a statement, up to a limit", () => {
    const tables = Array.from({ length: 120 }, (_, index) => object(`t${index}`));
    const { statements } = planned(inShop({ tables: { "*": { app: ["select"] } } }), catalog({ tables }));
    expect(statements.map((each) => ("names" in each ? each.names.length : 0))).toEqual([50, 50, 20]);
  });

  test("reports impossible privileges, and grants the rest", () => {
    const fields = inShop({ tables: { none: { app: ["select"] }, orders: { app: ["select", "maintain"] } } });
    const old = planned(fields, catalog({ tables: [object("orders")] }, {}, 16));
    expect(old.statements).toMatchObject([{ names: [{ name: "orders" }], privileges: ["select"] }]);
    expect(old.reasons).toEqual([
      wording("there-is-no-in-schema", "table", "none", "shop", ""),
      wording("privilege-maintain-needs-postgresql", "17", "16"),
    ]);
    const nobody = planned(inShop({ tables: { "*": { nobody: ["select"] } } }), catalog({}));
    expect(nobody.reasons).toEqual([wording("role-does-not-exist-declare", "nobody")]);
    const maker = planned({ defaultPrivileges: { nobody: {} } }, catalog({}));
    expect(maker.reasons).toEqual([wording("role-does-not-exist-declare", "nobody")]);
  });

  test("cannot remove in one schema a default that applies to all schemas", () => {
    const fields = inShop({
      defaultPrivileges: { owner: { functions: { public: [] }, tables: { app: ["select"] } } },
    });
    const { statements, reasons } = planned(fields, catalog({}));
    expect(statements).toMatchObject([
      { kind: "grant-default", schema: "shop", creator: "owner", role: "app", privileges: ["select"] },
    ]);
    expect(reasons[0]).toContain(wording("has-on-that-creates", "public", "execute", "functions", "owner"));
    const both = { ...fields, defaultPrivileges: { owner: { functions: { public: [] } } } };
    expect(planned(both, catalog({})).reasons).toEqual([]);
    expect(planned(both, catalog({})).statements).toMatchObject([
      { kind: "grant-default", schema: "shop" },
      { kind: "revoke-default", schema: null, objects: "functions", role: "public" },
    ]);
  });
});

describe("only admin can grant a superuser's power", () => {
  const own = { owner: "postgres" };
  const definer = object("run", { ...own, detail: "text", isDangerous: true });
  test.each([
    [
      "a function that runs as a superuser",
      { functions: [definer] },
      inShop({ functions: { "*": { app: ["execute"] } } }),
      "execute on function run",
    ],
    [
      "a trigger on a superuser's table",
      { tables: [object("t", own)] },
      inShop({ tables: { t: { app: ["trigger"] } } }),
      "trigger on table t",
    ],
    [
      "what a superuser will make",
      {},
      inShop({ defaultPrivileges: { postgres: { tables: { app: ["select"] } } } }),
      wording("need-rights-of-superuser"),
    ],
  ] as const)("%s", (_what, objects, fields, sentence) => {
    const { statements, reasons } = planned(fields, catalog(objects));
    expect(statements).toEqual([]);
    expect(reasons[0]).toContain(sentence);
    expect(reasons[0]).toContain(wording("only-token-of-scope-admin"));
    const trusted = planned({ ...fields, isTrusted: true }, catalog(objects));
    expect(trusted.reasons).toEqual([]);
    expect(trusted.statements).toHaveLength(1);
  });

  test("but everybody's privileges, reading and writing need no admin", () => {
    const open = { ...definer, privileges: privileges({ public: ["execute"] }) };
    const fields = inShop({
      functions: { "*": { app: ["execute"] } },
      tables: { "*": { app: ["select", "insert"] } },
    });
    const { reasons } = planned(fields, catalog({ functions: [open], tables: [object("t", own)] }));
    expect(reasons).toEqual([]);
  });
});

test("column privileges that PostgreSQL revokes with the table's are granted again by the same plan", async () => {
  const names = fc.constantFrom("a", "b");
  const shared = fc.uniqueArray(fc.constantFrom("select", "insert"));
  const granted = fc.dictionary(fc.constantFrom("app", "boss"), shared);
  const ofColumns = fc.dictionary(fc.constantFrom("a(x)", "a(y)", "b(x)", "a", "*"), granted);
  await fc.assert(
    fc.property(
      fc.dictionary(names, granted),
      ofColumns,
      granted,
      granted,
      (tablesWished, columnsWished, ofTable, ofColumn) => {
        const tables = ["a", "b"].map((name) => object(name, { privileges: privileges(ofTable) }));
        const columns = ["a(x)", "a(y)", "b(x)"].map((each) =>
          object(each.slice(0, 1), { detail: each.slice(2, 3), privileges: privileges(ofColumn) }),
        );
        const fields = inShop({
          tables: tablesWished as SchemaSpec["tables"] & object,
          columns: columnsWished as SchemaSpec["columns"] & object,
        });
        const before = catalog({ tables, columns });
        const after = planned(fields, before).statements.reduce(carriedOut, before);
        expect(planned(fields, after).statements).toEqual([]);
      },
    ),
    { numRuns: 500 },
  );
});

const some = fc.uniqueArray(fc.constantFrom("select", "insert", "trigger"));
const who = fc.constantFrom<string>("app", "boss", "owner", "public");
const granted = fc.dictionary(who, some);
const names = fc.constantFrom<string>("a", "b", "c");
const grants = granted as fc.Arbitrary<Grants>;
const tablesSpec = fc.dictionary(fc.oneof(names, fc.constant("*")), grants);

test("each role has exactly the declared privileges on each object, and nothing else was changed", async () => {
  await fc.assert(
    fc.property(tablesSpec, fc.dictionary(names, granted), fc.boolean(), (desired, present, isTrusted) => {
      const tables = Object.entries(present).map(([name, each]) =>
        object(name, { owner: "postgres", privileges: privileges(each) }),
      );
      const fields: Fields = {
        ...inShop({ tables: desired }),
        ...(isTrusted ? { isTrusted: true as const } : {}),
      };
      const before = catalog({ tables });
      const after = planned(fields, before).statements.reduce(carriedOut, before);
      expect(planned(fields, after).statements).toEqual([]);
      const seen = after.databases.get("sales")?.inside?.objects.get("shop")?.tables ?? [];
      for (const { name, privileges: now } of seen) {
        for (const role of ["app", "boss", "owner", "public"]) {
          const had = present[name]?.[role] ?? [];
          const asked = desired[name]?.[role] ?? desired["*"]?.[role] ?? had;
          // A trigger on a superuser's table would be his power.
          const wanted = asked.filter((each) => isTrusted || each !== "trigger" || had.includes(each));
          expect([...(now.get(role) ?? [])].sort()).toEqual([...wanted].sort());
        }
      }
    }),
    { numRuns: 500 },
  );
});

test("ten times the tables and named columns cost a plan at most twelve times the looks at objects", () => {
  const looksWith = (count: number) => {
    let looks = 0;
    const counted = (each: ObservedObject) =>
      new Proxy(each, {
        get(target, field) {
          looks += 1;
          return Reflect.get(target, field);
        },
      });
    const names = Array.from({ length: count }, (_, at) => `t${at}`);
    const granted = privileges({ app: ["select"] });
    const tables = names.map((name) => counted(object(name, { privileges: granted })));
    const columns = names.map((name) => counted(object(name, { detail: "a", privileges: granted })));
    const named = names
      .flatMap((name) => [`${name}( a )`, `${name}(gone)`])
      .map((key) => [key, { app: ["select"] }]);
    const fields = inShop({ tables: { "*": { app: [] } }, columns: Object.fromEntries(named) });
    expect(planned(fields, catalog({ tables, columns })).statements).toHaveLength(count + count / 50);
    return looks;
  };
  expect(looksWith(1_000)).toBeLessThanOrEqual(12 * looksWith(100));
});
