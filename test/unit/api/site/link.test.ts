/** Who gets into the link's routes, and what they leave in the audit trail. */
import { expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { createApi } from "../../../../src/api/server/create-api.ts";
import { credentialOf } from "../../../../src/api/site/link-credential.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import { secretsOf } from "../../../../src/cluster/monitoring/without-secrets.ts";
import { describeOwnSite, siteMessageOf } from "../../../../src/cluster/site/exchange.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { commandOf } from "../../../support/applied-commands.ts";
import { after, LINK_ID, LINK_SECRET, linkedStates } from "../../../support/site/linked-states.ts";
import { living, read, request, stateOf } from "../fixture.ts";

const { first, second } = linkedStates();
const WORD = siteMessageOf({
  state: second,
  observations: new Map(),
  raft: { role: "leader", isReady: true },
});
const OF_SECOND = credentialOf({ secret: LINK_SECRET }, false);
const EXCHANGE = "/v1/site/exchange";

function memberOf(state: ClusterState) {
  const fake = living(state);
  const api = createApi(fake.ports);
  const post = (path: string, credential: string, body: unknown) => {
    const headers = { authorization: `Bearer ${credential}`, "content-type": "application/json" };
    return api.handle(
      new Request(`http://member.test${path}`, { method: "POST", headers, body: JSON.stringify(body) }),
      "network",
      () => "192.0.2.1",
    );
  };
  return { fake, post };
}

test("the link's credential opens the exchange in its own direction, and nothing else", async () => {
  const { fake, post } = memberOf(first);
  expect(await read<object>(await post(EXCHANGE, OF_SECOND, WORD))).toMatchObject({
    report: { tookAt: 1 },
    site: { name: "east" },
  });
  expect(fake.state).toEqual(first);
  expect((await post(EXCHANGE, credentialOf({ secret: LINK_SECRET }, true), WORD)).status).toBe(401);
  expect((await post("/v1/site/handover", OF_SECOND, {})).status).toBe(401);
  expect(
    (await post("/v1/site/introduction", OF_SECOND, { site: describeOwnSite(second), isTrial: true })).status,
  ).toBe(401);
});

test("wrong credentials count as guesses, and the right one still works", async () => {
  const { post } = memberOf(first);
  const statuses: number[] = [];
  for (let guess = 0; guess < 11; guess += 1)
    statuses.push((await post(EXCHANGE, `wrong-${guess}`, WORD)).status);
  expect(statuses).toEqual([...Array(10).fill(401), 429]);
  expect((await post(EXCHANGE, OF_SECOND, WORD)).status).toBe(200);
});

test("a word is checked, and what only a later release knows is not stored", async () => {
  const { fake, post } = memberOf(first);
  const site = describeOwnSite(second);
  for (const wrong of [
    { site: { ...site, postgresAddresses: ["a b:1"] } },
    { report: { ...WORD?.report, tookAt: 1.5 } },
  ])
    expect((await post(EXCHANGE, OF_SECOND, { ...WORD, ...wrong })).status).toBe(422);
  expect((await post(EXCHANGE, OF_SECOND, { ...WORD, site: { ...site, clusterId: "another" } })).status).toBe(
    409,
  );
  const moved = { ...site, apiAddresses: ["m9.test:8008"] };
  expect((await post(EXCHANGE, OF_SECOND, { ...WORD, site: { ...moved, later: 1 } })).status).toBe(200);
  expect(fake.state?.link?.other).toEqual(moved);
});

test("a token can be tried, works once, and not after its time", async () => {
  const secret = "the-secret-of-the-token";
  const invited = (expiresAtMs: number) =>
    memberOf(after(stateOf(), { kind: "add-link", linkId: LINK_ID, secret, expiresAtMs }));
  const introduce = ({ post }: ReturnType<typeof invited>, isTrial: boolean) =>
    post("/v1/site/introduction", credentialOf({ secret }, false), {
      site: describeOwnSite(second),
      featureLevel: second.featureLevel,
      isTrial,
    });
  expect((await read<ProblemDocument>(await introduce(invited(1), true))).code).toBe("token-expired");
  const member = invited(Number.MAX_SAFE_INTEGER);
  expect((await introduce(member, true)).status).toBe(200);
  expect(member.fake.state?.link?.other).toBeNull();
  const welcome = await read<{ secret: string }>(await introduce(member, false));
  expect(welcome.secret).not.toBe(secret);
  expect(member.fake.state?.link).toMatchObject({ secret: welcome.secret, other: { name: "west" } });
  expect((await introduce(member, false)).status).toBe(401);
  expect((await member.post(EXCHANGE, credentialOf({ secret }, false), WORD)).status).toBe(401);
});

test("the link's secret and the source's password are in no audit entry, and support bundles know them", () => {
  const asked = { address: null, request: "POST /v1/site" };
  const source = { hosts: ["a:5432"], user: "r", password: "of-the-source", tls: "require" } as const;
  const changes = [
    apply(stateOf(), {
      ...commandOf({ kind: "add-link", linkId: LINK_ID, secret: LINK_SECRET }),
      asked,
    }),
    apply({ ...second, link: null }, { ...commandOf({ kind: "change-source", source }), asked }),
  ];
  const told = JSON.stringify(changes.map(({ events }) => events));
  expect(told).toMatch(/audit\.add-link.*audit\.change-source/);
  for (const secret of [LINK_SECRET, source.password]) {
    expect(told).not.toContain(secret);
    expect(changes.flatMap(({ state }) => (state === null ? [] : secretsOf(state)))).toContain(secret);
  }
});

test("the OpenAPI document is served after an answer whose schema is part of another one", async () => {
  const fake = living(second);
  expect((await request(fake, "PATCH", "/v1/site/source", { anew: true })).status).toBe(200);
  expect((await request(fake, "GET", "/openapi.json")).status).toBe(200);
});
