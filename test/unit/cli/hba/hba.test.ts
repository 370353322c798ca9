import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { HbaDocument } from "../../../../src/api/hba/access-documents.ts";
import { describePoolerRules } from "../../../../src/api/pooler/describe-pooler-rules.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, M2, M3, observed, PRIMARY, STANDBY, statusOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;

/** Each command line is a wish of its own. */
function guacamole(argv: readonly string[]) {
  return member.guacamole(argv, { newId: () => crypto.randomUUID() });
}

/** Each member gives PostgreSQL whatever is agreed, at once. */
function follow(): void {
  const revision = member.fake.state?.spec.access?.revision ?? null;
  const access = { access: { revision, askedRevision: revision, problem: null } };
  member.fake.local = statusOf(M1, PRIMARY, access);
  for (const id of [M2, M3]) member.fake.observations.set(id, observed(statusOf(id, STANDBY, access)));
}

beforeAll(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
  member.onSleep = follow;
  directory = mkdtempSync(join(tmpdir(), "hba-cli-"));
});

afterAll(async () => {
  await member.close();
  rmSync(directory, { recursive: true });
});

const rules = async () =>
  (JSON.parse((await guacamole(["hba", "show", "--output", "json"])).out) as HbaDocument).rules.map(
    ({ text }) => text.replace(/\s+/g, " "),
  );

test("the default rules follow guacamole's own", async () =>
  expect((await guacamole(["hba", "show"])).out).toContain(wording("then-default-rules")));

test("a rule that a former pooler's host has left is to be removed, not widened", async () => {
  const rule = ["hostssl", "all", "all", "192.0.2.9/32", "scram-sha-256", "clientcert=verify-ca"];
  expect((await guacamole(["hba", "add", ...rule, "--after", "1"])).code).toBe(0);
  const state = member.fake.state as ClusterState;
  const members = state.members.map((each) => ({ ...each, hasPooler: true as const }));
  const warning = describePoolerRules({ ...state, members }).find(
    ({ code }) => code === "pooler-rule-unenforced",
  );
  expect(warning?.hint).toContain(wording("run-guacamole-hba-remove-otherwise", "2"));
  expect(warning?.hint).toContain(wording("those-clients-connect"));
  expect((await guacamole(["hba", "reset"])).code).toBe(0);
});

test("guacamole hba: set, add, remove, show, explain, reset", async () => {
  const file = join(directory, "pg_hba.conf");
  writeFileSync(file, "hostssl sales app 10.0.0.0/8 scram-sha-256\nhost all all all reject\n");
  const dry = await guacamole(["hba", "set", "--file", file, "--dry-run"]);
  expect(dry).toMatchObject({ code: 0 });
  expect(dry.err).toContain(wording("postgresql-accepts-these-rules-nothing"));
  expect((await rules()).length).toBe(3);
  const set = await guacamole(["hba", "set", "--file", file]);
  expect(set).toMatchObject({ code: 0 });
  expect(set.out).toContain("applied");
  const line = ["hostssl", "sales", "bert", "10.0.0.0/8", "scram-sha-256"];
  expect(await guacamole(["hba", "add", ...line, "--before", "2", "--role", "standby"])).toMatchObject({
    code: 0,
  });
  expect(await rules()).toEqual([
    "hostssl sales app 10.0.0.0/8 scram-sha-256",
    "hostssl sales bert 10.0.0.0/8 scram-sha-256",
    "host all all all reject",
  ]);
  const asked = ["hba", "explain", "--user", "bert", "--database", "sales", "--address", "10.0.0.1", "--ssl"];
  const verdict = wording("it-matches", "rule 3", wording("it-is-refused"));
  expect((await guacamole(asked)).out).toContain(`${verdict}. (on m1, primary)`);
  expect((await guacamole([...asked, "--member", "m2"])).out).toContain(
    wording("hba-method-decides", "scram-sha-256"),
  );
  expect(await guacamole(["hba", "remove", "2"])).toMatchObject({ code: 0 });
  const unknown = await guacamole(["hba", "remove", "9"]);
  expect(unknown).toMatchObject({ code: 3 });
  expect(unknown.err).toContain(wording("there-is-no-only", "rule", "9"));
  expect((await guacamole(["hba", "show", "--text"])).out).toContain("scram-sha-256");
  expect(await guacamole(["hba", "reset"])).toMatchObject({ code: 0 });
  expect((await rules()).length).toBe(3);
});

test("guacamole hba set: an empty file removes no rule; to have none needs --none", async () => {
  const file = join(directory, "empty.conf");
  for (const [text, reason] of [
    ["", `empty.conf ${wording("is-empty")}`],
    ["# TYPE DATABASE\r# host all all all md5\r", `empty.conf ${wording("contains-only-comments")}`],
  ] as const) {
    writeFileSync(file, text);
    const refused = await guacamole(["hba", "set", "--file", file]);
    expect(refused.code).toBe(2);
    expect(refused.err).toContain(reason);
    expect(refused.err).toContain("hba set --none");
  }
  expect((await rules()).length).toBe(3);
  expect(await guacamole(["hba", "set"])).toMatchObject({ code: 2 });
  expect(await guacamole(["hba", "set", "--none", "--file", file])).toMatchObject({ code: 2 });
  expect((await guacamole(["hba", "set", "--none"])).out).toContain(wording("no-rules-no-application-can"));
  expect(await guacamole(["hba", "reset"])).toMatchObject({ code: 0 });
});

