/** The rate of replay as a member measures it, and when the time that follows is a lasting trouble. */
import { expect, test } from "bun:test";
import {
  describeForecast,
  forecastReplay,
  type ReplayMeter,
  updateReplayMeter,
  withReplayRate,
} from "../../../../src/cluster/failover/replay-forecast.ts";
import { replayObjection } from "../../../../src/cluster/failover/replay-objection.ts";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import { lsn, standby } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const MB = 2 ** 20;

/** A standby that replays 4 MB a second, and is looked at once a second. */
function replaying() {
  let [received, replayed, nowMs, meter] = [8, 8, 0, null as ReplayMeter | null];
  /** @returns what its member reports after each second. */
  return (seconds: number, writtenMb: number, over: Partial<StandbyStatus> = {}) =>
    Array.from({ length: seconds }, () => {
      [received, nowMs] = [received + writtenMb * MB, nowMs + 1_000];
      if (over.isPaused !== true) replayed = Math.min(received, replayed + 4 * MB);
      const seen = standby({ receivedLsn: lsn(received), replayedLsn: lsn(replayed), ...over });
      meter = updateReplayMeter(meter, seen, nowMs);
      return withReplayRate(seen, meter);
    });
}

const slowOf = (seen: readonly StandbyStatus[]) => seen.map(({ pace }) => pace?.isSlow === true);

test("only time in which replay had work counts, so neither a quiet primary nor a pause lowers the rate", () => {
  const run = replaying();
  expect(run(60, 1).at(-1)?.pace).toBeUndefined();
  expect(run(3, 24).map(forecastReplay).at(-1)).toEqual({
    leftBytes: 60 * MB,
    bytesPerSecond: 4 * MB,
    ms: 15_000,
  });
  run(10, 0, { isPaused: true });
  expect(run(600, 0).at(-1)?.pace).toEqual({ bytesPerSecond: 4 * MB });
});

test("a rate that is not known is said to be so", () => {
  const [words] = replaying()(1, 128, { isPaused: true }).map(forecastReplay).map(describeForecast);
  expect(words).toEqual(recorded("has-mb-of-wal-left"));
});

test("short bursts are never slow; a lasting backlog is, until it is nearly gone", () => {
  const run = replaying();
  for (let burst = 0; burst < 5; burst += 1)
    expect(slowOf([...run(1, 100), ...run(30, 0)])).not.toContain(true);
  const lasting = [...run(1, 28), ...run(40, 4)];
  expect(slowOf(lasting).at(-1)).toBe(true);
  expect(lasting.map(forecastReplay).map(describeForecast).at(-1)).toContain(
    wording("which-takes-about", wording("of-wal-left-to-replay", "24.0 MB"), "6 s"),
  );
  expect(lasting.map(replayObjection).at(-1)).toBeNull();
  expect(slowOf([...run(3, 0), ...run(3, 8)])).not.toContain(false);
  expect(slowOf(run(6, 0)).at(-1)).toBe(false);
});
