import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ObservedCatalog, ObservedDatabase } from "../../../../src/cluster/roles/catalog.ts";
import {
  changedDeclaration,
  type DatabaseSpec,
  type DeclaredSpec,
} from "../../../../src/cluster/roles/declared.ts";
import { planCatalog } from "../../../../src/decision/roles/plan-catalog.ts";
import {
  AVAILABLE,
  BLANK,
  carriedOut,
  NEW_DATABASE,
  NOTHING_INSIDE,
} from "../../../support/roles/catalog-model.ts";
import { wording } from "../../../support/wording/wording.ts";

const NOW = "2027-01-01T00:00:00.000Z";

type Wishes = Readonly<Record<string, Omit<DatabaseSpec, "since">>>;

const INSIDE = { ...NOTHING_INSIDE, available: AVAILABLE };

function catalog(databases: Readonly<Record<string, Partial<ObservedDatabase>>> = {}): ObservedCatalog {
  const all = Object.entries({ postgres: {}, ...databases });
  return {
    now: NOW,
    major: 18,
    roles: new Map(["postgres", "sales", "app"].map((name) => [name, BLANK])),
    databases: new Map(
      all.map(([name, database]) => [name, { ...NEW_DATABASE, inside: INSIDE, ...database }]),
    ),
  };
}

function declared(databases: Wishes, roles: DeclaredSpec["roles"] = {}): DeclaredSpec {
  const spec = changedDeclaration(undefined, { databases, roles }, 7);
  if (spec === null) throw new Error("nothing is declared");
  return spec;
}

const kinds = (spec: DeclaredSpec, observed: ObservedCatalog) =>
  planCatalog(spec, observed).steps.map(({ statement, item }) => `${statement.kind} ${item.name}`);

describe("a plan for databases", () => {
  test("changes the privileges of the other roles while one is missing, and marks a revocation that is held back", () => {
    const orders = {
      privileges: { left: ["connect"], app: ["create"], public: [] },
      schemas: { later: { privileges: { app: ["usage"] } } },
    } as const;
    const observed = catalog({ orders: {} });
    const partial = planCatalog(declared({ orders }), observed);
    expect(partial.steps.map(({ statement }) => statement)).toMatchObject([
      { kind: "grant-database", role: "app" },
      { kind: "revoke-database", role: "public" },
    ]);
    expect(partial.impossible.map(({ isWithdrawal }) => isWithdrawal)).toEqual([undefined]);
    const heldBack = planCatalog(declared({ orders: { ...orders, encoding: "LATIN1" } }), observed);
    expect(heldBack).toMatchObject({ steps: [], impossible: [{ isWithdrawal: true }] });
  });

  test("creates owners before their objects, and drops databases before roles", () => {
    const spec = declared(
      { orders: { owner: "boss", privileges: { public: [] } }, old: { isAbsent: true } },
      {
        boss: { since: 1, databaseSettings: { orders: { work_mem: "1MB" } } },
        sales: { since: 1, isAbsent: true },
      },
    );
    expect(kinds(spec, catalog({ old: { owner: "sales" } }))).toEqual([
      "create-role boss",
      "create-database orders",
      "set-role boss",
      "drop-database old",
      "drop-role sales",
    ]);
  });

  test.each([{ encoding: "LATIN1" }, { locale: "de_DE" }])(
    "says why a database that is declared absent with %j stays",
    (fields) => {
      const plan = planCatalog(declared({ old: { isAbsent: true, ...fields } }), catalog({ old: {} }));
      expect(plan.steps).toEqual([]);
      expect(plan.impossible).toMatchObject([
        { name: "old", reason: expect.stringContaining(wording("differs-so-is-not-dropped")) },
      ]);
    },
  );

  test("creates a database with another encoding from the empty template", () => {
    const [step] = planCatalog(declared({ latin: { encoding: "LATIN1", locale: "C" } }), catalog()).steps;
    expect(step?.statement).toMatchObject({ template: "template0", encoding: "LATIN1" });
    const [usual] = planCatalog(declared({ usual: {} }), catalog()).steps;
    expect(usual?.statement).toEqual({ kind: "create-database", database: "usual" });
  });

  test("changes only what is named and different", () => {
    const orders = { owner: "sales", connectionLimit: 5, settings: new Map([["work_mem", "1MB"]]) };
    expect(kinds(declared({ orders: { owner: "sales" } }), catalog({ orders }))).toEqual([]);
    const wish = { owner: "app", connectionLimit: -1, settings: { work_mem: null } };
    expect(kinds(declared({ orders: wish }), catalog({ orders }))).toEqual([
      "own-database orders",
      "limit-database orders",
      "set-database orders",
    ]);
  });

  test("creates schemas before extensions, and drops them after; a role gets exactly the declared privileges", () => {
    const schemas = new Map([["old", { owner: "app", privileges: new Map() }]]);
    const extensions = new Map([["hstore", { oid: 1, version: "1.0", schema: "old" }]]);
    const orders = { inside: { ...INSIDE, schemas, extensions } };
    const database: Wishes = {
      orders: {
        schemas: { old: null, reports: { owner: "sales", privileges: { app: ["usage"] } } },
        extensions: { hstore: null },
        privileges: { public: ["connect", "create"] },
      },
    };
    expect(
      planCatalog(declared(database), catalog({ orders })).steps.map(({ statement }) => statement),
    ).toMatchObject([
      { kind: "grant-database", role: "public", privileges: ["create"] },
      { kind: "revoke-database", role: "public", privileges: ["temporary"] },
      { kind: "create-schema", schema: "reports" },
      { kind: "grant-schema", role: "app" },
      { kind: "drop-extension" },
      { kind: "drop-schema", schema: "old" },
    ]);
  });
});

