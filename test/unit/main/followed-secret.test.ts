/** The chart's loop with `followSpecSecret`, between a model of Kubernetes' Secrets and the real API. */

import { beforeEach, expect, spyOn, test } from "bun:test";
import { ChartLoop } from "../../../src/agent/kubernetes/chart-loop.ts";
import type { KubernetesApi, KubernetesObject } from "../../../src/agent/kubernetes/kubernetes-port.ts";
import type { Idle } from "../../../src/agent/wakeable-loop.ts";
import { err, ok } from "../../../src/base/result.ts";
import { saltOf, scramVerifier } from "../../../src/base/scram.ts";
import { readChartSpec } from "../../../src/host/members/read-plan.ts";
import { localApiClientOf } from "../../../src/main/bootstrapper-of.ts";
import { checkedApi, type Fake, living, M1 } from "../api/fixture.ts";

const source = { hosts: ["other:5432"], database: "shop", user: "reader" };
const SPEC = {
  declared: {
    roles: {
      app: { login: true, password: { file: "app" } },
      "a/b": { login: true, password: { file: "./b" } },
    },
    databases: {
      orders: { subscriptions: { shop: { source, publications: ["all"], password: { file: "shop" } } } },
    },
  },
};

let fake: Fake;
let secrets: Map<string, KubernetesObject>;
let loop: ChartLoop;
let nowMs = 0;
const state = () => fake.state ?? expect.unreachable();

const api: KubernetesApi = {
  get: async (_, name) => {
    const secret = secrets.get(name);
    return secret === undefined ? err({ status: 404, why: "it is not found" }) : ok(secret);
  },
  replace: async (secret) => {
    secrets.set(secret.metadata.name, secret);
    return ok(secret);
  },
};

function patchSecret(name: string, values: Record<string, string>): void {
  const { metadata = { name, namespace: "default", resourceVersion: "" }, data } = secrets.get(name) ?? {};
  const encoded = Object.fromEntries(Object.entries(values).map(([key, value]) => [key, btoa(value)]));
  const resourceVersion = `${metadata.resourceVersion}1`;
  secrets.set(name, {
    kind: "Secret",
    metadata: { ...metadata, resourceVersion },
    data: { ...data, ...encoded },
  });
}

const asOwner: ReturnType<typeof localApiClientOf> = (...request) =>
  localApiClientOf(checkedApi(fake.ports), "test")(...request);

function newLeader(): ChartLoop {
  const consensus = {
    raft: { role: "leader", isReady: true },
    get state() {
      return fake.state;
    },
  };
  return new ChartLoop({
    ...fake.ports,
    selfId: M1,
    consensus: consensus as never,
    clock: { ...fake.ports.clock, nowMs: () => nowMs },
    status: () => null,
    secretName: "wanted",
    readSpec: readChartSpec,
    api,
    asOwner,
  });
}

/** Runs one iteration, and returns the warnings. */
async function check(): Promise<readonly string[]> {
  await loop.iterate();
  return loop.troubles.map(({ text }) => text);
}

async function hasPassword(role: string, password: string): Promise<boolean> {
  const verifier = state().spec.declared?.roles?.[role]?.password ?? "";
  const { salt = new Uint8Array(), iterations } = saltOf(verifier) ?? {};
  return (await scramVerifier(password, salt, iterations)) === verifier;
}

const subscription = () => state().spec.declared?.databases?.["orders"]?.subscriptions?.["shop"];

beforeEach(async () => {
  fake = living();
  secrets = new Map();
  patchSecret("wanted", { "spec.yaml": JSON.stringify(SPEC), "followed-secret": "passwords" });
  patchSecret("passwords", { app: "first\n", b: "first of b", shop: "first of shop" });
  loop = newLeader();
  expect(await check()).toEqual([]);
});

