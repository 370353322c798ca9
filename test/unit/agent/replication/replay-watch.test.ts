import { expect, test } from "bun:test";
import { ReplayWatch } from "../../../../src/agent/replication/replay-watch.ts";
import { memberView, pledgedStandby } from "../../../support/situation.ts";

test("replay counts as blocked only since it last advanced, or was last seen unblocked", () => {
  const watch = new ReplayWatch();
  const blockedMs = (nowMs: number, replayed: number, isHeldUp: boolean) => {
    const postgres = pledgedStandby(replayed, isHeldUp ? { isHeldUp } : {});
    return watch.observe(memberView({ postgres }), nowMs).replayBlockedMs;
  };
  expect([blockedMs(0, 100, false), blockedMs(5_000, 100, true), blockedMs(6_000, 100, true)]).toEqual([
    undefined,
    0,
    1_000,
  ]);
  expect([blockedMs(7_000, 100, false), blockedMs(8_000, 100, true)]).toEqual([undefined, 0]);
  expect([blockedMs(9_000, 101, true), blockedMs(9_500, 101, true)]).toEqual([0, 500]);
});