test.each([
  [
    "an owner who is none",
    { orders: { owner: "nobody" } },
    wording("plan-databases-role-does-not-exist", "nobody"),
    false,
  ],
  [
    "another encoding",
    { postgres: { encoding: "LATIN1", isTrusted: true } },
    wording("its-encoding-is-which-cannot", "UTF8"),
    false,
  ],
  [
    "another locale",
    { postgres: { locale: "C", isTrusted: true } },
    wording("its-locale-is-which-cannot", "C.UTF-8"),
    false,
  ],
  ["the database that guacamole uses", { postgres: { owner: "app" } }, "scope 'admin'", true],
  [
    "an extension that the host has not",
    { mine: { extensions: { none: {} } } },
    wording("extension-is-missing-on-primary", "none"),
    false,
  ],
  [
    "an extension that is not trusted",
    { mine: { extensions: { file_fdw: {} } } },
    wording("is-not-trusted"),
    true,
  ],
] as const)("an impossible declaration: %s", (_what, databases, sentence, isForAdmin) => {
  const plan = planCatalog(declared(databases as unknown as Wishes), catalog({ mine: {} }));
  expect(plan.steps).toEqual([]);
  expect(plan.impossible[0]?.reason).toContain(sentence);
  const trusted = Object.entries(databases).map(([name, wish]) => [name, { ...wish, isTrusted: true }]);
  const again = planCatalog(declared(Object.fromEntries(trusted) as Wishes), catalog({ mine: {} }));
  expect(again.impossible).toHaveLength(isForAdmin ? 0 : 1);
});

const role = fc.constantFrom("sales", "app", "postgres");
const some = <T>(...values: readonly T[]) => fc.uniqueArray(fc.constantFrom(...values));
const settings = fc.dictionary(
  fc.constantFrom("work_mem", "search_path"),
  fc.option(fc.constantFrom("1MB", "a, b")),
);
const schema = fc.record(
  { owner: role, privileges: fc.dictionary(fc.constantFrom("public", "app"), some("usage", "create")) },
  { requiredKeys: [] },
);
const wish = fc.oneof(
  { weight: 1, arbitrary: fc.constant({ isAbsent: true as const }) },
  {
    weight: 6,
    arbitrary: fc.record(
      {
        owner: role,
        encoding: fc.constantFrom("UTF8", "LATIN1"),
        connectionLimit: fc.integer({ min: -1, max: 2 }),
        settings,
        extensions: fc.dictionary(
          fc.constantFrom("hstore", "file_fdw", "none"),
          fc.option(
            fc.record(
              { schema: fc.constantFrom("public", "s1"), version: fc.constantFrom("1.0", "2.0") },
              { requiredKeys: [] },
            ),
          ),
        ),
        schemas: fc.dictionary(fc.constantFrom("s1", "s2"), fc.option(schema)),
        privileges: fc.dictionary(fc.constantFrom("public", "app"), some("connect", "create", "temporary")),
        isTrusted: fc.constant(true as const),
      },
      { requiredKeys: [] },
    ),
  },
);

test("repeated plans come to an end, and only impossible declarations are left", async () => {
  await fc.assert(
    fc.property(
      fc.dictionary(fc.constantFrom("a", "b", "postgres"), wish, { minKeys: 1 }),
      fc.uniqueArray(fc.constantFrom("a", "b")),
      (wishes, present) => {
        const spec = declared(wishes as unknown as Wishes);
        let observed = catalog(Object.fromEntries(present.map((name) => [name, {}])));
        // Once for what is made, once for what is in it: then it is as it should be.
        for (let pass = 0; pass < 2; pass += 1)
          for (const { statement } of planCatalog(spec, observed).steps)
            observed = carriedOut(observed, statement);
        expect(planCatalog(spec, observed).steps).toEqual([]);
      },
    ),
    { numRuns: 500 },
  );
});
