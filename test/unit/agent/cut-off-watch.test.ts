import { expect, test } from "bun:test";
import { CutOffWatch } from "../../../src/agent/failover/cut-off-watch.ts";
import { primary } from "../../support/situation.ts";

const seen = (standbys: readonly string[]) => primary(1, standbys);

test("it counts from the look at which nobody was heard any more", () => {
  const watch = new CutOffWatch();
  expect(watch.observe(true, seen(["m2"]), 0)).toMatchObject({ leaderlessMs: null, unwitnessedMs: null });
  expect(watch.observe(false, seen([]), 500)).toMatchObject({ leaderlessMs: 0, unwitnessedMs: 0 });
  expect(watch.observe(false, seen([]), 1_000)).toMatchObject({ leaderlessMs: 500, unwitnessedMs: 500 });
  expect(watch.observe(false, seen(["m2"]), 1_500)).toMatchObject({
    leaderlessMs: 1_000,
    unwitnessedMs: null,
  });
});

test("a standby whose connection stands, and that flushes nothing, is none", () => {
  const watch = new CutOffWatch();
  const postgres = seen(["m2"]);
  const look = (nowMs: number, stuckMs: number) => {
    const standbys = postgres.standbys.map((each) => ({ ...each, stuckMs }));
    return watch.observe(true, { ...postgres, standbys }, nowMs).unwitnessedMs;
  };
  // The silence before counts, unless another standby spoke meanwhile, or this process stood still.
  expect([look(0, 1_500), look(500, 2_000), look(1_000, 2_500)]).toEqual([null, 1_500, 2_000]);
  expect([look(1_500, 0), look(2_000, 3_500), look(60_000, 9_000)]).toEqual([null, 0, 0]);
});

test("a process that stood still begins to count again", () => {
  const watch = new CutOffWatch();
  watch.observe(false, seen([]), 0);
  expect(watch.observe(false, seen([]), 60_000)).toMatchObject({ leaderlessMs: 0, unwitnessedMs: 0 });
});
