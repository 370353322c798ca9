import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ObservedCatalog, ObservedRole } from "../../../../src/cluster/roles/catalog.ts";
import { changedDeclaration, type RoleSpec } from "../../../../src/cluster/roles/declared.ts";
import {
  loginName,
  namesOfRole,
  withNewestPasswordReplaced,
  withOverlapEndingAt,
  withRotatedPassword,
} from "../../../../src/cluster/roles/login-pair.ts";
import { planCatalog } from "../../../../src/decision/roles/plan-catalog.ts";
import { BLANK, carriedOut, NEW_DATABASE } from "../../../support/roles/catalog-model.ts";
import { wording } from "../../../support/wording/wording.ts";

type Fields = Omit<RoleSpec, "since">;

const day = (count: number) =>
  new Date(Date.parse("2027-01-01T00:00:00Z") + count * 86_400_000).toISOString();

function catalog(now: string, roles: Readonly<Record<string, Partial<ObservedRole>>> = {}): ObservedCatalog {
  const all = Object.entries({ postgres: { superuser: true, login: true }, ...roles });
  return {
    now,
    major: 18,
    roles: new Map(all.map(([name, role]) => [name, { ...BLANK, ...role }])),
    databases: new Map([["postgres", NEW_DATABASE]]),
  };
}

function planned(fields: Fields, observed: ObservedCatalog) {
  const declared = changedDeclaration(undefined, { roles: { app: fields } }, 7);
  if (declared === null) throw new Error("nothing is declared");
  return planCatalog(declared, observed);
}

/** Once: then there must be nothing left. */
function converged(fields: Fields, observed: ObservedCatalog): ObservedCatalog {
  const after = planned(fields, observed).steps.reduce(
    (world, { statement }) => carriedOut(world, statement),
    observed,
  );
  expect(planned(fields, after)).toEqual({ steps: [], impossible: [] });
  return after;
}

function rotatedAt(fields: Fields, verifier: string, now: string, until: string): Fields {
  const after = withRotatedPassword(fields, verifier, now, until);
  if (!after.ok) throw new Error(after.error);
  return after.value;
}

/** Whose password is good, by role. */
function passwords({ roles, now }: ObservedCatalog): Readonly<Record<string, string>> {
  return Object.fromEntries(
    [...roles].flatMap(([name, { login, password, validUntil }]) =>
      login && password !== null && (validUntil === null || now < validUntil) ? [[name, password]] : [],
    ),
  );
}

