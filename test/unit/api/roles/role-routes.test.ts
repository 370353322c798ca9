import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { RoleDocument, RolesDocument } from "../../../../src/api/roles/role-documents.ts";
import type { Generation } from "../../../../src/base/ids.ts";
import { ok } from "../../../../src/base/result.ts";
import { isScramVerifier } from "../../../../src/base/scram.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { DeclaredProblem } from "../../../../src/cluster/roles/catalog.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import {
  CONNECTIONS,
  type Fake,
  living,
  NO_FINDINGS,
  read,
  request,
  SECRET,
  stateOf,
  WORK_MEM,
} from "../fixture.ts";

const PATH = "/v1/access/roles";
const ACCESS = `gcm_access-1_${SECRET}`;

const wishOf = (fake: Fake, name: string) => fake.state?.spec.declared?.roles?.[name];

/** The primary's member has looked at what is declared now. */
function looked(fake: Fake, problems: readonly DeclaredProblem[] = []): void {
  const revision = fake.state?.spec.declared?.revision ?? null;
  fake.hosts["declared-report"] = () => ok({ revision, problems, corrected: [] });
}

describe("settings of a role", () => {
  const serverSettings = async () => ok({ ...NO_FINDINGS, settings: [WORK_MEM, CONNECTIONS] });

  test("are refused if the primary's server would not accept them; earlier settings do not matter", async () => {
    const fake = living();
    await request(fake, "PATCH", `${PATH}/app`, { settings: { work_mem: "12 parsecs" } });
    fake.hosts["read-settings"] = serverSettings;
    for (const [settings, why] of [
      [
        { work_mem: "1kB" },
        `settings: work_mem ${wording("cluster-must-be", wording("value-range", "64", `2147483647${wording("value-unit", "kB")}`))}`,
      ],
      [{ max_connections: 5 }, `settings: max_connections ${wording("applies-to-whole-server-use")}`],
      [{ work_memory: "1MB" }, `settings: work_memory ${wording("is-not-parameter-of-this-postgresql")}`],
    ] as const) {
      for (const body of [{ settings }, { databaseSettings: { sales: settings } }]) {
        const refused = await request(fake, "PATCH", `${PATH}/app`, body);
        expect([refused.status, (await read<ProblemDocument>(refused)).detail]).toEqual([
          422,
          wording("cannot-be-declared-nothing", "role", "app", why),
        ]);
      }
      const database = await request(fake, "PATCH", "/v1/access/databases/sales", { settings });
      expect(database.status).toBe(422);
    }
    const good = { login: true, settings: { "app.tenant": "7" } };
    expect((await request(fake, "PATCH", `${PATH}/app`, good)).status).toBe(200);
    expect(wishOf(fake, "app")?.settings).toEqual({ work_mem: "12 parsecs", "app.tenant": "7" });
  });
});

