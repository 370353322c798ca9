/** A command says first whom it would put out of the poolers; the same password changes nothing; only an admin admits. */
import { afterAll, beforeEach, expect, test } from "bun:test";
import type { PoolerDocument } from "../../../../src/api/pooler/pooler-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { scramVerifier } from "../../../../src/base/scram.ts";
import type { ObservedRole } from "../../../../src/cluster/roles/catalog.ts";
import { predictRoleAccess } from "../../../../src/decision/pooler/judge-roles.ts";
import { databaseEntriesOf, withRealNamesMarked } from "../../../../src/postgres/pooler/render-pooler.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, M2, M3, OPERATOR, read, request, SECRET, stateOf } from "../../api/fixture.ts";
import { REPORT, setPooler } from "../../api/pooler/pooled.ts";
import { startFakeMember } from "../fake-member.ts";

const member = await startFakeMember();
const { fake } = member;
afterAll(() => member.close());

const STORED = await scramVerifier("present", new Uint8Array(16).fill(7));
const ROLE: ObservedRole = {
  ...{
    login: true,
    superuser: false,
    createdb: false,
    createrole: false,
    replication: false,
    bypassrls: false,
  },
  ...{ oid: 16_385, inherit: true, connectionLimit: -1, validUntil: null, password: STORED, memberOf: [] },
  ...{ settings: new Map(), databaseSettings: new Map() },
};
const ROLES = new Map([
  ["app", { ...ROLE, memberOf: [{ role: "staff", isAdmin: false, grantor: "postgres" }] }],
  ["staff", { ...ROLE, login: false }],
  ["bö€", ROLE],
  ["boss", { ...ROLE, superuser: true }],
  ["pg_read_all_data", { ...ROLE, login: false }],
]);
const DATABASES = new Map([
  [
    "orders",
    {
      ...{ oid: 16_384, owner: "bö€", encoding: "UTF8", locale: "C", connectionLimit: -1 },
      ...{ settings: new Map(), inside: null },
      privileges: new Map(["bö€", "staff"].map((role) => [role, new Set(["connect"])])),
    },
  ],
]);

beforeEach(() => {
  const members = stateOf().members.map((each) => ({ ...each, hasPooler: true as const }));
  fake.state = stateOf({ members });
  fake.commands.length = 0;
  for (const id of [M1, M2, M3]) setPooler(fake, id);
  const pools = REPORT.pools.flatMap((pool) => [pool, { ...pool, role: "bö€" }]);
  // The report of the last turn does not have these clients yet.
  fake.hosts["describe-pooler"] = (_id, { isFresh }) => ok({ ...REPORT, pools: isFresh ? pools : [] });
  fake.hosts["judge-roles"] = (_id, question) => {
    const observed = { now: "2026-01-01T00:00:00.000Z", major: 18, roles: ROLES, databases: DATABASES };
    const { spec, generation } = fake.state ?? stateOf();
    return ok(
      predictRoleAccess({ observed, admissions: new Map(), declared: spec.declared, generation }, question),
    );
  };
  applyCommands(fake);
});

const declaredPassword = () => fake.state?.spec.declared?.roles?.["app"]?.password;

function putsOut(role: string, because: string): string {
  const clients = wording("connected-client", "21", "s");
  const what = wording("this-puts-out-of-poolers", role, clients);
  return wording("because-then-if", what, because);
}

test.each([
  ["role set app --createrole", putsOut("app", wording("it-is-powerful-by-attribute"))],
  ["role set staff --member-of pg_read_all_data", wording("run-guacamole-pooler-admit", "app")],
  ["role set bö€ --no-login", putsOut("bö€", wording("it-has-nologin"))],
  ["role password app --none", wording("they-are-disconnected-also")],
  ["role drop app", wording("it-does-not-exist")],
  ["hba add host all +staff all reject --at 1", wording("no-rule-that-pooler-can", "orders")],
  ["hba add host all app all reject --at 1 --dry-run", wording("this-puts-out", "app")],
  ["hba add host all app 10.9.0.0/16 reject --at 1", null],
  ["database set orders --grant staff=", wording("because-then", "orders")],
  ["database set orders --owner app --grant public= --yes", wording("this-puts-out", "bö€")],
  ["database set orders --owner app --yes", null],
  ["role set app --no-inherit", wording("because-then-it-has-no-connect")],
  ["database set orders --grant staff= app=connect", null],
  ["role set app --connection-limit 5", null],
  ["role set staff --createdb", null],
  ["role set unused --superuser", null],
])("%s says: %p", async (line, words) => {
  const ran = await member.guacamole([...line.split(" "), "--no-wait"]);
  expect(ran.code).toBe(0);
  if (words === null) expect(ran.err).toBe("");
  else expect(ran.err).toContain(words);
});

test("the advice for a rotated role never opens a login that has ended", async () => {
  await member.guacamole(["role", "set", "app", "--no-wait"]);
  const now = { refusal: null, isPowerful: false, password: STORED, groups: [], closed: [] };
  fake.hosts["judge-roles"] = () => ok([{ name: "app", now, after: { ...now, refusal: "no-login" } }]);
  const { out, err: warnings } = await member.guacamole([
    "role",
    "rotate",
    "app",
    "--overlap",
    "0s",
    "--no-wait",
  ]);
  const said = out + warnings;
  expect(said).toContain("give its clients the login app_a");
  expect(said).not.toContain("--login");
});

