import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ObservedCatalog, ObservedRole } from "../../../../src/cluster/roles/catalog.ts";
import {
  changedDeclaration,
  type DeclaredSpec,
  type Membership,
  ROLE_FLAGS,
  type RoleSpec,
} from "../../../../src/cluster/roles/declared.ts";
import { declaredDrops } from "../../../../src/cluster/roles/drop-targets.ts";
import { withoutDropsOfOtherObjects } from "../../../../src/decision/roles/guard-drops.ts";
import { planCatalog } from "../../../../src/decision/roles/plan-catalog.ts";
import { BLANK, carriedOut, NEW_DATABASE } from "../../../support/roles/catalog-model.ts";
import { wording } from "../../../support/wording/wording.ts";

const NOW = "2027-01-01T00:00:00.000Z";

type Wishes = Readonly<Record<string, Omit<RoleSpec, "since">>>;

function catalog(roles: Readonly<Record<string, Partial<ObservedRole>>> = {}, major = 18): ObservedCatalog {
  const all = Object.entries({ postgres: { superuser: true, login: true }, pg_monitor: {}, ...roles });
  return {
    now: NOW,
    major,
    roles: new Map(all.map(([name, role]) => [name, { ...BLANK, ...role }])),
    databases: new Map(["postgres", "sales"].map((name) => [name, NEW_DATABASE])),
  };
}

function declared(roles: Wishes): DeclaredSpec {
  const spec = changedDeclaration(undefined, { roles }, 7);
  if (spec === null) throw new Error("nothing is declared");
  return spec;
}

const sentences = (roles: Wishes, observed: ObservedCatalog) =>
  planCatalog(declared(roles), observed).steps.map(({ item, statement, what }) =>
    [statement.kind, item.name, what].join(" "),
  );

describe("a plan for roles", () => {
  test("creates missing roles first, then memberships, then settings; drops come last", () => {
    const wishes: Wishes = {
      app: { login: true, memberOf: { readers: "member" }, settings: { work_mem: "64MB" } },
      gone: { isAbsent: true },
      readers: {},
    };
    expect(sentences(wishes, catalog({ gone: {} }))).toEqual([
      `create-role app ${wording("it-is-missing")}`,
      `create-role readers ${wording("it-is-missing")}`,
      "grant-role app memberOf readers",
      "set-role app settings work_mem",
      `drop-role gone ${wording("it-exists")}`,
    ]);
  });

  test("changes only what is named and different", () => {
    const role = { login: true, connectionLimit: 3, password: "SCRAM-x" };
    expect(sentences({ app: { login: true } }, catalog({ app: role }))).toEqual([]);
    expect(
      sentences({ app: { login: true, connectionLimit: 4, createdb: false } }, catalog({ app: role })),
    ).toEqual(["alter-role app connectionLimit"]);
  });

  test("names what differs without its value", () => {
    const [step] = planCatalog(
      declared({ app: { password: "SCRAM-SHA-256$secret" } }),
      catalog({ app: {} }),
    ).steps;
    expect(step?.what).toBe("password");
  });

  test("revokes by the grantor from PostgreSQL 16 on, and without it before", () => {
    const app = {
      memberOf: [
        { role: "pg_monitor", isAdmin: false, grantor: "postgres" },
        { role: "pg_monitor", isAdmin: true, grantor: "lead" },
      ],
    };
    const plan = (major: number) =>
      planCatalog(declared({ app: { memberOf: { pg_monitor: "none" } } }), catalog({ app }, major)).steps.map(
        ({ statement }) => statement,
      );
    expect(plan(16)).toMatchObject([{ grantor: "postgres" }, { grantor: "lead" }]);
    expect(plan(15)).toMatchObject([{ grantor: null }, { grantor: null }]);
  });

  test("treats equal lists of names as equal however they are written", () => {
    const app = { settings: new Map([["search_path", 'app, "My Schema", public']]) };
    const wish = (value: string) => ({ app: { settings: { search_path: value } } });
    expect(sentences(wish('App,"My Schema" , public'), catalog({ app }))).toEqual([]);
    expect(sentences(wish("app, my schema, public"), catalog({ app }))).toHaveLength(1);
  });
});

describe("an impossible declaration", () => {
  const impossible = (roles: Wishes, observed: ObservedCatalog) =>
    planCatalog(declared(roles), observed).impossible.map(({ name, reason }) => `${name}: ${reason}`);

  test.each([
    [
      "a member of nothing",
      { app: { memberOf: { nobody: "member" } } },
      wording("role-does-not-exist", "nobody"),
    ],
    [
      "a database that is none",
      { app: { databaseSettings: { none: { jit: "off" } } } },
      wording("database-does-not-exist", "none"),
    ],
    [
      "a member of what is to be gone",
      { app: { memberOf: { old: "member" } }, old: { isAbsent: true } },
      wording("role-does-not-exist", "old"),
    ],
    ["a superuser's password", { dba: { password: null } }, wording("on-server-this-role")],
    ["a superuser by way of two others", { far: { login: true } }, wording("on-server-this-role")],
    [
      "a member of a superuser",
      { app: { memberOf: { dbas: "member" } } },
      wording("has-rights-of-superuser", "dbas"),
    ],
  ] as const)("%s", (_what, roles, sentence) => {
    const observed = catalog({
      old: {},
      dba: { superuser: true },
      dbas: { memberOf: [{ role: "dba", isAdmin: false, grantor: "postgres" }] },
      far: { memberOf: [{ role: "dbas", isAdmin: false, grantor: "postgres" }] },
    });
    const said = impossible(roles as Wishes, observed);
    expect(said[0]).toContain(sentence);
    const trusted = Object.fromEntries(
      Object.entries(roles).map(([name, wish]) => [name, { ...(wish as object), isTrusted: true }]),
    ) as Wishes;
    const isAboutPower = sentence.includes("admin") || sentence.includes("superuser");
    expect(impossible(trusted, observed)).toHaveLength(isAboutPower ? 0 : said.length);
  });
});

