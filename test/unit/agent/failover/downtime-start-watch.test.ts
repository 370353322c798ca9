/** Who stands back while writes wait for the next primary, and for how long. */
import { expect, test } from "bun:test";
import { canPostponeCheck, DowntimeStartWatch } from "../../../../src/agent/failover/downtime-start-watch.ts";
import type { MemberStatus, Observation } from "../../../../src/cluster/observation.ts";
import { clusterState, epoch, id, reign } from "../../../support/situation.ts";

const SERVING = clusterState();
const FENCED = clusterState({
  reign: reign({ fence: { reason: "postmaster-died", fencedAtWallMs: 0, preferredId: null } }),
});
const APPOINTED = clusterState({ reign: reign({ epoch: epoch(2), primaryId: id("m2"), lineage: null }) });
const SWITCHING = clusterState({ switchover: { operationId: "op", epoch: epoch(1), targetId: id("m2") } });

const status = (name: string, kind: string, more: object = {}) =>
  ({ memberId: id(name), postgres: { kind }, ...more }) as MemberStatus;
const heard = (kind: string, more: object = {}, isConnected = true) =>
  ({ status: status("m1", kind, more), isConnected }) as Observation;

test.each([
  ["a primary that serves", SERVING, heard("primary"), false],
  ["one that does not answer", SERVING, heard("unresponsive"), false],
  ["one whose member is gone", SERVING, heard("stopped", {}, false), false],
  ["one that has ended", SERVING, heard("stopped"), true],
  ["a shutdown whose end the standbys have to see", SWITCHING, heard("starting"), false],
  [
    "one whose end its supervisor tells",
    SWITCHING,
    heard("starting", { headway: { hasSentAll: false } }),
    true,
  ],
  ["a fence", FENCED, null, true],
  ["a promotion", APPOINTED, null, true],
])("%s", (_, state, primary, expected) => {
  expect(new DowntimeStartWatch().hasJustStarted(state, primary, 0)).toBe(expected);
});

test("a pause is young for half a second over all its steps, and the next one again", () => {
  const watch = new DowntimeStartWatch();
  expect(watch.hasJustStarted(FENCED, null, 0)).toBe(true);
  expect(watch.hasJustStarted(APPOINTED, null, 500)).toBe(false);
  expect(watch.hasJustStarted(SERVING, heard("primary"), 600)).toBe(false);
  expect(watch.hasJustStarted(FENCED, null, 700)).toBe(true);
});

test("nobody stands back who has a step to take", () => {
  const promises = { pledgedEpoch: 1, walEpoch: 1 };
  expect(canPostponeCheck(status("m3", "standby"), SERVING, SERVING)).toBe(true);
  expect(canPostponeCheck(status("m3", "standby"), FENCED, SERVING)).toBe(false);
  expect(canPostponeCheck(status("m2", "standby"), APPOINTED, APPOINTED)).toBe(false);
  expect(canPostponeCheck(status("m1", "stopped", { promises }), APPOINTED, FENCED)).toBe(true);
  expect(canPostponeCheck(status("m3", "stopped", { promises }), FENCED, SERVING)).toBe(false);
  const unpledged = { promises: { ...promises, pledgedEpoch: 0 } };
  expect(canPostponeCheck(status("m1", "stopped", unpledged), APPOINTED, FENCED)).toBe(false);
  expect(canPostponeCheck(status("m1", "primary", { promises }), APPOINTED, FENCED)).toBe(false);
});