test("sets the passwords whose keys change, also across a change of the leader, and nothing else", async () => {
  expect(await hasPassword("app", "first")).toBe(true);
  await asOwner("PATCH", "/v1/access/roles/app", { password: "emergency", connectionLimit: 5 });
  const before = subscription();
  loop = newLeader();
  patchSecret("passwords", { b: "second of b", shop: "second of shop", unused: "anything" });
  expect(await check()).toEqual([]);
  expect([await hasPassword("app", "emergency"), await hasPassword("a/b", "second of b")]).toEqual([
    true,
    true,
  ]);
  expect(subscription()).toEqual({ ...before, password: "second of shop" } as never);
  patchSecret("passwords", { app: "second" });
  await check();
  expect(await hasPassword("app", "second")).toBe(true);
  expect(state().spec.declared?.roles?.["app"]?.connectionLimit).toBe(5);
  const { generation } = state();
  await check();
  expect(state().generation).toBe(generation);
});

test("sets nothing at the first reading", async () => {
  const wanted = secrets.get("wanted") as KubernetesObject;
  secrets.set("wanted", { ...wanted, data: { ...wanted.data, "seen-keys": undefined } });
  patchSecret("passwords", { app: "before the option" });
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "first")).toBe(true);
  patchSecret("passwords", { app: "after it" });
  await check();
  expect(await hasPassword("app", "after it")).toBe(true);
});

test("puts no digest of a password into an annotation", () => {
  const { metadata, data } = secrets.get("wanted") as KubernetesObject;
  const digests = Object.values<string>(JSON.parse(atob(data?.["seen-keys"] ?? "")));
  expect(digests).toHaveLength(3);
  expect(digests.filter((digest) => JSON.stringify(metadata).includes(digest))).toEqual([]);
});

test("does not declare a role again that a person has forgotten", async () => {
  await asOwner("DELETE", "/v1/access/roles/app");
  patchSecret("passwords", { app: "second" });
  expect(await check()).toEqual([]);
  expect(Object.keys(state().spec.declared?.roles ?? {})).toEqual(["a/b"]);
});

test("warns of an empty password and of a missing Secret, and keeps the password meanwhile", async () => {
  patchSecret("passwords", { app: "" });
  expect(await check()).toEqual([expect.stringContaining("app is empty")]);
  const passwords = secrets.get("passwords") as KubernetesObject;
  secrets.delete("passwords");
  nowMs += 60_000;
  expect(await check()).toEqual([expect.stringContaining("cannot read the Secret passwords")]);
  expect(await hasPassword("app", "first")).toBe(true);
  secrets.set("passwords", passwords);
  patchSecret("passwords", { app: "second" });
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "second")).toBe(true);
});

const removeKey = (name: string, key: string) => {
  const { data: { [key]: _, ...data } = {}, ...secret } = secrets.get(name) as KubernetesObject;
  secrets.set(name, { ...secret, data });
};

test("a missing or empty key holds up no other password", async () => {
  removeKey("passwords", "b");
  patchSecret("passwords", { shop: "", app: "second" });
  expect(await check()).toEqual([expect.stringContaining("The key shop")]);
  expect(await hasPassword("app", "second")).toBe(true);
});

test("does not approve what a caller without the scope admin has declared", async () => {
  const { declared } = state().spec;
  const { isTrusted: _, ...app } = declared?.roles?.["app"] ?? { since: 0 };
  fake.state = {
    ...state(),
    spec: { ...state().spec, declared: { ...declared, roles: { app } } as never },
  };
  patchSecret("passwords", { app: "second" });
  expect(await check()).toEqual([expect.stringContaining("without the scope 'admin'")]);
  expect(state().spec.declared?.roles?.["app"]).toEqual(app);
});

test.each([
  [
    "in a linked standby cluster",
    () => Object.assign(state(), { following: {}, link: {} }),
    () => Object.assign(state(), { following: null, link: null }),
  ],
  [
    "with the option off",
    () => removeKey("wanted", "followed-secret"),
    () => patchSecret("wanted", { "followed-secret": "passwords" }),
  ],
])("a key that changes %s is not set later", async (_, begin, end) => {
  begin();
  patchSecret("passwords", { app: "outdated" });
  await check();
  end();
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "first")).toBe(true);
});

