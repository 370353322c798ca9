/** A pending drop is not cancelled by accident. */
import { describe, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import type { DeclaredProblem } from "../../../../src/cluster/roles/catalog.ts";
import { type Fake, living, pollingClock, request } from "../fixture.ts";

const [SHOP, APP] = ["/v1/access/databases/shop", "/v1/access/roles/app"];
const SUBSCRIPTION = {
  source: { hosts: ["db.test:5432"], database: "shop", user: "feed" },
  publications: ["all"],
};

type Write = readonly [method: string, path: string, body?: unknown];

async function send(fake: Fake, [method, path, body]: Write) {
  const answer = await request(fake, method, path, body);
  const { code, hint, notices } = (await answer.json()) as {
    code?: string;
    hint?: string;
    notices?: string[];
  };
  const notice = answer.headers.get("x-notice") ?? notices?.join(" ") ?? "";
  return { status: answer.status, code, hint, notice };
}

/** A cluster after these writes, whose primary reports that it cannot finish any drop. */
async function clusterAfter(...writes: readonly Write[]) {
  const fake = living();
  const problems: DeclaredProblem[] = [];
  fake.hosts["declared-report"] = () =>
    ok({ revision: fake.state?.generation ?? 0, problems, corrected: [] });
  for (const write of writes) expect(await send(fake, write)).toMatchObject({ status: 200 });
  problems.push(
    { kind: "database", name: "shop", state: "pending", reason: "Somebody is connected." },
    { kind: "role", name: "app", state: "impossible", reason: "It owns a table." },
  );
  return { fake, problems };
}

const DROPPED: readonly Write[] = [
  ["PUT", APP, { login: true, password: "the first password" }],
  ["PUT", SHOP, { owner: "first" }],
  ["DELETE", `${SHOP}?drop=true`],
  ["DELETE", `${APP}?drop=true`],
];

describe.each<Write>([
  ["PUT", SHOP, { owner: "second" }],
  ["PATCH", "/v1/access/databases", { databases: { shop: { owner: "second" } } }],
  ["PUT", "/v1/spec", { declared: { databases: { shop: { owner: "second" } } } }],
  ["PUT", "/v1/spec?dryRun=true", { declared: { databases: { shop: { owner: "second" } } } }],
  ["PATCH", APP, { password: "the second password" }],
  ["PUT", "/v1/access/roles", { roles: { app: { password: "the second password" } } }],
])("another owner or a new password (%s %s)", (...write) => {
  test("is refused while the drop is pending", async () => {
    const { fake } = await clusterAfter(...DROPPED);
    const before = fake.state;
    const { status, code, hint } = await send(fake, write);
    expect([status, code]).toEqual([409, "drop-pending"]);
    expect(hint).toMatch(/DELETE \/v1\/access\/\w+\/NAME without drop \('guacamole \w+ forget NAME'\)/);
    expect(fake.state).toBe(before);
  });

  test("is told to retry while the primary does not answer", async () => {
    const { fake } = await clusterAfter(...DROPPED);
    fake.hosts["declared-report"] = () => err("it is busy");
    expect(await send(fake, write)).toMatchObject({ status: 503, code: "member-unreachable" });
  });

  test("is accepted without a word when the drop is done", async () => {
    const { fake, problems } = await clusterAfter(...DROPPED);
    problems.length = 0;
    const { status, notice } = await send(fake, write);
    expect([status, notice.includes("cancels")]).toEqual([200, false]);
  });

  test("is accepted after a DELETE without drop", async () => {
    const { fake } = await clusterAfter(...DROPPED);
    for (const path of [SHOP, APP])
      expect(await send(fake, ["DELETE", path])).toMatchObject({
        status: 200,
        notice: expect.stringContaining("cancels"),
      });
    expect((await send(fake, write)).status).toBe(200);
  });
});

test.each<readonly [string, ...Write]>([
  ["database shop", "PUT", SHOP, { owner: "first" }],
  ["database shop", "PATCH", SHOP, { connectionLimit: 5 }],
  ["database shop", "PUT", "/v1/access/databases", { databases: {} }],
  ["database shop", "PUT", "/v1/spec", { declared: {} }],
  ["database shop", "POST", "/v1/spec/history/3/rollback", undefined],
  ["database shop", "PUT", "/v1/replication/publications/shop/all", { allTables: true }],
  ["role app", "PATCH", APP, { login: true }],
  ["role app", "PUT", APP, { login: true, password: "the first password" }],
])("any other write cancels the drop of the %s, and says so: %s %s", async (subject, method, path, body) => {
  const { fake } = await clusterAfter(...DROPPED);
  const { status, notice } = await send(fake, [method, path, body]);
  expect(status).toBe(200);
  expect(notice).toContain(`This cancels the pending drop of the ${subject},`);
});

test.each([
  ["publication all in shop", "publications/shop/all", { allTables: true }],
  ["logical slot feed in shop", "consumers/shop/feed", {}],
  ["subscription feed in shop", "subscriptions/shop/feed", { ...SUBSCRIPTION, password: "first" }],
  ["slot barman", "slots/barman", {}],
])("declaring the %s again says that its drop is cancelled", async (subject, name, body) => {
  const [put, drop]: [Write, Write] = [
    ["PUT", `/v1/replication/${name}`, body],
    ["DELETE", `/v1/replication/${name}`, {}],
  ];
  const { fake } = await clusterAfter(["PUT", SHOP, {}], put, drop);
  expect((await send(fake, put)).notice).toContain(`This cancels the pending drop of the ${subject}`);
});

test.each([
  ["schemas", { owner: "first" }, { owner: "second" }],
  ["subscriptions", { ...SUBSCRIPTION, password: "first" }, { ...SUBSCRIPTION, password: "second" }],
])("%s that are being dropped get no other owner or password", async (field, first, second) => {
  const write = (spec: unknown): Write => ["PATCH", SHOP, { [field]: { sales: spec } }];
  const { fake } = await clusterAfter(write(first), write(null));
  expect(await send(fake, write(second))).toMatchObject({ status: 409, code: "drop-pending" });
});

test("a database that is being dropped does not go to its former owner's name with a new password", async () => {
  const owner = (password: string): Write => ["PUT", "/v1/access/roles/shop", { login: true, password }];
  const create: Write = ["PUT", SHOP, { owner: "shop" }];
  const dropped: readonly Write[] = [owner("the first tenant"), create, ["DELETE", `${SHOP}?drop=true`]];
  const { fake: same } = await clusterAfter(...dropped, owner("the first tenant"));
  expect((await send(same, create)).status).toBe(200);
  const { fake: next } = await clusterAfter(...dropped, owner("the second tenant"));
  expect(await send(next, create)).toMatchObject({ status: 409, code: "drop-pending" });
});

test("a create that follows a drop at once waits for the primary's first attempt", async () => {
  const { fake } = await clusterAfter(...DROPPED);
  let revision = 1;
  Object.assign(fake.ports, { clock: pollingClock(() => (revision += 1)) });
  fake.hosts["declared-report"] = () => ok({ revision, problems: [], corrected: [] });
  expect(await send(fake, ["PUT", SHOP, { owner: "second" }])).toMatchObject({ status: 200, notice: "" });
});
