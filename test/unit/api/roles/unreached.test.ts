/** The notices about members and sites at which withdrawn access may still work. */

import { describe, expect, test } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import { err, ok } from "../../../../src/base/result.ts";
import type { MemberStatus, PostgresStatus } from "../../../../src/cluster/observation.ts";
import type { LinkStatus } from "../../../../src/cluster/site/link.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { linkedStates } from "../../../support/site/linked-states.ts";
import {
  type Fake,
  living,
  M1,
  M3,
  memberOf,
  observed,
  PRIMARY,
  request,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

type Call = readonly [method: string, path: string, body?: unknown];

const APP = "/v1/access/roles/app";
const SHOP = "/v1/access/databases/shop";
const HBA = "/v1/access/hba";
const RULE = "host all all all scram-sha-256";
const LOCK: Call = ["PATCH", APP, { login: false }];
const REVOKE_TOKEN: Call = ["DELETE", "/v1/tokens/viewer-1"];
const REJECT: Call = ["PUT", HBA, { text: `host all app all reject\n${RULE}` }];
const ROTATE: Call = ["POST", `${APP}/rotation`, { password: "the-new-one" }];
const REVOKE_ALL: Call = ["DELETE", `${APP}/certificate`];
const onTables = (tables: object): Call => ["PATCH", SHOP, { schemas: { public: { tables } } }];

/** Returns the notices of an answer, from its field or its header. */
async function noticesOf(fake: Fake, [method, path, body = {}]: Call): Promise<string> {
  const answer = await request(fake, method, path, body);
  const document = (await answer.json()) as { notices?: string[] };
  expect(answer.ok ? null : document).toBeNull();
  return [answer.headers.get("x-notice") ?? [], document.notices ?? []].flat().join(" ");
}

async function cluster(over: Partial<ClusterState> = {}): Promise<Fake> {
  const fake = living(over);
  const role = { login: true, password: "the-old-one", connectionLimit: 5, memberOf: { staff: "admin" } };
  await noticesOf(fake, ["PUT", APP, role]);
  await noticesOf(fake, onTables({ "*": { ann: [], app: ["select", "insert"] }, pay: { ann: ["select"] } }));
  await noticesOf(fake, ["PUT", HBA, { text: RULE }]);
  await noticesOf(fake, ["POST", `${APP}/certificate`, { csrPem: "CSR" }]);
  return fake;
}

function cutOff(fake: Fake): Fake {
  fake.observations.set(M3, observed(statusOf(M3, STANDBY), { isConnected: false }));
  return fake;
}

function delayed(fake: Fake): Fake {
  const state = defined(fake.state, "it is formed");
  fake.state = { ...state, spec: { ...state.spec, replication: { delays: { m3: { ms: 14_400_000 } } } } };
  return fake;
}

describe.each<Call>([
  LOCK,
  ["PATCH", APP, { password: "the-new-one" }],
  ["PATCH", APP, { password: null }],
  ["PATCH", APP, { validUntil: "2030-01-01T00:00:00Z" }],
  ["PATCH", APP, { connectionLimit: 0 }],
  ["PATCH", APP, { memberOf: { staff: "none" } }],
  ["PATCH", APP, { memberOf: { staff: "member" } }],
  ["DELETE", `${APP}?drop=true`],
  ROTATE,
  onTables({ "*": { app: ["select"] } }),
  onTables({ "*": { ann: [] } }),
  ["PATCH", SHOP, { privileges: { public: [] } }],
  ["PUT", "/v1/spec", { declared: { roles: { app: { login: false } } } }],
  ["PUT", "/v1/spec?dryRun=true", { declared: { roles: { app: { login: false } } } }],
  REJECT,
  ["PUT", HBA, { text: "hostssl all all all scram-sha-256" }],
  REVOKE_ALL,
  REVOKE_TOKEN,
  ["DELETE", "/v1/console/sessions"],
])("%s %s %j", (...call) => {
  test("names a member that is cut off, and no other", async () => {
    const notices = await noticesOf(cutOff(await cluster()), call);
    expect(notices.match(/work on \w+/g)).toEqual(["work on m3"]);
  });

  test("names nobody in a healthy cluster", async () => {
    expect(await noticesOf(await cluster(), call)).not.toContain("still work");
  });
});

test.each<Call>([
  ["PATCH", APP, { login: true, connectionLimit: 9, validUntil: null, memberOf: { more: "member" } }],
  ["PATCH", APP, { password: "the-old-one", settings: { work_mem: "8MB" } }],
  ["DELETE", APP, {}],
  onTables({ "*": { app: ["select", "insert", "update"], bob: ["select"] } }),
  ["PUT", HBA, { text: `host all bob all scram-sha-256\n${RULE}\nlocal all all peer` }],
  ["POST", "/v1/tokens", { scope: "viewer" }],
])("%s %s %j takes nothing away, and names nobody", async (method, path, body) => {
  expect(await noticesOf(cutOff(await cluster()), [method, path, body])).toBe("");
});

test("a shorter overlap is a withdrawal, and a longer one is not", async () => {
  const fake = cutOff(await cluster());
  await noticesOf(fake, ROTATE);
  expect(await noticesOf(fake, ["PATCH", `${APP}/rotation`, { overlapSeconds: 900_000 }])).toBe("");
  expect(await noticesOf(fake, ["PATCH", `${APP}/rotation`, { overlapSeconds: 0 }])).toContain("m3");
});

test("a role's first password is a withdrawal only if the primary has another one", async () => {
  const fake = delayed(await cluster());
  const onServer = (refusal: "missing" | null, password: string | null) => {
    const now = { refusal, password, isPowerful: false, groups: [], closed: [] };
    fake.hosts["judge-roles"] = (_id, { names }) => ok(names.map((name) => ({ name, now, after: now })));
  };
  const declare = (name: string) =>
    noticesOf(fake, ["PATCH", `/v1/access/roles/${name}`, { password: "the-first-one" }]);
  onServer("missing", null);
  expect(await declare("fresh")).toBe("");
  onServer(null, null);
  expect(await declare("bare")).toBe("");
  onServer(null, "SCRAM-SHA-256$…");
  expect(await declare("legacy")).toContain("m3");
});

test("a delayed standby is named with its delay, but not for what it learns through Raft", async () => {
  const fake = delayed(await cluster());
  expect(await noticesOf(fake, LOCK)).toMatch(/m3.* 4h.*reject --member m3/);
  for (const call of [REVOKE_ALL, REVOKE_TOKEN]) expect(await noticesOf(fake, call)).toBe("");
});

test.each<[string, PostgresStatus]>([
  ["does not serve clients", { kind: "starting", detail: "" }],
  ["paused", { ...STANDBY, isPaused: true }],
  ["not streaming", { ...STANDBY, walReceiver: null }],
])("a standby is named with '%s'", async (words, postgres) => {
  const fake = await cluster();
  fake.observations.set(M3, observed(statusOf(M3, postgres)));
  expect(await noticesOf(fake, LOCK)).toMatch(new RegExp(`m3, .*${words}`));
});

test.each([ok(false), err("no answer")])(
  "a member that seems well is named if it answers %j",
  async (answer) => {
    const fake = await cluster();
    fake.hosts["catch-up"] = (id) => (id === M3 ? answer : ok(true));
    expect(await noticesOf(fake, REVOKE_TOKEN)).toContain("m3, which has not confirmed");
  },
);

test("a witness is named for a token, but not for a role", async () => {
  const members = [...stateOf().members.slice(0, 2), memberOf(M3, "m3", { kind: "witness" })];
  const fake = cutOff(await cluster({ members }));
  expect(await noticesOf(fake, LOCK)).toBe("");
  expect(await noticesOf(fake, REVOKE_TOKEN)).toContain("m3");
});

describe("a linked site", () => {
  const link = defined(linkedStates().first.link, "it is linked");
  const name = defined(link.other, "a site has used the link").name;

  async function linked(over: Partial<LinkStatus> = {}): Promise<Fake> {
    const fake = await cluster({ link });
    const status: Partial<MemberStatus> = {
      link: { heardAgoMs: 10, lagBytes: 0, problem: null, ...over },
    };
    fake.local = statusOf(M1, PRIMARY, status);
    return fake;
  }

  test.each([LOCK, REJECT])(
    "is named for %s %s, with a warning while it does not keep up",
    async (method, path, body) => {
      const call: Call = [method, path, body];
      expect(await noticesOf(await linked(), call)).toContain(`linked site ${name} has not confirmed`);
      for (const over of [{ problem: "no answer" }, { lagBytes: null }, { lagBytes: 2 ** 30 }])
        expect(await noticesOf(await linked(over), call)).toContain(`still work at the linked site ${name}`);
    },
  );

  test("is not named for a token, which never worked there", async () => {
    expect(await noticesOf(await linked({ problem: "no answer" }), REVOKE_TOKEN)).toBe("");
  });

  test("is named for its certificates, even if this site has issued none", async () => {
    const fake = await linked();
    expect(await noticesOf(fake, REVOKE_ALL)).toContain(`linked site ${name}`);
    expect(await noticesOf(fake, ["DELETE", `${APP}?drop=true`])).toContain(`linked site ${name}`);
    const refused = await request(fake, "DELETE", "/v1/access/roles/bob/certificate", {});
    expect(await refused.json()).toMatchObject({ hint: expect.stringContaining(`linked site ${name}`) });
  });

  test("is not named for break-glass access, which its hosts reject", async () => {
    const call: Call = ["POST", "/v1/access/break-glass", { reason: "INC-4711", address: "10.0.0.7" }];
    expect(await noticesOf(await linked(), call)).toBe("");
  });
});
