import { beforeEach, expect, test } from "bun:test";
import { type Api, createApi } from "../../../../src/api/server/create-api.ts";
import { KeptAnswers } from "../../../../src/api/server/kept-answers.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { ADMIN, createFake, type Fake, M1, PRIMARY, stateOf, statusOf, VIEWER } from "../fixture.ts";

let nowMs: number;
let fake: Fake;
let written: number;
let answers: KeptAnswers;

beforeEach(() => {
  nowMs = 100;
  written = 0;
  const { clock } = createFake().ports;
  fake = createFake({ clock: { ...clock, nowMs: () => nowMs } });
  answers = new KeptAnswers(fake.ports);
});

async function ask(path = "/v1/cluster", query = "", status = 200): Promise<string> {
  const write = async () => {
    written += 1;
    return new Response(`${path} ${written}`, { status, headers: { etag: `"${written}"` } });
  };
  const answer = await answers.answer(path, query, write);
  return `${await answer.text()} ${answer.headers.get("etag")}`;
}

test("an answer is sent again within the same millisecond, with its headers", async () => {
  expect([await ask(), await ask(), await ask("/v1/members"), await ask()]).toEqual([
    '/v1/cluster 1 "1"',
    '/v1/cluster 1 "1"',
    '/v1/members 2 "2"',
    '/v1/cluster 1 "1"',
  ]);
  nowMs += 0.9;
  await ask();
  expect(written).toBe(2);
  nowMs += 0.1;
  await ask();
  expect(written).toBe(3);
});

test.each<[string, Partial<Pick<Fake, "state" | "appliedIndex" | "local">>]>([
  ["what is agreed", { state: stateOf({ name: "other" }) }],
  ["how far it is applied", { appliedIndex: 42 }],
  ["what this member says of itself", { local: statusOf(M1, PRIMARY) }],
])("no answer is sent again once %s is another", async (_what, change) => {
  await ask();
  Object.assign(fake, change);
  await ask();
  expect(written).toBe(2);
});

test("an answer is not kept if something changed while it was written", async () => {
  await answers.answer("/v1/cluster", "", async () => {
    fake.state = stateOf({ name: "other" });
    return new Response("old");
  });
  expect(await ask()).toStartWith("/v1/cluster 1");
});

test("refusals, answers with a query, and answers before there is a cluster are not kept", async () => {
  for (const [query, status] of [
    ["?consistency=linearizable", 200],
    ["", 404],
  ] as const) {
    written = 0;
    await ask("/v1/cluster", query, status);
    await ask("/v1/cluster", query, status);
    expect(written).toBe(2);
  }
  fake.state = null;
  written = 0;
  await ask();
  await ask();
  expect(written).toBe(2);
});

const bearer = (api: Api, token: string, path = "/v1/cluster") =>
  api.handle(
    new Request(`http://localhost${path}`, { headers: { authorization: `Bearer ${token}` } }),
    "network",
  );

test("every caller is authorized, whatever is kept", async () => {
  const api = createApi(fake.ports);
  const state = fake.state as ClusterState;
  expect((await bearer(api, VIEWER)).status).toBe(200);
  expect((await bearer(api, `${VIEWER}x`)).status).toBe(401);
  expect((await bearer(api, `gcm_health-1_${VIEWER.slice(13)}`)).status).toBe(403);
  fake.state = { ...state, tokens: state.tokens.filter(({ id }) => id !== "viewer-1") };
  expect((await bearer(api, VIEWER)).status).toBe(401);
  expect((await bearer(api, ADMIN)).status).toBe(200);
});

test("a change is visible to every later read, also in the same millisecond", async () => {
  const api = createApi(fake.ports);
  const nameOf = async () => ((await (await bearer(api, VIEWER)).json()) as ClusterDocument).name;
  expect(await nameOf()).toBe("orders");
  fake.state = { ...(fake.state as ClusterState), name: "renamed" };
  expect(await nameOf()).toBe("renamed");
});