describe("a role", () => {
  test("is declared, shown with its state, changed entry by entry, and forgotten", async () => {
    const fake = living();
    const made = await request(fake, "PUT", `${PATH}/app`, {
      login: true,
      memberOf: { readers: "member" },
      settings: { work_mem: "64MB", jit: false },
    });
    expect(made.status).toBe(200);
    expect(made.headers.get("etag")).toBe('"2"');
    expect(await read<RoleDocument>(made)).toEqual({
      name: "app",
      state: "pending",
      reason: null,
      generation: 2,
      wish: {
        state: "present",
        login: true,
        memberOf: { readers: "member" },
        settings: { work_mem: "64MB", jit: "off" },
      },
    });
    looked(fake);
    await request(fake, "PATCH", `${PATH}/app`, { memberOf: { writers: "admin" }, settings: { jit: null } });
    expect(wishOf(fake, "app")).toMatchObject({
      since: 3,
      login: true,
      memberOf: { readers: "member", writers: "admin" },
      settings: { work_mem: "64MB", jit: null },
    });
    expect(await read<RoleDocument>(await request(fake, "GET", `${PATH}/app`))).toMatchObject({
      state: "pending",
    });
    looked(fake);
    expect(await read<RoleDocument>(await request(fake, "GET", `${PATH}/app`))).toMatchObject({
      state: "in-force",
    });
    looked(fake, [{ kind: "role", name: "app", state: "impossible", reason: "There is no role readers." }]);
    const { roles } = await read<RolesDocument>(await request(fake, "GET", PATH));
    expect(roles).toMatchObject([
      { name: "app", state: "impossible", reason: verbatim("There is no role readers.") },
    ]);
    expect((await request(fake, "DELETE", `${PATH}/app`)).status).toBe(200);
    expect(fake.state?.spec.declared).toBeUndefined();
    expect((await request(fake, "DELETE", `${PATH}/app`)).status).toBe(404);
    expect((await request(fake, "GET", `${PATH}/app`)).status).toBe(404);
  });

  test("is dropped only on request, by its name", async () => {
    const fake = living();
    await request(fake, "PUT", `${PATH}/app`, { login: true });
    await request(fake, "DELETE", `${PATH}/app?drop=true`);
    expect(wishOf(fake, "app")).toEqual({ isAbsent: true, isOnce: true, isTrusted: true, since: 3 });
    // And comes back with what is said from then on.
    await request(fake, "PATCH", `${PATH}/app`, { login: false });
    expect(wishOf(fake, "app")).toEqual({ login: false, isTrusted: true, since: 4 });
  });

  test("keeps its one-time drop by `isOnce`, which begins none, and is dropped for good without it", async () => {
    const fake = living();
    const statusOf = async (body: object) => (await request(fake, "PUT", `${PATH}/app`, body)).status;
    await statusOf({ login: true });
    expect(await statusOf({ state: "absent", isOnce: true })).toBe(422);
    await request(fake, "DELETE", `${PATH}/app?drop=true`);
    const drop = wishOf(fake, "app");
    const { wish } = await read<RoleDocument>(await request(fake, "GET", `${PATH}/app`));
    expect([await statusOf(wish), await statusOf({ isOnce: true })]).toEqual([200, 422]);
    expect(wishOf(fake, "app")).toEqual(drop);
    await statusOf({ state: "absent" });
    expect([drop?.isOnce, wishOf(fake, "app")?.isOnce]).toEqual([true, undefined]);
  });

  test("can be declared together with many others", async () => {
    const fake = living();
    await request(fake, "PATCH", PATH, { roles: { a: { login: true }, b: {} }, drift: "report" });
    await request(fake, "PATCH", PATH, { roles: { a: { createdb: true }, c: {} } });
    expect(fake.state?.spec.declared).toMatchObject({
      drift: "report",
      revision: 3,
      roles: { a: { login: true, createdb: true, since: 3 }, b: { since: 2 }, c: { since: 3 } },
    });
    await request(fake, "PUT", PATH, { roles: { c: { login: true } }, drift: "correct" });
    expect(fake.state?.spec.declared).toEqual({
      revision: 4,
      roles: { c: { login: true, isTrusted: true, since: 4 } },
    });
  });
});

describe("a role's password", () => {
  test("leaves the member only as a verifier, and is never shown", async () => {
    const fake = living();
    const answer = await request(fake, "PUT", `${PATH}/app`, { password: "once-in-plain-text" });
    const text = await answer.text();
    expect(text).toContain('"password":"scram-sha-256"');
    expect(isScramVerifier(wishOf(fake, "app")?.password ?? "")).toBe(true);
    const everything = JSON.stringify([fake.commands, fake.state, fake.logged, text]);
    expect(everything).not.toContain("once-in-plain-text");
    const shown = await (await request(fake, "GET", PATH)).text();
    expect(shown).not.toContain("SCRAM-SHA-256$");
    // A verifier is taken as it is; null takes it away.
    const verifier = wishOf(fake, "app")?.password;
    await request(fake, "PATCH", `${PATH}/app`, { password: verifier });
    expect(wishOf(fake, "app")?.password).toBe(verifier ?? "");
    await request(fake, "PATCH", `${PATH}/app`, { password: null });
    expect(wishOf(fake, "app")?.password).toBeNull();
  });

  test("is hashed with the server's number of iterations", async () => {
    const fake = living();
    const setting = { ...WORK_MEM, name: "scram_iterations", setting: "10000" };
    fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [setting] });
    await request(fake, "PUT", `${PATH}/app`, { password: "x" });
    expect(wishOf(fake, "app")?.password).toStartWith("SCRAM-SHA-256$10000:");
  });

  test("cannot be an MD5 hash, which PostgreSQL would take for the password itself", async () => {
    const fake = living();
    const refused = await request(fake, "PUT", `${PATH}/app`, { password: `md5${"0f".repeat(16)}` });
    expect(refused.status).toBe(422);
    expect(await refused.text()).toContain(wording("send-password-or-verifier"));
    expect(wishOf(fake, "app")).toBeUndefined();
  });

  test("is neither in an error nor in the audit trail", async () => {
    const fake = living();
    const refused = await request(fake, "PUT", `${PATH}/postgres`, { password: "in-the-wrong-place" });
    expect(refused.status).toBe(422);
    expect(await refused.text()).not.toContain("in-the-wrong-place");
    const malformed = await request(fake, "PUT", `${PATH}/app`, { password: { of: "in-the-wrong-place" } });
    expect(malformed.status).toBe(422);
    expect(await malformed.text()).not.toContain("in-the-wrong-place");
    const state = stateOf();
    const roles = { app: { password: "SCRAM-SHA-256$4096:salt$key:key" } };
    const { events } = apply(state, {
      id: "1",
      atMs: 1,
      by: "local",
      asked: { address: null, request: "PUT /v1/access/roles/app" },
      change: { kind: "declare", generation: 1 as Generation, changes: { roles } },
    });
    expect(events.some(({ audit }) => audit !== undefined)).toBe(true);
    expect(JSON.stringify(events)).not.toContain("SCRAM");
  });
});

