/** A write that changes nothing makes no version of the spec, unless the primary has something to do for it. */
import { describe, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import type { DeclaredProblem } from "../../../../src/cluster/roles/catalog.ts";
import { type Fake, living, request, SECRET } from "../fixture.ts";

const ACCESS = `gcm_access-1_${SECRET}`;
const ROLE = "/v1/access/roles/app";
const APP = { kind: "role", name: "app" } as const;

type Write = readonly [method: string, path: string, body?: unknown];

/** A cluster whose primary has compared the newest spec, and has found these problems. */
function cluster(problems: DeclaredProblem[] = []): Fake {
  const fake = living();
  fake.hosts["declared-report"] = () =>
    ok({ revision: fake.state?.generation ?? 0, problems, corrected: [] });
  return fake;
}

/** Sends a write that must succeed, and returns how many versions it has made. */
async function versionsBy(fake: Fake, [method, path, body]: Write, token?: string, headers = {}) {
  const before = fake.state?.generation ?? 0;
  const answer = await request(fake, method, path, body, headers, token);
  expect(answer.status, await answer.text()).toBe(200);
  return (fake.state?.generation ?? 0) - before;
}

describe("a repeated write", () => {
  test.each<Write>([
    ["PUT", ROLE, { login: true, password: "a long password", settings: { jit: false } }],
    ["PATCH", ROLE, { validUntil: "2030-01-01T00:00:00+01:00" }],
    ["PUT", "/v1/access/roles", { roles: { app: {}, other: { state: "absent" } }, drift: "report" }],
    ["DELETE", `${ROLE}?drop=true`, undefined],
    ["PUT", "/v1/access/databases/sales", { owner: "app" }],
    ["DELETE", "/v1/access/databases/sales?drop=true", undefined],
    ["PUT", "/v1/replication/publications/sales/all", { allTables: true }],
    ["PUT", "/v1/replication/consumers/sales/feed", {}],
    ["PUT", "/v1/access/hba", { text: "host all all 10.0.0.0/8 scram-sha-256" }],
    ["PATCH", "/v1/topology", { durability: { mode: "async" }, timing: { profile: "lan-fast" } }],
    ["PATCH", "/v1/maintenance-window", { schedule: "0 3 * * sun", duration: "2h" }],
    ["PATCH", "/v1/pooler", { poolSize: 30, roles: { web: { mode: "session" } } }],
    ["PATCH", "/v1/access/break-glass/policy", { approvals: 1 }],
  ])("makes no version, and is audited: %s %s", async (method, path, body) => {
    const write: Write = [method, path, body];
    const fake = cluster();
    expect(await versionsBy(fake, write)).toBe(1);
    const history = fake.state?.specHistory;
    expect(await versionsBy(fake, write)).toBe(0);
    expect(fake.state?.specHistory).toBe(history);
    expect(fake.commands.map(({ asked }) => asked?.request.split(" ")[0])).toEqual([method, method]);
  });

  test("uses its Idempotency-Key, so that it does not undo a later change", async () => {
    const fake = cluster();
    const [write, key]: [Write, object] = [["PUT", ROLE, { connectionLimit: 1 }], { "idempotency-key": "k" }];
    await versionsBy(fake, write);
    expect(await versionsBy(fake, write, undefined, key)).toBe(0);
    await versionsBy(fake, ["PUT", ROLE, { connectionLimit: 2 }]);
    expect(await versionsBy(fake, write, undefined, key)).toBe(0);
  });
});

describe.each<Write>([
  ["PUT", ROLE, { login: true }],
  ["DELETE", `${ROLE}?drop=true`, undefined],
])("a repeated declaration (%s)", (...write) => {
  async function repeated(arrange: (fake: Fake, problems: DeclaredProblem[]) => void) {
    const problems: DeclaredProblem[] = [];
    const fake = cluster(problems);
    await versionsBy(fake, write);
    arrange(fake, problems);
    return versionsBy(fake, write);
  }

  test("is committed if the server differs, even before the primary has reported that", async () => {
    const count = await repeated((fake) => {
      fake.hosts["compare-declared"] = () => ok({ differing: [APP], impossible: [] });
    });
    expect(count).toBe(1);
  });

  test("is committed if drift is reported", async () => {
    expect(await repeated((_, problems) => problems.push({ ...APP, state: "drift", reason: "" }))).toBe(1);
  });

  test("is committed if the primary cannot compare it", async () => {
    const count = await repeated((fake) => {
      fake.hosts["compare-declared"] = () => err("it is busy");
    });
    expect(count).toBe(1);
  });

  test("is not committed while the primary works on it", async () => {
    expect(await repeated((_, problems) => problems.push({ ...APP, state: "pending", reason: "" }))).toBe(0);
  });

  test.each([
    ["a statement can be tried again", { differing: [APP], impossible: [] }, 1],
    ["it is as impossible as before", { differing: [], impossible: [APP] }, 0],
  ])("that has failed, if %s", async (_, comparison, expected) => {
    const count = await repeated((fake, problems) => {
      problems.push({ ...APP, state: "impossible", reason: "" });
      fake.hosts["compare-declared"] = () => ok(comparison);
    });
    expect(count).toBe(expected);
  });
});

test("the scope access takes over an administrator's role by setting it again, but not the other way", async () => {
  const [fake, write]: [Fake, Write] = [cluster(), ["PUT", ROLE, { login: true }]];
  await versionsBy(fake, write);
  expect(await versionsBy(fake, write, ACCESS)).toBe(1);
  expect(await versionsBy(fake, write)).toBe(0);
  expect(fake.state?.spec.declared?.roles?.["app"]?.isTrusted).toBeUndefined();
});
