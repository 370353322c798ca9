/**
 * Estimates how long a standby needs to replay the WAL that it has received. PostgreSQL replays all of that
 * WAL before a promotion, and also before it asks a new primary for more. So the replay times of the
 * successor and of the standbys that must acknowledge commits add to the downtime of a failover.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { renderDuration } from "../../base/duration.ts";
import { mayBeInsideRecord } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../observation.ts";

export interface ReplayForecast {
  readonly leftBytes: number;
  /** The measured replay rate. Null if it is unknown, in which case `ms` is a guess. */
  readonly bytesPerSecond: number | null;
  readonly ms: number;
}

/** The replay rate of a healthy server whose data is in memory. */
export const USUAL_REPLAY_BYTES_PER_SECOND = 64 * 2 ** 20;

/** Estimates a standby's remaining replay time, at its measured rate or else at the usual rate. */
export function forecastReplay({ receivedLsn, replayedLsn, pace }: StandbyStatus): ReplayForecast {
  const leftBytes = Math.max(0, receivedLsn - replayedLsn);
  const bytesPerSecond = pace?.bytesPerSecond ?? null;
  const ms = Math.round((1_000 * leftBytes) / (bytesPerSecond ?? USUAL_REPLAY_BYTES_PER_SECOND));
  return { leftBytes, bytesPerSecond, ms };
}

/** Describes the forecast, as the rest of a sentence that starts with the standby's name. */
export function describeForecast({ leftBytes, bytesPerSecond, ms }: ReplayForecast): string {
  const time = renderDuration(ms < 1_000 ? ms : Math.round(ms / 1_000) * 1_000);
  const backlogText = `has ${renderBytes(leftBytes)} of WAL left to replay`;
  return bytesPerSecond === null
    ? `${backlogText}; its replay rate is not known, and at ${renderBytes(USUAL_REPLAY_BYTES_PER_SECOND)}/s that takes ${time}`
    : `${backlogText}, which takes about ${time} at the measured ${renderBytes(bytesPerSecond)}/s`;
}

/** What a member remembers between checks in order to measure its replay rate. */
export interface ReplayMeter {
  readonly last: StandbyStatus;
  readonly atMs: number;
  /**
   * How many bytes were replayed in `busyMs`, which includes only the time in which replay had work. Older
   * samples have less weight in both sums.
   */
  readonly bytes: number;
  readonly busyMs: number;
  /** Since when the forecast has been long (`LONG_FORECAST_MS`). Null if it is not long. */
  readonly longSinceMs: number | null;
}

/**
 * The rate is averaged over roughly this much busy time, because it depends on the kind of WAL and so
 * changes.
 */
const AVERAGING_WINDOW_MS = 20_000;
const MEASURED_MS_MIN = 1_000;
/**
 * If the received WAL may end inside a record, only a backlog above this size is taken for work. A smaller
 * one may be just the start of that record.
 */
const PARTIAL_RECORD_BYTES_MAX = 2 ** 20;
/**
 * A lower rate is ignored. Replay is then stuck at one record, whose size says nothing about its duration.
 */
const BYTES_PER_SECOND_MIN = 1_024;
/**
 * A forecast becomes long when it reaches the first value, and stays long until it falls below the second.
 */
const LONG_FORECAST_MS = [5_000, 2_000] as const;
/**
 * Replay is reported as slow only once the forecast has been long for this time, so that a burst of writes
 * raises no warning.
 */
const SLOW_AFTER_MS = 30_000;

/**
 * Adds the result of a check to the meter. Returns null if the server is not a standby, or is a delayed one.
 * The meter stays unchanged while the standby's exact position is unknown.
 */
export function updateReplayMeter(
  previous: ReplayMeter | null,
  postgres: PostgresStatus,
  nowMs: number,
): ReplayMeter | null {
  // A single check that fails under load must not clear a warning.
  if (postgres.kind === "unresponsive" || postgres.kind === "unknown") return previous;
  if (postgres.kind !== "standby" || postgres.late !== undefined) return null;
  if (postgres.whyShut !== undefined) return previous;
  if (previous === null || previous.last.startedAtMs !== postgres.startedAtMs)
    return { last: postgres, atMs: nowMs, bytes: 0, busyMs: 0, longSinceMs: null };
  const isBusy = wasReplayBusy(previous.last, postgres);
  const [bytes, ms] = isBusy
    ? [postgres.replayedLsn - previous.last.replayedLsn, nowMs - previous.atMs]
    : [0, 0];
  const decay = Math.exp(-ms / AVERAGING_WINDOW_MS);
  const sums = { bytes: previous.bytes * decay + bytes, busyMs: previous.busyMs * decay + ms };
  const forecast = forecastReplay({ ...postgres, pace: { bytesPerSecond: rateOf(sums) } });
  const isLong = forecast.ms >= LONG_FORECAST_MS[previous.longSinceMs === null ? 0 : 1];
  return {
    last: postgres,
    atMs: nowMs,
    ...sums,
    longSinceMs: isLong ? (previous.longSinceMs ?? nowMs) : null,
  };
}

/**
 * Checks whether replay was busy for the whole time between two checks. That is so if it has not reached the
 * WAL that was there at the first check, and so never waited for more. Time in which replay was paused or
 * blocked by a query is excluded, because a failover ends both.
 */
function wasReplayBusy(first: StandbyStatus, second: StandbyStatus): boolean {
  if ([first, second].some(({ isPaused, isHeldUp }) => isPaused === true || isHeldUp === true)) return false;
  return (
    first.receivedLsn - second.replayedLsn >
    (mayBeInsideRecord(first.receivedLsn) ? PARTIAL_RECORD_BYTES_MAX : 0)
  );
}

function rateOf({ bytes, busyMs }: Pick<ReplayMeter, "bytes" | "busyMs">): number | null {
  const rate = Math.round((1_000 * bytes) / busyMs);
  return busyMs >= MEASURED_MS_MIN && rate >= BYTES_PER_SECOND_MIN ? rate : null;
}

/** Returns the status with its replay rate (`pace`), if the rate is known or replay is slow. */
export function withReplayRate<T extends PostgresStatus>(postgres: T, meter: ReplayMeter | null): T {
  if (meter === null || postgres.kind !== "standby") return postgres;
  const bytesPerSecond = rateOf(meter);
  const isSlow = meter.longSinceMs !== null && meter.atMs - meter.longSinceMs >= SLOW_AFTER_MS;
  if (isSlow) return { ...postgres, pace: { bytesPerSecond, isSlow } };
  return bytesPerSecond === null ? postgres : { ...postgres, pace: { bytesPerSecond } };
}