describe("a role whose password is rotated", () => {
  test("moves its login from the role to app_a, then the two take turns; old logins are locked, and open sessions continue", () => {
    const settings = new Map([
      ["work_mem", "8MB"],
      ["jit", "off"],
    ]);
    const databaseSettings = new Map([["postgres", new Map([["search_path", "shop"]])]]);
    const own = { login: true, password: "old", settings, databaseSettings, connectionLimit: 9 };
    let fields: Fields = { login: true, settings: { jit: null } };
    let world = catalog(day(0), { app: own });
    fields = rotatedAt(fields, "v1", day(0), day(1));
    world = converged(fields, world);
    expect(passwords(world)).toEqual({ app: "old", app_a: "v1" });
    expect(world.roles.get("app_a")).toMatchObject({
      connectionLimit: 9,
      settings: new Map([
        ["work_mem", "8MB"],
        ["role", "app"],
      ]),
      databaseSettings,
      memberOf: [{ role: "app", isAdmin: false }],
    });
    // PostgreSQL itself ends it, whoever does or does not come to lock it.
    expect(passwords({ ...world, now: day(1) })).toEqual({ app_a: "v1" });
    world = converged(fields, { ...world, now: day(1) });
    expect(world.roles.get("app")).toMatchObject({ login: false, password: null });
    fields = rotatedAt(fields, "v2", day(2), day(3));
    world = converged(fields, { ...world, now: day(2) });
    expect(passwords(world)).toEqual({ app_a: "v1", app_b: "v2" });
    world = converged(fields, { ...world, now: day(3) });
    expect(passwords(world)).toEqual({ app_b: "v2" });
    fields = rotatedAt(fields, "v3", day(4), day(4));
    world = converged(fields, { ...world, now: day(4) });
    expect(passwords(world)).toEqual({ app_a: "v3" });
  });

  test("does not use another person's role as a login", () => {
    const fields = rotatedAt({}, "v1", day(0), day(1));
    const { steps, impossible } = planned(fields, catalog(day(0), { app: {}, app_a: { login: true } }));
    expect(steps).toEqual([]);
    expect(impossible[0]).toMatchObject({
      name: "app",
      reason: expect.stringContaining(wording("name-which-login-of-needs", "app_a", "app")),
    });
  });

  test("is not changed without admin, if a login is as powerful as a superuser", () => {
    const member = { memberOf: [{ role: "app", isAdmin: false, grantor: "postgres" }] };
    const world = catalog(day(0), { app: {}, app_a: { superuser: true, ...member } });
    const fields = rotatedAt({}, "v1", day(0), day(1));
    expect(planned(fields, world).impossible[0]?.reason).toContain(wording("on-server-this-role"));
    expect(planned({ ...fields, isTrusted: true }, world).impossible).toEqual([]);
  });

  test("is locked again if somebody unlocks an old login", () => {
    const fields = rotatedAt(rotatedAt({}, "v1", day(0), day(0)), "v2", day(1), day(2));
    const world = converged(fields, catalog(day(1)));
    const late = planned(fields, { ...world, now: day(2) }).steps;
    expect(late).toMatchObject([{ item: { name: "app" }, dueAt: day(2), what: "app_a: login, password" }]);
    const unlocked = carriedOut(world, { kind: "alter-role", role: "app", attributes: { login: true } });
    const [step] = planned(fields, unlocked).steps;
    expect(step).toMatchObject({ what: "login" });
    expect(step).not.toHaveProperty("dueAt");
  });

  test("has its lock and its expiry on every login, through any rotation", () => {
    let world = catalog(day(0), { app: { login: true, password: "old" } });
    const openWith = (fields: Fields, today: number) => {
      world = converged(fields, { ...world, now: day(today) });
      return Object.keys(passwords(world));
    };
    const first = rotatedAt({ login: true }, "v1", day(0), day(2));
    expect(openWith({ ...first, login: false }, 0)).toEqual([]);
    expect(openWith({ ...first, validUntil: day(9) }, 0)).toEqual(["app", "app_a"]);
    expect(passwords({ ...world, now: day(2) })).toEqual({ app_a: "v1" });
    expect(openWith({ ...first, validUntil: day(1) }, 1)).toEqual([]);
    for (const limit of [{ login: false }, { validUntil: day(1) }])
      expect(openWith(rotatedAt({ ...first, ...limit }, "v2", day(3), day(5)), 3)).toEqual([]);
    expect(world.roles.get("app")?.validUntil).toBe(day(1));
    expect(openWith(rotatedAt(first, "v2", day(3), day(5)), 3)).toEqual(["app_a", "app_b"]);
  });

  test("loses a setting on its logins too", () => {
    const settings = new Map([["work_mem", "8MB"]]);
    const fields = rotatedAt({}, "v1", day(0), day(0));
    let world = converged(
      fields,
      catalog(day(0), { app: { settings, databaseSettings: new Map([["postgres", settings]]) } }),
    );
    for (const database of [null, "postgres"])
      world = carriedOut(world, { kind: "set-role", role: "app", database, name: "work_mem", value: null });
    const login = converged(fields, world).roles.get("app_a");
    expect([login?.settings, login?.databaseSettings.get("postgres")]).toEqual([
      new Map([["role", "app"]]),
      new Map(),
    ]);
  });

  test("takes the login of a forgotten rotation along until the overlap ends", () => {
    const leftOver = {
      login: true,
      password: "left",
      memberOf: [{ role: "app", isAdmin: false, grantor: "postgres" }],
    };
    const rotated = withRotatedPassword({}, "v1", day(0), day(1), "left");
    if (!rotated.ok) throw new Error(rotated.error);
    const world = converged(rotated.value, catalog(day(0), { app: {}, app_b: leftOver }));
    expect(passwords(world)).toEqual({ app_a: "v1", app_b: "left" });
    expect(passwords({ ...world, now: day(1) })).toEqual({ app_a: "v1" });
    expect(converged(rotated.value, { ...world, now: day(1) }).roles.get("app_b")?.login).toBe(false);
    expect(passwords(converged({ ...rotated.value, login: false }, world))).toEqual({});
    const expired = catalog(day(0), { app: {}, app_b: { ...leftOver, validUntil: day(-1) } });
    expect(passwords(converged(rotated.value, expired))).toEqual({ app_a: "v1" });
  });

  test("leaves other people's roles with the names of its logins alone", () => {
    const { logins } = rotatedAt({}, "v1", day(0), day(0));
    const gone: Fields = { isAbsent: true, ...(logins && { logins }) };
    const others = { app_a: { login: true, password: "x" }, app_b: { login: true, password: "y" } };
    expect(passwords(converged(gone, catalog(day(0), { app: {}, ...others })))).toEqual({
      app_a: "x",
      app_b: "y",
    });
    expect(namesOfRole({ revision: 1, roles: { app: { ...gone, since: 1 } } }, "app")).toEqual([
      "app",
      "app_a",
    ]);
  });

  test("is dropped with its logins", () => {
    const world = converged(rotatedAt({}, "v1", day(0), day(0)), catalog(day(0)));
    const { logins } = rotatedAt({}, "v1", day(0), day(0));
    const gone: Fields = { isAbsent: true, ...(logins === undefined ? {} : { logins }) };
    expect(planned(gone, world).steps.map(({ statement }) => statement)).toMatchObject([
      { kind: "alter-role", role: "app_a", attributes: { login: false } },
      { kind: "drop-role", role: "app_a" },
      { kind: "drop-role", role: "app" },
    ]);
  });
});

