import { expect, test } from "bun:test";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { downtimeSoFarMs, updateWritableSeen } from "../../../../src/decision/failover/downtime.ts";
import type { Reason } from "../../../../src/decision/reasons.ts";
import {
  clusterState,
  clusterView,
  NOW_MS,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";

const STATE = clusterState();
const { suspectMs } = STATE.spec.timing;

function paused(reason: Reason, detectionMs: number, m1: Partial<Seen>, more: Partial<ClusterView> = {}) {
  const view = clusterView(STATE, { m1: { postgres: standby(), ...m1 } }, more);
  return downtimeSoFarMs(view, reign(), { kind: "lost", reason, detectionMs, evidence: [] });
}

test("a crash counts from when the primary's member noticed it, however late the fence comes", () => {
  expect(paused("postmaster-died", 10, { silentMs: 10, more: { downMs: 60_000 } })).toBe(60_010);
});

test("the beginning is unknown if the leader or the primary's member has started since", () => {
  const lost = { kind: "lost", reason: "member-lost", detectionMs: 1_000, evidence: [] } as const;
  expect(downtimeSoFarMs(clusterView(STATE, {}), reign(), lost)).toBeNull();
  expect(paused("postmaster-died", 10, {})).toBeNull();
});

test("silence includes the election of this leader; of a longer time without one nothing is known", () => {
  expect(paused("member-lost", 1_000, { silentMs: 1_100 })).toBe(1_100);
  expect(paused("member-lost", 1_000, { silentMs: 90_000 })).toBeNull();
});

test("the time in which PostgreSQL worked without its member does not count", () => {
  expect(paused("member-gone", 90_000, { silentMs: 90_000 }, { standbysStreamedAtMs: NOW_MS - 50 })).toBe(
    50 + suspectMs,
  );
});

test("the pause ends at the first look that finds the epoch writable", () => {
  const view = (postgres: Seen["postgres"]) => clusterView(STATE, { m1: { postgres } });
  expect(updateWritableSeen(null, view(standby()), 1)).toBeNull();
  const serving = view(primary(1, ["m2", "m3"]));
  expect(updateWritableSeen(updateWritableSeen(null, serving, 2), serving, 3)).toEqual({
    epoch: reign().epoch,
    atMs: 2,
  });
});
