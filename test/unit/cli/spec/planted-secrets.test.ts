/** A marker is planted in each place of the spec that holds a secret, and is searched in all that a reader can get. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RoleDocument } from "../../../../src/api/roles/role-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { ok } from "../../../../src/base/result.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import { leavesOf } from "../../../../src/cluster/spec/spec-history.ts";
import type { MemberProcessOptions } from "../../../../src/host/member-options.ts";
import { createMemberBundleFile } from "../../../../src/host/monitoring/member-sources.ts";
import type { Probe } from "../../../../src/postgres/probe.ts";
import { examplePath, operationsOf } from "../../../support/openapi-requests.ts";
import {
  ADMIN,
  DOCUMENT,
  NO_FINDINGS,
  read,
  request,
  SCOPES,
  SECRET,
  stateOf,
  WORK_MEM,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

/** Each marker names its kind: a password, a secret by its name, a value from a file, a password in a text, a command's key, a rule's. */
const SPEC = `
postgres:
  parameters:
    cluster:
      work_mem: 7MB
      archive_command: AWS_SECRET_ACCESS_KEY=PLANTED-command wal-g wal-push %p
      restore_command: ""
      app.api_token: PLANTED-name
      app.jwt: {file: file}
      search_path: {file: file}
      app.cache: redis://:PLANTED-text@cache
    primary: {app.Signing: {file: file}}
    standby: {app.db_secret: PLANTED-word}
    members: {m2: {app.pepper: {file: file}, app.place: host=a password=PLANTED-text}}
access:
  rules:
    - {type: host, databases: [all], users: [a], address: all, method: radius, comment: password=PLANTED-rule,
       options: {radiusservers: 10.0.0.9, radiussecrets: PLANTED-rule}}
    - {type: host, databases: [all], users: [all], address: all, method: ldap, name: sales-app,
       options: {ldapserver: ldap, ldapbasedn: dc=x, ldapbindpasswd: {file: rule}, ldapbinddn: {file: rule}}}
declared:
  roles:
    app:
      login: true
      password: {file: password}
      settings: {app.encryption_key: PLANTED-name, app.seed: {file: file}, app.cache: "redis://:PLANTED-text@cache"}
      databaseSettings: {sales: {app.salt: PLANTED-name, app.nonce: {file: file}}}
  databases:
    sales:
      settings: {app.api_token: PLANTED-name, app.licence: {file: file}, app.db_secret: PLANTED-word}
      subscriptions:
        orders: {source: {hosts: ["old:5432"], database: shop, user: copier}, publications: [all], password: {file: password}}
`;

/** All that anybody may read, by scope and route. Programs send these answers back, so they have the values. */
const REVEALED: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  access: { "/v1/access/hba": ["rule"], "/v1/access/hba/rules/{rule}": ["rule"] },
  dba: { "/v1/access/hba": ["rule"], "/v1/access/hba/rules/{rule}": ["rule"] },
  admin: {
    "/v1/access/hba": ["rule"],
    "/v1/access/hba/rules/{rule}": ["rule"],
    "/v1/access/roles": ["file", "name"],
    "/v1/access/roles/{name}": ["file", "name"],
    "/v1/access/databases": ["file", "name"],
    "/v1/access/databases/{name}": ["file", "name"],
    "/v1/parameters": ["command", "file", "name", "text", "word"],
    "/v1/spec": ["command", "file", "name", "rule"],
    "/v1/spec/history/{generation}": ["command", "file", "name", "rule"],
  },
};

let member: FakeMember;
let directory: string;
const state = () => defined(member.fake.state, "the cluster is formed");
const markersIn = (text: string) => [...new Set(text.match(/(?<=PLANTED-)[a-z]+/g))].sort();
const tokenOf = (scope: string) => `gcm_${scope}-1_${SECRET}`;

/** The servers have the parameters of the spec, and roles that override them. */
function serverSettings() {
  const { cluster = {} } = state().spec.postgres?.parameters ?? {};
  const values = Object.entries({ archive_command: "", restore_command: "", search_path: "", ...cluster });
  const texts = values.filter(([name]) => name !== "work_mem" && !name.includes("."));
  return {
    ...NO_FINDINGS,
    settings: [
      WORK_MEM,
      ...texts.map(([name, setting]) => ({
        ...WORK_MEM,
        type: "string" as const,
        unit: null,
        name,
        setting,
      })),
    ],
    overrides: Object.fromEntries(
      values.map(([name, value]) => [name, { count: 1, first: [{ role: "app", database: null, value }] }]),
    ),
    altered: values.map(([name, value]) => ({ name, value })),
  };
}

beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "planted-"));
  for (const kind of ["file", "rule", "password"]) writeFileSync(join(directory, kind), `PLANTED-${kind}\n`);
  const { fake } = member;
  fake.onCommand = (command) => {
    const { state: after, outcome, events } = apply(fake.state, command);
    [fake.state, fake.next] = [after, { kind: "applied", outcome }];
    for (const event of events) fake.events.push({ ...event, id: fake.events.length + 1 });
  };
  fake.hosts["read-settings"] = () => ok(serverSettings());
  const options = {
    config: null,
    environment: {},
    clock: fake.ports.clock,
  } as unknown as MemberProcessOptions;
  fake.hosts["support-file"] = async (_id, { name }) =>
    ok(
      await createMemberBundleFile(name, options, {
        consensus: defined(fake.ports.consensus(), "the cluster is formed"),
        supervisor: null,
        probe: { settings: async () => serverSettings() } as unknown as Probe,
        getFromOwnApi: (path) => request(fake, "GET", path),
      }),
    );
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true, force: true });
});

