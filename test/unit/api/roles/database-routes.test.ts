import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { DatabaseDocument, DatabasesDocument } from "../../../../src/api/roles/database-documents.ts";
import type { SpecAppliedDocument, SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import { ok } from "../../../../src/base/result.ts";
import { wording } from "../../../support/wording/wording.ts";
import { type Fake, living, read, request, SECRET } from "../fixture.ts";

const PATH = "/v1/access/databases";
const ACCESS = `gcm_access-1_${SECRET}`;

const wishOf = (fake: Fake, name: string) => fake.state?.spec.declared?.databases?.[name];

describe("a database", () => {
  test("is declared, shown with its state, changed entry by entry, and forgotten", async () => {
    const fake = living();
    const body = {
      owner: "sales",
      extensions: { hstore: { schema: "public" } },
      schemas: { reports: { owner: "sales", privileges: { app: ["usage"] } } },
      privileges: { public: [] },
      settings: { jit: false },
    };
    const made = await request(fake, "PUT", `${PATH}/orders`, body);
    expect(await read<DatabaseDocument>(made)).toEqual({
      name: "orders",
      state: "pending",
      reason: null,
      generation: 2,
      wish: { state: "present", ...(body as object), settings: { jit: "off" } } as DatabaseDocument["wish"],
    });
    await request(fake, "PATCH", `${PATH}/orders`, {
      extensions: { hstore: null, citext: {} },
      schemas: { reports: { privileges: { boss: ["create"] } } },
    });
    expect(wishOf(fake, "orders")).toEqual({
      since: 3,
      isTrusted: true,
      owner: "sales",
      extensions: { hstore: null, citext: {} },
      schemas: { reports: { owner: "sales", privileges: { app: ["usage"], boss: ["create"] } } },
      privileges: { public: [] },
      impliedConnect: ["app", "boss", "sales"],
      settings: { jit: "off" },
    });
    const problem = {
      kind: "database",
      name: "orders",
      state: "impossible",
      reason: "No such role.",
    } as const;
    fake.hosts["declared-report"] = () =>
      ok({
        revision: 3,
        problems: [problem],
        corrected: [{ kind: "database", name: "orders", what: "owner", atMs: 5_000 }],
      });
    expect(await read<DatabasesDocument>(await request(fake, "GET", PATH))).toMatchObject({
      databases: [{ name: "orders", state: "impossible", reason: "No such role." }],
      corrected: [{ name: "orders", what: "owner" }],
    });
    await request(fake, "DELETE", `${PATH}/orders?drop=true`);
    expect(wishOf(fake, "orders")).toEqual({ since: 4, isTrusted: true, isAbsent: true });
    fake.hosts["declared-report"] = () => ok({ revision: 4, problems: [], corrected: [] });
    expect((await request(fake, "DELETE", `${PATH}/orders`)).status).toBe(200);
    expect(fake.state?.spec.declared).toBeUndefined();
    expect((await request(fake, "DELETE", `${PATH}/orders`)).status).toBe(404);
  });

  test("is dropped anew only by the request that names the drop", async () => {
    const fake = living();
    await request(fake, "PUT", `${PATH}/orders`, { state: "absent" });
    const first = wishOf(fake, "orders");
    await request(fake, "PUT", `${PATH}/orders`, { state: "absent" });
    expect(wishOf(fake, "orders")).toEqual(first);
    const changes: unknown[] = [];
    fake.onCommand = ({ change }) => void changes.push(change);
    await request(fake, "DELETE", `${PATH}/orders?drop=true`);
    expect(changes).toMatchObject([{ changes: { isOrder: true } }]);
  });

  test("has privileges that are changed role by role, and can be sent back as shown", async () => {
    const fake = living();
    const shop = {
      tables: { "*": { app: ["select"] } },
      functions: { "total(integer)": { app: ["execute"] } },
      defaultPrivileges: { owner: { tables: { app: ["select"] } } },
    };
    await request(fake, "PUT", `${PATH}/orders`, { schemas: { shop } });
    await request(fake, "PATCH", `${PATH}/orders`, {
      schemas: {
        shop: {
          tables: { "*": { boss: [] }, secrets: { app: [] } },
          defaultPrivileges: { owner: { tables: { app: [] }, sequences: { app: ["usage"] } } },
        },
      },
      defaultPrivileges: { owner: { functions: { public: [] } } },
    });
    expect(wishOf(fake, "orders")).toEqual({
      impliedConnect: ["app"],
      since: 3,
      isTrusted: true,
      schemas: {
        shop: {
          tables: { "*": { app: ["select"], boss: [] }, secrets: { app: [] } },
          functions: { "total(integer)": { app: ["execute"] } },
          defaultPrivileges: { owner: { tables: { app: [] }, sequences: { app: ["usage"] } } },
        },
      },
      defaultPrivileges: { owner: { functions: { public: [] } } },
    });
    const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec"));
    const again = await request(fake, "PUT", "/v1/spec", { declared: spec.declared });
    expect(await read<SpecAppliedDocument>(again)).toMatchObject({ changes: [] });
    await request(fake, "PUT", "/v1/spec", { declared: { databases: { orders: { schemas: { shop } } } } });
    expect(wishOf(fake, "orders")).toEqual({
      since: 4,
      isTrusted: true,
      impliedConnect: ["app"],
      schemas: { shop },
    } as never);
  });

  test("can be declared together with many others; declared roles stay", async () => {
    const fake = living();
    await request(fake, "PUT", "/v1/access/roles/app", { login: true });
    await request(fake, "PATCH", PATH, { databases: { a: { owner: "app" }, b: {} } });
    await request(fake, "PUT", PATH, { databases: { b: { connectionLimit: 3 } } });
    expect(fake.state?.spec.declared).toMatchObject({ revision: 4, roles: { app: { since: 2 } } });
    expect(fake.state?.spec.declared?.databases).toEqual({
      b: { connectionLimit: 3, isTrusted: true, since: 4 },
    });
  });
});

test.each([
  ["template0", {}, wording("postgresqls-own-template")],
  ["postgres", { state: "absent" }, wording("guacamole-or-every-new-database")],
  ["orders", { state: "absent", owner: "app" }, wording("no-other-fields")],
  ["orders", { owner: "guacamole_replicator" }, wording("guacamole-own")],
  ["orders", { encoding: "UTF 8" }, "encoding"],
  ["orders", { locale: "C; DROP" }, "locale"],
  ["orders", { schemas: { pg_toast: {} } }, wording("belongs-to-postgresql")],
  ["orders", { schemas: { s: { privileges: { guacamole_x: ["usage"] } } } }, wording("guacamole-own")],
  ["orders", { settings: { session_authorization: "x" } }, wording("change-sessions-role")],
  ["orders", { privileges: { app: ["superuser"] } }, "privileges"],
  ["orders", { schemas: { s: { tables: { t: { app: ["execute"] } } } } }, "tables"],
  [
    "orders",
    { schemas: { s: { tables: { "a\nb": { app: [] } } } } },
    wording("it-contains-control-characters"),
  ],
  [
    "orders",
    { schemas: { s: { functions: { "f(\u0000)": { app: [] } } } } },
    wording("check-grants-control-characters"),
  ],
  ["orders", { schemas: { s: { sequences: { "*": { guacamole_x: [] } } } } }, wording("guacamole-own")],
  ["orders", { defaultPrivileges: { pg_monitor: { tables: { app: [] } } } }, wording("are-postgresqls-own")],
])("refused: %s %j", async (name, body, sentence) => {
  const fake = living();
  const answer = await request(fake, "PUT", `${PATH}/${name}`, body);
  expect(answer.status).toBe(422);
  expect((await read<ProblemDocument>(answer)).detail).toContain(sentence);
  expect(fake.commands).toEqual([]);
});

test("databases that guacamole uses, and settings that load code, need admin", async () => {
  const fake = living();
  for (const [name, body] of [
    ["postgres", { owner: "app" }],
    ["template1", { schemas: { s: {} } }],
    ["orders", { settings: { session_preload_libraries: "x" } }],
  ] as const) {
    expect((await request(fake, "PUT", `${PATH}/${name}`, body, {}, ACCESS)).status).toBe(403);
    expect((await request(fake, "PUT", `${PATH}/${name}`, body)).status).toBe(200);
  }
  await request(fake, "PUT", `${PATH}/mine`, { owner: "app" }, {}, ACCESS);
  expect(wishOf(fake, "mine")).toEqual({ owner: "app", since: 5 });
});

describe("the limits of a database", () => {
  const entries = (count: number, entry: unknown, prefix = "tenant") =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`${prefix}_${at}`, entry]));
  const statusOf = async (fake: Fake, body: object) =>
    (await request(fake, "PATCH", `${PATH}/orders`, body)).status;

  test("admit 2,000 tenants with their grants and a publication", async () => {
    const schemas = entries(2_000, {
      owner: "sales",
      privileges: { app: ["usage"] },
      tables: { "*": { app: ["select", "insert", "update", "delete"] } },
      sequences: { "*": { app: ["usage"] } },
      defaultPrivileges: { sales: { tables: { app: ["select", "insert", "update", "delete"] } } },
    });
    const body = { schemas, publications: { feed: { tables: entries(2_000, { orders: {} }) } } };
    expect(await statusOf(living(), body)).toBe(200);
  });

  test("count what exists, and not what was dropped", async () => {
    const fake = living();
    const dropped = { schemas: entries(500, null, "former"), publications: entries(500, null) };
    expect(await statusOf(fake, dropped)).toBe(200);
    expect(await statusOf(fake, { schemas: entries(10_000, {}) })).toBe(200);
    expect(await statusOf(fake, { schemas: { another: {} } })).toBe(422);
  });
});

test("no privileges on all tables remove the role's entries for named tables, and nobody else's", async () => {
  const fake = living();
  const grant = async (tables: object) => {
    await request(fake, "PATCH", "/v1/access/databases/shop", { schemas: { public: { tables } } });
    return fake.state?.spec.declared?.databases?.["shop"]?.schemas?.["public"]?.tables;
  };
  await grant({ orders: { ann: ["select"], bob: ["select"] }, payroll: { ann: [] } });
  expect((await grant({ "*": { ann: ["select"] } }))?.["payroll"]).toEqual({ ann: [] });
  expect(await grant({ "*": { ann: [] } })).toEqual({ "*": { ann: [] }, orders: { bob: ["select"] } });
});
