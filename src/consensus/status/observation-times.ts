/**
 * Shares two times of each observation between the Raft worker and the main thread: the last contact with the
 * member, and when its status was last current. These times change with every heartbeat, and shared memory
 * lets the worker update them without waking the main thread.
 *
 * Each list of observations gets a separate buffer, so a time is never read together with a different status
 * than the one to which it belongs.
 */
import type { Observation } from "../../cluster/observation.ts";

export type ObservationTimes = Float64Array<SharedArrayBuffer>;

export function createSharedTimes(observations: readonly Observation[]): ObservationTimes {
  const times = new Float64Array(
    new SharedArrayBuffer(2 * observations.length * Float64Array.BYTES_PER_ELEMENT),
  );
  writeSharedTimes(times, observations);
  return times;
}

/**
 * Updates the shared times.
 * @param observations must have the same members, in the same order, as when `times` was created.
 */
export function writeSharedTimes(times: ObservationTimes, observations: readonly Observation[]): void {
  observations.forEach(({ statusAtMs, heardAtMs }, index) => {
    times[2 * index] = statusAtMs;
    times[2 * index + 1] = heardAtMs;
  });
}

/**
 * Returns the observation at `index` of its list with its latest times, converted to a clock that is
 * `offsetMs` ahead of the worker's.
 */
export function withSharedTimes(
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