test("a missing Secret refuses only a spec that needs it", async () => {
  secrets.delete("passwords");
  patchSecret("wanted", { "spec.yaml": `${JSON.stringify(SPEC)} ` });
  expect(await check()).toEqual([expect.stringContaining("spec is refused")]);
  patchSecret("wanted", { "spec.yaml": "declared: {roles: {other: {login: true}}}" });
  expect(await check()).toEqual([]);
  expect(state().spec.declared?.roles).toHaveProperty("other");
});

test("a key that changes in a standby cluster without a link is set as soon as that is promoted", async () => {
  Object.assign(state(), { following: {} });
  patchSecret("passwords", { app: "second" });
  const { until } = (await loop.iterate()) as Idle;
  expect([loop.troubles, until()]).toEqual([[], false]);
  Object.assign(state(), { following: null });
  expect(until()).toBe(true);
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "second")).toBe(true);
});

test("a key that is put back after a refusal is set again, because other roles may have got the change", async () => {
  const roles = { app: SPEC.declared.roles.app, twin: SPEC.declared.roles.app };
  patchSecret("wanted", { "spec.yaml": JSON.stringify({ declared: { roles } }) });
  await check();
  Object.assign(state().spec.declared?.roles?.["twin"] ?? {}, { isTrusted: undefined });
  patchSecret("passwords", { app: "withdrawn" });
  await check();
  expect(await hasPassword("app", "withdrawn")).toBe(true);
  patchSecret("passwords", { app: "first\n" });
  await check();
  expect(await hasPassword("app", "first")).toBe(true);
});

test("a rotation counts although the option was turned on together with a spec that is refused", async () => {
  removeKey("wanted", "followed-secret");
  await check();
  patchSecret("wanted", { "followed-secret": "passwords", "spec.yaml": "nonsense: 1" });
  expect(await check()).toEqual([expect.stringContaining("refused")]);
  patchSecret("passwords", { app: "second" });
  patchSecret("wanted", { "spec.yaml": JSON.stringify(SPEC) });
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "second")).toBe(true);
});

test("warns if the record cannot be removed when the option is turned off", async () => {
  removeKey("wanted", "followed-secret");
  using _ = spyOn(api, "replace").mockResolvedValue(err({ status: 403, why: "it is forbidden" }));
  expect(await check()).toEqual([expect.stringContaining("it is forbidden")]);
});

test("a rollback past a rotation names the role whose password it sets back", async () => {
  const { generation } = state();
  patchSecret("passwords", { app: "second" });
  await check();
  expect(await asOwner("POST", `/v1/spec/history/${generation}/rollback`, {})).toMatchObject({
    value: { notices: [expect.stringContaining("The role app gets the password")] },
  });
});

test("under the drift policy report, a rotation waits while it would undo a change by SQL", async () => {
  await asOwner("PATCH", "/v1/access/roles", { roles: {}, drift: "report" });
  let problems = [{ kind: "role", name: "app", state: "drift", reason: "It cannot log in." } as const];
  fake.hosts["declared-report"] = () => ok({ revision: state().generation, problems, corrected: [] });
  patchSecret("passwords", { app: "second", b: "second of b" });
  expect(await check()).toEqual([expect.stringContaining("a change that SQL made to app")]);
  expect([await hasPassword("app", "first"), await hasPassword("a/b", "second of b")]).toEqual([true, true]);
  problems = [];
  nowMs += 60_000;
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "second")).toBe(true);
});

test.each([
  ["does not answer", err("it is being promoted")],
  ["has not looked yet", ok({ revision: null, problems: [], corrected: [] })],
])("under the drift policy report, a rotation waits while the primary %s", async (_, report) => {
  await asOwner("PATCH", "/v1/access/roles", { roles: {}, drift: "report" });
  fake.hosts["declared-report"] = () => report;
  patchSecret("passwords", { app: "second" });
  expect(await check()).toEqual([expect.stringContaining("has not yet compared app")]);
  expect(await hasPassword("app", "first")).toBe(true);
  fake.hosts["declared-report"] = () => ok({ revision: state().generation, problems: [], corrected: [] });
  expect(await check()).toEqual([]);
  expect(await hasPassword("app", "second")).toBe(true);
});