test("a terminal is asked first, and a dry run of a spec says it", async () => {
  const terminal = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} };
  const answering = (typed: string) =>
    member.guacamole(["role", "set", "app", "--createrole", "--no-wait"], {
      terminal,
      readLine: async () => typed,
    });
  expect((await answering("n")).code).not.toBe(0);
  const body = { declared: { roles: { app: { createrole: true } } } };
  const dry = await read<{ notices: string[] }>(await request(fake, "PUT", "/v1/spec?dryRun=true", body));
  expect(dry.notices).toEqual([expect.stringContaining(wording("this-puts-out", "app"))]);
  expect(fake.commands).toEqual([]);
  expect((await answering("y")).code).toBe(0);
  expect(fake.commands.map(({ change }) => change.kind)).toEqual(["declare"]);
});

test("after a yes, only the notices that were not asked about are printed", async () => {
  fake.observations.set(M3, { ...defined(fake.observations.get(M3), "m3 has reported"), isConnected: false });
  let said = "";
  const write = (text: string) => {
    said += text;
  };
  const terminal = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err: write };
  const lock = ["role", "set", "app", "--no-login", "--no-wait"];
  expect((await member.guacamole(lock, { terminal, readLine: async () => "y" })).code).toBe(0);
  expect(said).toStartWith("The former access may still work on m3");
  expect(said).not.toContain(wording("this-puts-out", "app"));
});

test("a primary that does not answer holds nothing up, and that is said", async () => {
  fake.hosts["judge-roles"] = () => err("no member answers 'judge-roles'");
  const ran = await member.guacamole(["role", "set", "app", "--createrole", "--no-wait"]);
  expect(ran).toMatchObject({
    code: 0,
    err: expect.stringContaining(wording("it-is-not-known-whether-this-puts")),
  });
});

test("the present password keeps its verifier, and another one gets a new salt", async () => {
  const set = (password: string) =>
    member.guacamole(["role", "password", "app", "--no-wait"], { readNewSecret: async () => password });
  expect([(await set("present")).err, declaredPassword()]).toEqual(["", STORED]);
  await request(fake, "PATCH", "/v1/access/roles/app", { password: "present" });
  expect(declaredPassword()).toBe(STORED);
  expect((await set("another")).err).toContain(wording("this-changes-password-of", "app"));
  expect(declaredPassword()).not.toStartWith(STORED.slice(0, 43));
});

test("only a caller who may set a password gets its salt", async () => {
  const token = `gcm_access-1_${SECRET}`;
  const saltOf = async (name: string) =>
    read(await request(fake, "GET", `/v1/access/roles/${name}/password`, undefined, {}, token));
  expect(await saltOf("app")).toEqual({ present: { salt: "BwcHBwcHBwcHBwcHBwcHBw==", iterations: 4096 } });
  expect(await saltOf("boss")).toEqual({ present: null });
});

test("only an admin disconnects a role that has become powerful since the cluster's last record", async () => {
  fake.state = { ...(fake.state ?? stateOf()), powerfulRoles: {} };
  const path = "/v1/access/roles/boss/disconnect";
  expect((await request(fake, "POST", path, {}, {}, `gcm_access-1_${SECRET}`)).status).toBe(403);
});

test("an admission needs an admin, on each way to it", async () => {
  const [token, roles] = [OPERATOR, { boss: { admit: true } }];
  const status = async (method: "PUT" | "PATCH", path: string, body: object) =>
    (await request(fake, method, path, body, {}, token)).status;
  expect([
    await status("PATCH", "/v1/pooler", { roles }),
    await status("PUT", "/v1/spec", { pooler: { roles } }),
  ]).toEqual([403, 403]);
  expect((await member.guacamole(["pooler", "admit", "boss", "--no-wait"])).out).toContain(
    wording("as-soon-as-primary-has"),
  );
  expect([
    await status("PUT", "/v1/spec", { pooler: null }),
    await status("PATCH", "/v1/pooler", { poolSize: 5 }),
  ]).toEqual([403, 200]);
  expect((await member.guacamole(["pooler", "admit", "boss"])).err).toContain(
    wording("has-not-confirmed-it"),
  );
});

test.each([
  ["a real database", ["orders", "orders_ro"], "orders_ro", "orders"],
  ["the readers' name", ["orders"], "orders", "orders_ro"],
])("the rules for orders_ro are those of %s", async (_what, databases, lockingName, otherName) => {
  const names = databaseEntriesOf(databases.map((name, oid) => ({ name, oid, isOpen: true })));
  const pools = withRealNamesMarked(
    REPORT.pools.map((pool) => ({ ...pool, database: "orders_ro" })),
    names,
  );
  fake.hosts["describe-pooler"] = () => ok({ ...REPORT, pools });
  const rejecting = async (name: string) =>
    (await member.guacamole(`hba add host ${name} app all reject --at 1 --dry-run`.split(" "))).err;
  expect(await rejecting(lockingName)).toContain(wording("this-puts-out", "app"));
  expect(await rejecting(otherName)).not.toContain(wording("this-puts-out", "app"));
  const limits = { maxConnections: 100, privileged: 3, reserve: 90, own: 6, connections: 1 };
  const budget = { ...limits, available: 1, used: 1, waiting: 0 };
  setPooler(fake, M1, { budget });
  const shown = await read<PoolerDocument>(await request(fake, "GET", "/v1/pooler"));
  expect(shown.notices).toHaveLength(lockingName === "orders_ro" ? 1 : 0);
  expect(shown.hosts[0]?.pools?.[0]).not.toHaveProperty("isRealName");
});

test("revoking the admission of a role that needs none says why it can still log in", async () => {
  const { code, out } = await member.guacamole(["pooler", "admit", "app", "--revoke"]);
  expect(code).toBe(0);
  expect(out).toContain("needs no admission");
  expect(out).toContain("guacamole role set app --no-login");
});
