import { expect, test } from "bun:test";
import { createApi } from "../../../../src/api/server/create-api.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { renderStatus } from "../../../../src/cli/status/render-status.ts";
import { HEALTH_CHECKS } from "../../../../src/cluster/status/health.ts";
import { viewAlone } from "../../../../src/supervisor/status/view-alone.ts";
import {
  type Fake,
  living,
  M1,
  M2,
  M3,
  memberOf,
  PRIMARY,
  read,
  request,
  stateOf,
  statusOf,
} from "../fixture.ts";
import { pooled, setPooler } from "./pooled.ts";

const clusterOf = async (fake: Fake) => read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));

test("a cluster without a pooler shows none", async () => {
  const fake = living();
  const cluster = await clusterOf(fake);
  expect(JSON.stringify(cluster.members) + renderStatus(cluster)).not.toContain("pooler");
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
    const view = viewAlone(told, { ...known, isSending: () => false, pooler });
    return HEALTH_CHECKS["/pooler"]?.(view, new URLSearchParams(), null).isOk;
  });
  expect(answers).toEqual([true, false]);
});