/** All that a command prints, which must end with this code. */
async function printed(argv: readonly string[], code = 0): Promise<string> {
  const ran = await member.guacamole(argv);
  expect(ran).toMatchObject({ code });
  return ran.out + ran.err;
}

function applied(text: string, more: readonly string[] = [], code = 0): Promise<string> {
  writeFileSync(join(directory, "spec.yaml"), text);
  return printed(["apply", "-f", join(directory, "spec.yaml"), "--declare", ...more], code);
}

test("no route, export, list of changes, audit entry, event or support bundle has a secret", async () => {
  const json = ["--output", "json"];
  // The values come, change without their files, go, and come back.
  const lists = [
    await applied(SPEC, ["--dry-run", ...json], 7),
    await applied(SPEC, json),
    await applied(SPEC.replaceAll("{file: file}", "PLANTED-file").replaceAll(/PLANTED-[a-z]+/g, "$&2"), json),
    await applied("postgres: null\naccess: null\ndeclared: null\n", json),
    await printed(["spec", "rollback", "2", ...json]),
  ];
  for (const list of lists) expect([list.includes("app.jwt"), markersIn(list)]).toEqual([true, []]);
  expect(markersIn(JSON.stringify(state().spec))).toEqual([
    "command",
    "file",
    "name",
    "password",
    "rule",
    "text",
    "word",
  ]);

  const exports = [
    ["export"],
    ["export", "2"],
    ["export", "--full"],
    ["show"],
    ["history"],
    ["diff", "2", "3"],
    ["blame"],
  ];
  for (const argv of exports.flatMap((each) => [each, [...each, ...json]])) {
    const text = await printed(["spec", ...argv]);
    expect([argv, text.includes("app.jwt"), markersIn(text)]).toEqual([argv, true, []]);
  }

  const stored = JSON.stringify(member.fake.events);
  expect([stored.includes("app.jwt"), markersIn(stored)]).toEqual([true, []]);

  const found: Record<string, Record<string, readonly string[]>> = {};
  const answered = new Set<string>();
  for (const operation of operationsOf(DOCUMENT).filter(({ method }) => method === "GET")) {
    const { path } = operation;
    const target = examplePath(operation).replace(/(?<=history\/|from=)1\b/, "2");
    for (const scope of ["none", ...SCOPES]) {
      const headers = scope === "none" ? { authorization: "" } : {};
      const answer = await request(member.fake, "GET", target, undefined, headers, tokenOf(scope));
      if (answer.ok) answered.add(path);
      const markers = markersIn(await answer.text());
      if (markers.length > 0) found[scope] = { ...found[scope], [path]: markers };
    }
  }
  expect(found).toEqual(REVEALED);
  const readers = ["spec/full", "spec/diff", "audit", "events", "support-files", "replication/subscriptions"];
  expect([...answered]).toEqual(expect.arrayContaining(readers.map((each) => `/v1/${each}`)));
});

test("what was read with masks can be sent back, and keeps the secrets", async () => {
  await applied(SPEC);
  const secrets = () =>
    leavesOf(state().spec).filter(({ value }) => JSON.stringify(value).includes("PLANTED"));
  const [before, { generation }] = [secrets(), state()];
  const exported = await printed(["spec", "export"]);
  await applied(exported);
  await applied(SPEC);
  expect(state().generation).toBe(generation);

  await applied(
    exported.replace("7MB", "8MB").replace("login: true", "login: false").replace("sales-app", "other"),
  );
  expect(state().generation).toBe((generation + 1) as typeof generation);
  const get = await request(member.fake, "GET", "/v1/access/roles/app", undefined, {}, tokenOf("access"));
  const { settings, databaseSettings } = (await read<RoleDocument>(get)).wish;
  const put = await request(
    member.fake,
    "PATCH",
    "/v1/access/roles/app",
    { settings, databaseSettings },
    {},
    tokenOf("access"),
  );
  expect(put.status).toBe(200);
  await printed(["database", "set", "sales", "--set", "app.licence=***", "--no-wait"]);
  expect(JSON.stringify(secrets())).toBe(JSON.stringify(before).replace("sales-app", "other"));

  // Another cluster does not know that this name is a secret.
  member.fake.state = stateOf();
  await applied('postgres: {parameters: {cluster: {app.jwt: "***"}}}', [], 3);
});

test("a rollback of the parameters brings an earlier secret back", async () => {
  await applied(SPEC);
  await applied(SPEC.replace("app.jwt: {file: file}", "app.jwt: other"));
  await printed(["config", "rollback", "2"]);
  expect(state().spec.postgres?.parameters?.cluster?.["app.jwt"]).toBe("PLANTED-file");
});

test("applying a value from a file masks the earlier entries of that name, too", async () => {
  await applied("postgres: {parameters: {cluster: {app.jwt: PLANTED-file}}}");
  expect(markersIn(JSON.stringify(member.fake.events))).toEqual(["file"]);

  await request(member.fake, "PUT", "/v1/spec?fromFiles=app.jwt", { failover: null }, {}, tokenOf("viewer"));
  expect(state().fromFiles).toBeUndefined();
  await applied("postgres: {parameters: {cluster: {app.jwt: {file: file}}}}");
  for (const path of ["/v1/audit", "/v1/spec/history", "/v1/spec?export=true"]) {
    const answer = await (await request(member.fake, "GET", path, undefined, {}, ADMIN)).text();
    expect([path, answer.includes("app.jwt"), markersIn(answer)]).toEqual([path, true, []]);
  }
});
