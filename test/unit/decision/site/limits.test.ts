/** The limits that standbys share rise on the following site first, and its silence holds nothing up. */
import { expect, test } from "bun:test";
import type { PlannedRestart } from "../../../../src/cluster/members/restart.ts";
import type { SiteLimits } from "../../../../src/cluster/site/readiness-results.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { awaitStandbyClusterLimits, decideRaiseLimits } from "../../../../src/decision/site/decide-limits.ts";
import { limitsOf, linkedStates } from "../../../support/site/linked-states.ts";
import { wording } from "../../../support/wording/wording.ts";
import { M1, STANDBY, statusOf } from "../../api/fixture.ts";

const { first, second } = linkedStates();
const site = (running: number, wanted = running, more: Partial<SiteLimits> = {}): SiteLimits => ({
  running: { max_connections: running },
  wanted: { max_connections: wanted },
  ...more,
});
const setTo = (value: number): ClusterState => ({
  ...second,
  spec: { ...second.spec, postgres: { parameters: { cluster: { max_connections: String(value) } } } },
});

test("the following site sets a higher limit, and restarts, only when the writing one restarts", () => {
  expect(decideRaiseLimits(second, site(100), site(100, 200))?.kind).toBe("wait");
  expect(decideRaiseLimits(second, site(100), site(100, 200, { restartId: "r" }))).toMatchObject({
    kind: "set",
    limits: { max_connections: 200 },
  });
  expect(decideRaiseLimits(setTo(200), site(100), site(100, 200, { restartId: "r" }))?.kind).toBe("wait");
  expect(decideRaiseLimits(setTo(200), site(100, 200), site(100, 200))?.kind).toBe("wait");
  expect(decideRaiseLimits(setTo(200), site(100, 200), site(100, 200, { restartId: "r" }))?.kind).toBe(
    "restart",
  );
  expect(decideRaiseLimits(setTo(300), site(100, 300), site(200))?.kind).toBe("restart");
});

test("it puts back no value that was lowered there first, and the writing site takes none", () => {
  expect(decideRaiseLimits(setTo(100), site(200, 100), site(200))).toBeNull();
  expect(decideRaiseLimits(second, site(100), null)).toBeNull();
  expect(decideRaiseLimits(first, site(100), site(200))).toBeNull();
});

const WAITS = wording("waiting-for-site", "west");
const GOES_ON = wording("not-waiting-for-site", "west");

/** The primary goes from 100 to 200. @returns the decision as a text. */
function decided(
  theirs: SiteLimits,
  { log = [] as string[], heardAgoMs = 0, waitedMs = 0, wanted = 200 } = {},
): string {
  const link = { heardAgoMs, problem: null, lagBytes: 0, limits: theirs };
  const status = statusOf(M1, STANDBY, { limits: limitsOf(100, wanted), link });
  const view = {
    state: { ...first, operations: [{ id: "r", log: log.map((message) => ({ message })) }] },
    selfId: M1,
    observations: new Map([[M1, { status, isConnected: true }]]),
    nowMs: waitedMs,
    waitsSeen: new Map([["r", { sinceMs: 0 }]]),
  } as unknown as ClusterView;
  return JSON.stringify(
    awaitStandbyClusterLimits(view, { operationId: "r", timeoutMs: 1_000 } as PlannedRestart),
  );
}

test("the primary waits while the other site is at work, however long", () => {
  expect(decided(site(100))).toContain(`"${WAITS}`);
  expect(decided(site(100), { log: [WAITS] })).toContain("restart-awaits-site");
  expect(decided(site(100, 200, { restartId: "x" }), { log: [WAITS], waitedMs: 1e7 })).toContain(
    "restart-awaits-site",
  );
  expect(decided(site(200), { log: [WAITS] })).toBe("null");
  expect(decided(site(100), { wanted: 100, heardAgoMs: 1e7 })).toBe("null");
});

test("a site that is silent, cannot restart or does not begin is named once, and not waited for", () => {
  expect(decided(site(100), { heardAgoMs: 5_000 })).toContain(`${GOES_ON}: ${wording("it-is-not-heard")}`);
  expect(decided(site(100, 100, { whyNotRaised: "m2 is down" }))).toContain(`${GOES_ON}: m2 is down`);
  expect(decided(site(100), { log: [WAITS], waitedMs: 1_000 })).toContain(wording("has-not-begun"));
  expect(decided(site(100), { log: [WAITS, GOES_ON] })).toBe("null");
});