const op = fc.oneof(
  fc.record({ kind: fc.constant("rotate" as const), days: fc.nat(3) }),
  fc.record({ kind: fc.constant("again" as const) }),
  fc.record({ kind: fc.constant("end-at" as const), days: fc.nat(3) }),
  fc.record({ kind: fc.constant("wait" as const), days: fc.nat(2) }),
);

test("the newest password works, the old one works until its end, and no other does", async () => {
  await fc.assert(
    fc.property(fc.array(op, { maxLength: 12 }), (ops) => {
      let fields: Fields = {};
      let world = catalog(day(0));
      let today = 0;
      const told: { login: string; verifier: string; until: number | null }[] = [];
      for (const [index, each] of ops.entries()) {
        const verifier = `v${index}`;
        if (each.kind === "wait") today += each.days;
        const before = told.at(-2);
        if (each.kind === "rotate") {
          const after = withRotatedPassword(fields, verifier, day(today), day(today + each.days));
          const isOverlapping = before !== undefined && (before.until ?? 0) > today;
          expect(after.ok || isOverlapping || told.length === 1).toBe(true);
          if (after.ok) {
            fields = after.value;
            const last = told.at(-1);
            if (last !== undefined) last.until = today + each.days;
            told.push({ login: loginName("app", fields.logins?.newest ?? "self"), verifier, until: null });
          }
        }
        const { logins } = fields;
        const newest = told.at(-1);
        if (each.kind === "again" && logins !== undefined && newest !== undefined) {
          fields = withNewestPasswordReplaced(fields, logins, verifier, null);
          newest.verifier = verifier;
        }
        if (each.kind === "end-at" && logins !== undefined) {
          const after = withOverlapEndingAt(fields, logins, day(today), day(today + each.days));
          if (after.ok) {
            fields = after.value;
            if (before !== undefined) before.until = today + each.days;
          }
        }
        world = converged(fields, { ...world, now: day(today) });
        const good = told.filter(({ until }) => until === null || until > today);
        expect(passwords(world)).toEqual(
          Object.fromEntries(good.map(({ login, verifier: own }) => [login, own])),
        );
      }
    }),
    { numRuns: 300 },
  );
});
