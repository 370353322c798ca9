/** A mistyped name is noticed, and each answer says what has happened. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, read, request, stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const NAMES = {
  role: ["contractor", "readers"],
  database: ["shop"],
  schema: ["public", "reports"],
  extension: ["hstore"],
  "available extension": ["hstore", "postgis"],
};

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  const { fake } = member;
  applyCommands(fake);
  fake.hosts["object-names"] = () => ok(NAMES);
  fake.hosts["describe-pooler"] = () => ok(null);
  fake.hosts["declared-report"] = () =>
    ok({ revision: fake.state?.generation ?? 0, problems: [], corrected: [] });
});
afterEach(() => member.close());

const run = (line: string) => member.guacamole(line.split(" "));
const roleOf = (name: string) => member.fake.state?.spec.declared?.roles?.[name];

async function onTerminal(line: string, answer: string) {
  const asked: string[] = [];
  const terminal = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} };
  const readLine = async (question: string) => {
    asked.push(question);
    return answer;
  };
  const { code } = await member.guacamole(line.split(" "), { terminal, readLine });
  return { code, asked };
}

test.each([
  ["role password contractr --none", "contractor"],
  ["role set contractor --member-of raeders", "readers"],
  ["role set contractor --set jit=off --in-database sohp", "shop"],
  ["database grant sohp usage --on schema --in public --to readers", "shop"],
  ["database grant shop usage --on schema --in pubilc --to public", "public"],
  ["database grant shop none --on schema --in public --to reader", "readers"],
  ["database set shop --extension postgiss", "postgis"],
  ["database set shop --schema reports:reader", "readers"],
  ["pooler set --role reader --mode session", "readers"],
])("%s asks a terminal, and tells a script of %s", async (line, meant) => {
  const hint = wording("did-you-mean-name", meant);
  expect(await onTerminal(line, "n")).toEqual({ code: 3, asked: [expect.stringContaining(hint)] });
  expect(member.fake.commands).toEqual([]);
  expect(await run(line)).toMatchObject({ code: 0, err: expect.stringContaining(hint) });
  expect(member.fake.commands).toHaveLength(1);
  expect((await onTerminal(line, "y")).code).toBe(0);
  expect(await onTerminal(`${line} --yes`, "n")).toEqual({ code: 0, asked: [] });
});

test.each([
  ["role drop contracter", "contractor"],
  ["database drop shpo", "shop"],
  ["role set contracter", "contractor"],
  ["role set contractor --not-member-of reader", "readers"],
  ["database set shop --without-schemas report", "reports"],
  ["database set shop --without-extensions hstor", "hstore"],
  ["role certificate list contracter", "contractor"],
  ["pooler reconnect sohp", "shop"],
])("%s succeeds without a question, and names %s", async (line, meant) => {
  const hint = expect.stringContaining(wording("did-you-mean-name", meant));
  expect(await run(line)).toMatchObject({ code: 0, err: hint });
  expect(await onTerminal(line, "n")).toEqual({ code: 0, asked: [] });
});

test.each([
  ["role set readers", "role show reader", "readers"],
  ["role set readers", "role rotate reader", "readers"],
  ["database set shop", "database forget sohp", "shop"],
  ["publication set sales orders --all-tables", "publication drop sales order", "orders"],
  [
    "subscription set sales feed --from postgres --publication all",
    "subscription password sales fed",
    "feed",
  ],
  ["token create grafana --scope viewer", "token revoke grafna", "grafana"],
])("after %s, %s is refused with a word of %s", async (first, line, meant) => {
  expect((await run(first)).code).toBe(0);
  const hint = expect.stringContaining(wording("did-you-mean-name", meant));
  expect(await run(line)).toMatchObject({ code: 3, err: hint });
});

test("removing a parameter that is not configured says so", async () => {
  const { fake } = member;
  const postgres = { parameters: { cluster: { work_mem: "8MB" } } };
  fake.state = stateOf({ spec: { ...stateOf().spec, postgres } });
  const hint = expect.stringContaining(wording("did-you-mean-name", "work_mem"));
  expect(await run("config reset work_mme")).toMatchObject({ code: 0, out: hint });
});

test("known names, and a new one in 'set' that is like no other, cost no word", async () => {
  const lines = ["role set warehouse", "database grant shop usage --on schema --in public --to public"];
  for (const line of lines) expect(await run(line)).toMatchObject({ code: 0, err: "" });
});

test("the answer says whether it has created, changed or dropped anything", async () => {
  const said = async (line: string) => (await run(line)).out;
  expect(await said("role set warehouse")).toStartWith("Created");
  expect(await said("role set readers")).toStartWith(wording("outcome-now-managing"));
  expect(await said("role set readers --login")).toStartWith("Changed");
  expect(await said("role set readers --login")).toStartWith(wording("outcome-unchanged"));
  expect(await said("role drop readers")).toContain(wording("outcome-dropped"));
  expect(await said("role drop reader")).toContain(wording("outcome-nothing-dropped"));
});

test("if the primary does not say, nothing is claimed, and a terminal is asked before a creation", async () => {
  member.fake.hosts["object-names"] = () => err("no member answers 'object-names'");
  expect((await onTerminal("role password readers --none", "n")).code).toBe(3);
  expect(await run("role set warehouse")).toMatchObject({
    code: 0,
    err: "",
    out: expect.stringMatching(/^warehouse /),
  });
  expect((await run("role drop readers")).out).not.toContain(wording("outcome-dropped"));
});

test("a command's drop is in no list and no file, and a file makes it last", async () => {
  const { fake } = member;
  await run("role drop contractor");
  const order = roleOf("contractor");
  expect(order).toMatchObject({ isAbsent: true, isOnce: true });
  expect((await run("role list")).out).not.toContain("contractor");
  expect((await run("spec export")).out).not.toContain("contractor");
  const put = (roles: object) => request(fake, "PUT", "/v1/spec", { declared: { roles } }).then(read);
  await put({ app: {} });
  expect([roleOf("contractor"), roleOf("app")]).toEqual([order, expect.anything()]);
  await put({ contractor: { state: "absent" } });
  await run("role drop contractor");
  expect(roleOf("contractor")).toEqual({ since: expect.any(Number), isTrusted: true, isAbsent: true });
  expect((await run("role list")).out).toContain("contractor");
});

test("a rollback does not repeat a command's drop", async () => {
  await run("role set readers");
  await run("role drop contractor");
  const generation = member.fake.state?.generation;
  await run("role forget contractor");
  await run("role set warehouse");
  expect((await run(`spec rollback ${generation}`)).code).toBe(0);
  expect(Object.keys(member.fake.state?.spec.declared?.roles ?? {})).toEqual(["readers"]);
});

test("a rollback to a version without roles keeps the record of a command's drop", async () => {
  await run("database set shop");
  const generation = member.fake.state?.generation;
  await run("role set readers");
  await run("role drop contractor");
  const order = roleOf("contractor");
  expect((await run(`spec rollback ${generation}`)).code).toBe(0);
  expect([roleOf("contractor"), roleOf("readers")]).toEqual([order, undefined]);
});

test("with the policy to report, a change and its dry run name the manual changes that they overwrite", async () => {
  const { fake } = member;
  const noticesOf = async (query: string, declared: object) => {
    const answer = await request(fake, "PUT", `/v1/spec${query}`, {
      declared: { drift: "report", ...declared },
    });
    return JSON.stringify(await answer.json());
  };
  const roles = { contractor: { login: true }, readers: {} };
  await noticesOf("", { roles });
  const problems = [{ kind: "role", name: "contractor", what: "login", state: "drift", reason: "" }] as const;
  fake.hosts["declared-report"] = () =>
    ok({ revision: fake.state?.generation ?? 0, problems, corrected: [] });
  const named = "role contractor (login)";
  const limited = { ...roles, contractor: { login: true, connectionLimit: 5 } };
  expect(await noticesOf("?dryRun=true", { roles: limited })).toContain(named);
  expect(await noticesOf("?dryRun=true", { roles, drift: "correct" })).toContain(named);
  expect(await noticesOf("", { roles: { ...roles, readers: { connectionLimit: 5 } } })).not.toContain(named);
  expect((await run("role set contractor --connection-limit 5")).err).toContain(named);
});

test.each(["role forget contractor", "role overlap contractor --forget"])(
  "'%s' ends a rotation only once the primary shows its logins locked",
  async (forget) => {
    const loginIs = (refusal: "no-login" | null, groups = ["contractor"]) => {
      const now = { refusal, groups, isPowerful: false, password: "x", closed: [] };
      member.fake.hosts["judge-roles"] = () => ok([{ name: "contractor_a", now, after: now }]);
    };
    await run("role set contractor --login");
    await request(member.fake, "POST", "/v1/access/roles/contractor/rotation", { password: "x" });
    loginIs(null);
    expect(await run(forget)).toMatchObject({ code: 3, err: expect.stringContaining("contractor_a") });
    const whole = await request(member.fake, "PATCH", "/v1/access/roles", { roles: { contractor: null } });
    expect(whole.status).toBe(409);
    member.fake.hosts["judge-roles"] = () => err("it is busy");
    expect(await run(forget)).toMatchObject({ code: 3, err: expect.stringContaining("it is busy") });
    loginIs("no-login");
    expect((await run(forget)).code).toBe(0);
    expect(member.fake.state?.spec.declared?.roles?.["contractor"]?.logins).toBeUndefined();
  },
);

test("with JSON as output, a name is told of after a success, and a refusal is nothing but JSON", async () => {
  const hint = expect.stringContaining(wording("did-you-mean-name", "contractor"));
  expect(await run("role drop contracter -o json")).toMatchObject({ code: 0, err: hint });
  const refused = await run("role set postgres --member-of raeders -o json");
  expect([refused.code, JSON.parse(refused.err).detail]).toEqual([3, expect.any(String)]);
});