test("a missing group or database holds back nothing else, and a reset in a missing database is in effect", () => {
  const app = {
    login: false,
    memberOf: { ended: "member", pg_monitor: "member" },
    databaseSettings: { gone: { jit: "off" }, sales: { jit: "off" } },
  } as const;
  const observed = catalog({ app: { login: true } });
  expect(sentences({ app }, observed)).toEqual([
    "alter-role app login",
    "grant-role app memberOf pg_monitor",
    "set-role app settings jit in sales",
  ]);
  expect(planCatalog(declared({ app }), observed).impossible).toEqual([
    { kind: "role", name: "app", state: "impossible", what: "missing objects", reason: expect.any(String) },
  ]);
  const reset = declared({ app: { databaseSettings: { gone: { jit: null } } } });
  expect(planCatalog(reset, observed)).toEqual({ steps: [], impossible: [] });
});

test.each([
  [{ login: false }, true],
  [{ password: "SCRAM-2" }, true],
  [{ validUntil: NOW }, true],
  [{ connectionLimit: 0 }, true],
  [{ memberOf: { pg_monitor: "none" } }, true],
  [{ isAbsent: true }, true],
  [{ createdb: true, connectionLimit: 9, settings: { jit: "off" } }, undefined],
] as const)("a declaration %j that is held back is a withdrawal: %p", (dba, isWithdrawal) => {
  const memberOf = [{ role: "pg_monitor", isAdmin: false, grantor: "postgres" }];
  const observed = catalog({ dba: { superuser: true, login: true, password: "SCRAM-1", memberOf } });
  const { impossible } = planCatalog(declared({ dba }), observed);
  expect(impossible.map((each) => each.isWithdrawal)).toEqual([isWithdrawal]);
});

test.each([
  ["the role that was meant", BLANK.oid, ["alter-role", "drop-role"]],
  ["a later role of that name", BLANK.oid + 1, []],
  ["a restored role", null, []],
])("the lock before a drop goes with the drop: %s", (_what, target, kinds) => {
  const spec = declared({ kim: { isAbsent: true, isOnce: true } });
  const observed = catalog({ kim: { login: true } });
  const targets = Object.fromEntries(declaredDrops(spec).map(({ key }) => [key, target]));
  const { steps } = withoutDropsOfOtherObjects(planCatalog(spec, observed), spec, observed, targets);
  expect<unknown>(steps.map(({ statement }) => statement.kind)).toEqual(kinds);
});

const NAMES = ["a", "b", "c", "d"] as const;
const name = fc.constantFrom(...NAMES);
const settings = fc.dictionary(
  fc.constantFrom("work_mem", "search_path"),
  fc.option(fc.constantFrom("1MB", "a, b", "")),
);
const flags = Object.fromEntries(ROLE_FLAGS.map((flag) => [flag, fc.boolean()]));
const attributes = {
  ...flags,
  connectionLimit: fc.integer({ min: -1, max: 3 }),
  validUntil: fc.option(fc.constantFrom("2999-01-01T00:00:00.000Z", "3000-01-01T00:00:00.000Z")),
  password: fc.option(fc.constantFrom("SCRAM-1", "SCRAM-2")),
};
const wish = fc.oneof(
  { weight: 1, arbitrary: fc.constant({ isAbsent: true as const }) },
  {
    weight: 6,
    arbitrary: fc.record(
      {
        ...attributes,
        memberOf: fc.dictionary(name, fc.constantFrom<Membership>("member", "admin", "none")),
        settings,
        databaseSettings: fc.dictionary(fc.constantFrom("postgres", "sales", "none"), settings),
        isTrusted: fc.constant(true as const),
      },
      { requiredKeys: [] },
    ),
  },
);
const observedRole = fc.record({
  ...attributes,
  memberOf: fc.uniqueArray(
    fc.record({ role: name, isAdmin: fc.boolean(), grantor: fc.constantFrom("postgres", "lead") }),
    { selector: ({ role, grantor }) => `${role} ${grantor}` },
  ),
});
const world = fc.dictionary(name, observedRole);

test("after any plan only impossible declarations are left", async () => {
  await fc.assert(
    fc.property(fc.dictionary(name, wish), world, (wishes, present) => {
      if (Object.keys(wishes).length === 0) return;
      const spec = declared(wishes as unknown as Wishes);
      const before = catalog(present as unknown as Readonly<Record<string, Partial<ObservedRole>>>);
      const plan = planCatalog(spec, before);
      // PostgreSQL's refusals are its own: here a group may be its own member.
      const doomed = new Set(plan.impossible.map((each) => each.name));
      const memberships = Object.values(spec.roles ?? {}).flatMap((each) => Object.keys(each.memberOf ?? {}));
      const isDoomedGroup = memberships.some((each) => doomed.has(each) && !before.roles.has(each));
      if (isDoomedGroup) return;
      const after = plan.steps.reduce((world_, { statement }) => carriedOut(world_, statement), before);
      const again = planCatalog(spec, after);
      const settled = again.steps.filter(({ item }) => !doomed.has(item.name));
      // A role that has become powerful, or whose group went, may have become impossible: then nothing more is done about it.
      expect(settled).toEqual([]);
      expect(planCatalog(spec, before)).toEqual(plan);
    }),
    { numRuns: 500 },
  );
});
