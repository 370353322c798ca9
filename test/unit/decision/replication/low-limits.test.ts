import { expect, test } from "bun:test";
import type { SharedLimitValues, StandbyStatus } from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideLowLimits } from "../../../../src/decision/replication/low-limits.ts";
import {
  clusterState,
  id,
  member,
  memberView,
  observation,
  primary,
  reign,
  standby,
  timeline,
} from "../../../support/situation.ts";

const limits = Object.fromEntries(
  STANDBY_LIMITS.map((name) => [name, { running: 9, wanted: 9 }]),
) as SharedLimitValues;
const walReceiver = { upstream: "m1:5432", status: "streaming" };

/** Returns what m2 does, whose replay PostgreSQL has paused while m3 streams. */
function decide(
  over: Partial<ClusterState> = {},
  own: Partial<StandbyStatus> = {},
  reasonOfM3 = "streaming",
) {
  const postgres = standby({ walReceiver, isPaused: true, ...own });
  const m3 = observation("m3", { postgres: standby({ walReceiver }), more: { limits, reason: reasonOfM3 } });
  const view = memberView({
    state: clusterState(over),
    postgres,
    hasLimitsBelowPrimary: true,
    observations: new Map([[id("m3"), m3]]),
    primary: observation("m1", { postgres: primary(1, ["m2", "m3"]), more: { limits } }),
  });
  const plan = decideLowLimits(view, reign(), postgres);
  return plan && (plan.actions[0]?.kind ?? plan.detail);
}

test("a standby that is paused for a limit is restarted, unless another one is restarting", () => {
  expect(decide()).toBe("stop");
  expect(decide({}, {}, "raising-limit")).toBe("m3 is restarted first");
});

test("a delayed standby is left alone", () => {
  expect(
    decide({}, { late: { untilMs: null, replayedAtMs: null, knownTimeline: timeline(2), upMs: 0 } }),
  ).toBeNull();
});

test("nothing is restarted while a host is in maintenance", () => {
  const away = member("m4", { stopped: { by: "ann", atMs: 0, isHostAway: true } });
  expect(decide({ members: [...clusterState().members, away] })).toBe("m4 is in maintenance");
});