describe("refused declarations of roles", () => {
  test.each([
    ["postgres", { login: true }, wording("guacamole-itself-connects")],
    ["guacamole_replicator", {}, wording("guacamole-own")],
    ["pg_monitor", {}, wording("are-postgresqls-own")],
    ["public", {}, wording("sql-keyword")],
    ["x".repeat(64), {}, "63 bytes"],
    ["app", { state: "absent", login: true }, wording("role-that")],
    ["app", { memberOf: { postgres: "member" } }, wording("guacamole-itself-connects")],
    ["app", { validUntil: "tomorrow" }, `validUntil ${wording("is-not-time")}`],
    ["app", { validUntil: "2027-01-01T00:00:00" }, `validUntil ${wording("has-no-time-zone")}`],
    ["app", { validUntil: "2027-02-30T10:00:00Z" }, `validUntil ${wording("is-not-valid-time")}`],
    [
      "app",
      { validUntil: "01/03/2027 10:00Z" },
      wording("could-be-or", "1", "March", "3", "January", "2027"),
    ],
    ["app", { settings: { "Work Mem": "1" } }, wording("not-name-of-parameter")],
    ["app", { settings: { role: "postgres" } }, wording("change-sessions-role")],
    ["app", { settings: { work_mem: "1\n2" } }, wording("control-characters")],
    ["app", { password: "a\u0000b" }, "NUL"],
    ["app", { unknown: 1 }, wording("no-such-field")],
  ])("%s %j", async (name, body, sentence) => {
    const fake = living();
    const answer = await request(fake, "PUT", `${PATH}/${name}`, body);
    expect(answer.status).toBe(422);
    expect((await read<ProblemDocument>(answer)).detail).toContain(sentence);
    expect(fake.commands).toEqual([]);
  });

  test.each([
    [{ superuser: true }],
    [{ createrole: true }],
    [{ replication: true }],
    [{ bypassrls: true }],
    [{ memberOf: { pg_execute_server_program: "member" } }],
    [{ settings: { session_preload_libraries: "x" } }],
    [{ databaseSettings: { sales: { local_preload_libraries: "x" } } }],
  ])("%j, without admin", async (body) => {
    const fake = living();
    const refused = await request(fake, "PUT", `${PATH}/app`, body, {}, ACCESS);
    expect(refused.status).toBe(403);
    expect(fake.commands).toEqual([]);
    expect((await request(fake, "PUT", `${PATH}/app`, body)).status).toBe(200);
    // Nor is it kept by somebody who may not give it.
    expect((await request(fake, "PATCH", `${PATH}/app`, { login: true }, {}, ACCESS)).status).toBe(403);
  });

  test("a role that access has changed no longer counts as declared by admin", async () => {
    const fake = living();
    await request(fake, "PUT", `${PATH}/app`, { login: true });
    expect(wishOf(fake, "app")?.isTrusted).toBe(true);
    await request(fake, "PATCH", `${PATH}/app`, { createdb: true }, {}, ACCESS);
    expect(wishOf(fake, "app")).toEqual({ login: true, createdb: true, since: 3 });
  });

  test("include outdated versions, and changes that a member would not understand", async () => {
    const fake = living();
    expect((await request(fake, "PUT", `${PATH}/app`, {}, { "if-match": '"9"' })).status).toBe(412);
  });
});

test("without a report of the primary the state is unknown", async () => {
  const fake = living();
  await request(fake, "PUT", `${PATH}/app`, {});
  if (fake.state !== null) fake.state = { ...fake.state, reign: null };
  expect(await read<RolesDocument>(await request(fake, "GET", PATH))).toMatchObject({
    detail: expect.stringContaining(wording("there-is-no-primary")),
    roles: [{ state: "unknown" }],
  });
});

test("a repeated request with the same key takes effect once", async () => {
  const fake = living();
  const key = { "idempotency-key": "k1" };
  await request(fake, "PUT", `${PATH}/app`, { password: "x" }, key);
  const first = wishOf(fake, "app");
  expect((await request(fake, "PUT", `${PATH}/app`, { password: "x" }, key)).status).toBe(200);
  expect(wishOf(fake, "app")).toBe(first as NonNullable<typeof first>);
});
