/**
 * When members were last heard, and when their statuses were last true, in memory that both threads share. These change with every
 * heartbeat, and no thread is woken for that.
 *
 * Each list of observations has memory of its own. So a time is never read beside another status than the one that it is about.
 */
import type { Observation } from "../../cluster/observation.ts";

export type ObservationTimes = Float64Array<SharedArrayBuffer>;

export function newTimes(observations: readonly Observation[]): ObservationTimes {
  const times = new Float64Array(
    new SharedArrayBuffer(2 * observations.length * Float64Array.BYTES_PER_ELEMENT),
  );
  writeTimes(times, observations);
  return times;
}

/** @param observations of the same members, in the same order, as when `times` was made. */
export function writeTimes(times: ObservationTimes, observations: readonly Observation[]): void {
  observations.forEach(({ statusAtMs, heardAtMs }, index) => {
    times[2 * index] = statusAtMs;
    times[2 * index + 1] = heardAtMs;
  });
}

/** The observation at `index` of its list with its latest times, by a clock that is `offsetMs` ahead of the worker's. */
export function withTimes(
  observation: Observation,
  times: ObservationTimes,
  index: number,
  offsetMs: number,
): Observation {
  return {
    ...observation,
    statusAtMs: (times[2 * index] ?? observation.statusAtMs) + offsetMs,
    heardAtMs: (times[2 * index + 1] ?? observation.heardAtMs) + offsetMs,
  };
}
