import { expect, test } from "bun:test";
import { createApi } from "../../../../src/api/server/create-api.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { renderStatus } from "../../../../src/cli/status/render-status.ts";
import { HEALTH_CHECKS } from "../../../../src/cluster/status/health.ts";
import { viewWithoutMember } from "../../../../src/supervisor/status/view-without-member.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  type Fake,
  living,
  M1,
  M2,
  M3,
  memberOf,
  PRIMARY,
  read,
  reignOf,
  request,
  stateOf,
  statusOf,
} from "../fixture.ts";
import { pooled, setPooler } from "./pooled.ts";

const LINEAGE = { timeline: PRIMARY.timeline, ancestors: [] };

const clusterOf = async (fake: Fake) => read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));

test("a cluster without a pooler shows none", async () => {
  const fake = living();
  const cluster = await clusterOf(fake);
  expect(JSON.stringify(cluster.members) + renderStatus(cluster)).not.toContain("pooler");
  expect((await request(fake, "GET", "/pooler")).status).toBe(503);
});

test("/pooler fails as soon as the host's primary is cut off", async () => {
  const fake = pooled();
  setPooler(fake, M1, { state: "serving" });
  fake.local = fake.local && { ...fake.local, reason: "cut-off" };
  expect((await request(fake, "GET", "/pooler")).status).toBe(503);
});

test("status has each pooler, and no old state of a member that is not heard", async () => {
  const fake = pooled();
  setPooler(fake, M2, { state: "paused", clients: 1, waiting: 0 });
  setPooler(fake, M3, {}, false);
  const cluster = await clusterOf(fake);
  expect(cluster.members[2]?.pooler).toMatchObject({ state: "unknown", primary: null, clients: null });
  expect(renderStatus(cluster)).toContain(
    "\npoolers: m1 serving (7 clients, 1 waiting), m2 paused (1 client), m3 unknown\n",
  );
});

test.each([
  ["serving", 200],
  ["paused", 200],
  ["starting", 503],
  ["failing", 503],
  ["closed", 503],
  ["down", 503],
  ["unknown", 503],
] as const)(
  "/pooler of one that is %s answers %d, and keeps its problem from strangers",
  async (state, status) => {
    const fake = pooled();
    setPooler(fake, M1, { state, problem: "see /srv/pooler.log" });
    const answer = await request(fake, "GET", "/pooler");
    expect(answer.status).toBe(status);
    expect(await answer.text()).not.toContain("/srv");
  },
);

test.each([
  [true, 503],
  [false, 200],
])(
  "with PostgreSQL stopped, and the host under maintenance: %p, /pooler answers %d",
  async (isAway, status) => {
    const fake = pooled();
    const stopped = { by: "local", atMs: 1, ...(isAway ? { isHostAway: true as const } : {}) };
    fake.state = stateOf({ members: [memberOf(M1, "m1", { stopped }), memberOf(M2, "m2")] });
    expect((await request(fake, "GET", "/pooler")).status).toBe(status);
  },
);

test("the supervisor answers from what it sees, not from what it was told", () => {
  const told = defined(createApi(pooled().ports).health().view, "it is formed");
  const { promises } = statusOf(M1, PRIMARY);
  const known = { isSameServer: false, hasStandbySignal: false, promises, leasedEpoch: null, silentMs: 1 };
  const answers = (["serving", "down"] as const).map((pooler) => {
    const view = viewWithoutMember(told, { ...known, isSending: () => false, pooler });
    return HEALTH_CHECKS["/pooler"]?.(view, new URLSearchParams(), null).isOk;
  });
  expect(answers).toEqual([true, false]);
});

test("with ?drain=404 only a pooler that works is drained", async () => {
  const fake = pooled();
  const status = async () => (await request(fake, "GET", "/pooler?drain=404")).status;
  expect(await status()).toBe(200);
  fake.state = stateOf({
    members: [memberOf(M1, "m1", { stopped: { by: "local", atMs: 1, isHostAway: true } })],
  });
  expect(await status()).toBe(404);
  setPooler(fake, M1, { state: "failing" });
  expect(await status()).toBe(503);
});

const ofM2 = (how: string, problem: string) => wording("pooler-of", "m2", how, problem);

test.each([
  [{ state: "down", problem: "no program" }, {}, ofM2(wording("pooler-is-in-state", "down"), "no program")],
  [{ state: "failing", problem: "refused" }, {}, ofM2(wording("pooler-is-in-state", "failing"), "refused")],
  [
    { state: "closed", problem: "it cannot serve" },
    {},
    wording("pooler-of-has-closed-its-port", "m2", "it cannot serve"),
  ],
  [{ problem: "old settings" }, {}, ofM2(wording("has-problem"), "old settings")],
  [{ state: "starting", problem: "no role" }, {}, ofM2(wording("has-problem"), "no role")],
  [{ state: "starting" }, {}, undefined],
  [{ state: "paused" }, {}, undefined],
  [{ state: "starting", problem: "no primary yet" }, { reign: null }, undefined],
  [{ state: "starting", problem: "no primary yet" }, { reign: reignOf() }, undefined],
] as const)("the warning for %j in %j", async (pooler, state, text) => {
  const fake = pooled();
  fake.state = stateOf({ reign: reignOf({ lineage: LINEAGE }), ...state });
  setPooler(fake, M2, pooler);
  expect((await clusterOf(fake)).warnings.find(({ code }) => code === "pooler-failing")?.text).toBe(text);
});

test("metrics have each pooler that is heard, and this host's pools", async () => {
  const fake = pooled();
  setPooler(fake, M3, {}, false);
  const lines = (await (await request(fake, "GET", "/metrics")).text()).split("\n");
  expect(lines).toEqual(
    expect.arrayContaining([
      'guacamole_pooler_state{member="m3",state="unknown"} 1',
      'guacamole_pooler_clients{member="m2"} 7',
      'guacamole_pooler_expired_pauses_total{member="m1"} 1',
      'guacamole_pool_longest_wait_seconds{member="m1",database="orders",role="app"} 0.25',
    ]),
  );
  expect(lines.join()).not.toContain('clients{member="m3"}');
});