test("guacamole hba: rules with names are added, changed, moved and removed", async () => {
  const line = ["hostssl", "sales", "app", "10.0.0.0/8", "scram-sha-256"];
  const add = ["hba", "add", ...line, "--name", "sales-app", "--member", "m1,m2", "--before", "1"];
  expect(await guacamole(add)).toMatchObject({ code: 0 });
  const shown = await guacamole(["hba", "show"]);
  expect(shown.out).toMatch(/1 +sales-app +hostssl +sales +app +10.0.0.0\/8 +scram-sha-256 +m1 m2/);
  expect((await guacamole(["hba", "show", "--text"])).out).toContain(
    "# guacamole: name=sales-app members=m1,m2",
  );
  const dry = await guacamole(["hba", "change", "sales-app", "local all all peer", "--dry-run"]);
  expect(dry.err).toContain(wording("postgresql-accepts-these-rules-nothing"));
  expect((await rules())[0]).toStartWith("hostssl");
  const local = ["hba", "change", "sales-app", "local all all peer", "--comment", "here", "--member", ""];
  expect(await guacamole(local)).toMatchObject({ code: 0 });
  expect(member.fake.state?.spec.access?.hba[0]).toEqual({
    name: "sales-app",
    type: "local",
    databases: ["all"],
    users: ["all"],
    method: "peer",
    comment: "here",
  });
  expect(await guacamole(["hba", "move", "1", "--after", "2"])).toMatchObject({ code: 0 });
  expect((await rules())[1]).toBe("local all all peer");
  const generation = String(member.fake.state?.generation);
  const stale = ["hba", "remove", "2", "--generation", "1"];
  expect(await guacamole(stale)).toMatchObject({ code: 3 });
  expect(await guacamole(["hba", "remove", "2", "--generation", generation])).toMatchObject({ code: 0 });
  expect((await rules()).length).toBe(3);
  expect((await guacamole(["hba", "change", "1"])).code).toBe(2);
  expect((await guacamole(["hba", "move", "1"])).code).toBe(2);
  expect((await guacamole(["hba", "move", "1", "--at", "2", "--after", "3"])).code).toBe(2);
  expect((await guacamole(["hba", "remove", "no name"])).code).toBe(2);
  await guacamole(["hba", "reset"]);
});

test("guacamole hba map: entries are added, changed, moved and removed", async () => {
  const map = (...argv: readonly string[]) => guacamole(["hba", "map", ...argv]);
  const entries = () =>
    (member.fake.state?.spec.access?.identMaps ?? []).map((each) => [each.name, each.systemUser]);
  expect(await map("add", "krb", "/^(.*)@EXAMPLE\\.COM$", "\\1", "--name", "staff")).toMatchObject({
    code: 0,
  });
  expect(await map("add", "krb root@EXAMPLE.COM postgres", "--before", "staff")).toMatchObject({ code: 0 });
  expect(entries()).toEqual([
    [undefined, "root@EXAMPLE.COM"],
    ["staff", "/^(.*)@EXAMPLE\\.COM$"],
  ]);
  expect((await guacamole(["hba"])).out).toMatch(/2 +staff +krb +\/\^\(\.\*\)@EXAMPLE\\\.COM\$ +\\1/);
  const dry = await map("change", "1", "krb", "ann", "app", "--dry-run");
  expect(dry.err).toContain(wording("postgresql-accepts-these-rules-nothing"));
  expect(await map("change", "1", "krb", "ann", "app", "--name", "ann")).toMatchObject({ code: 0 });
  expect(await map("move", "ann", "--at", "2")).toMatchObject({ code: 0 });
  expect(entries().map(([name]) => name)).toEqual(["staff", "ann"]);
  expect((await map("remove", "3")).err).toContain(wording("is-no-only", "entry", "3", "2"));
  expect(await map("remove", "staff")).toMatchObject({ code: 0 });
  expect(entries()).toEqual([["ann", "ann"]]);
  for (const wrong of [
    ["add", "krb", "ann"],
    ["change", "ann"],
    ["move", "ann"],
    ["add", "guacamole a b"],
  ])
    expect((await map(...wrong)).code).toBe(2);
  await guacamole(["hba", "reset"]);
});

test("guacamole hba: a rule that cannot be read, or that a member's PostgreSQL refuses, is an error", async () => {
  expect(await guacamole(["hba", "add", "host all all md5"])).toMatchObject({ code: 2 });
  expect((await guacamole(["hba", "set", "--file", join(directory, "none")])).code).toBe(2);
  member.onSleep = () => {
    follow();
    const revision = member.fake.state?.spec.access?.revision ?? null;
    const refused = { access: { revision: null, askedRevision: revision, problem: "it is wrong" } };
    member.fake.observations.set(M2, observed(statusOf(M2, STANDBY, refused)));
  };
  const added = await guacamole(["hba", "add", "host all all all md5"]);
  expect(added.code).toBe(5);
  expect(added.err).toContain("m2 it is wrong");
});

test("options of a group of commands reach its subcommand, also the default one", async () => {
  for (const argv of [["topology"], ["topology", "show"], ["hba"], ["hba", "show"]]) {
    const ran = await guacamole([...argv, "--output", "json"]);
    expect(JSON.parse(ran.out)).toHaveProperty("generation");
  }
});
