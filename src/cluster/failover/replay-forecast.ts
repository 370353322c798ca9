/**
 * How long a standby needs for the WAL that it has and has not replayed. PostgreSQL replays all of it before a promotion, and also before it
 * asks a new primary for more, so the successor and the standbys that must acknowledge each add their time to a failover.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { renderDuration } from "../../base/duration.ts";
import { mayBeInsideRecord } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../observation.ts";

export interface ReplayForecast {
  readonly leftBytes: number;
  /** Null: not known, so `ms` is a guess. */
  readonly bytesPerSecond: number | null;
  readonly ms: number;
}

/** Of a healthy server with its data in memory. */
export const USUAL_REPLAY_BYTES_PER_SECOND = 64 * 2 ** 20;

/** At the measured rate, or else at the usual one. */
export function forecastReplay({ receivedLsn, replayedLsn, pace }: StandbyStatus): ReplayForecast {
  const leftBytes = Math.max(0, receivedLsn - replayedLsn);
  const bytesPerSecond = pace?.bytesPerSecond ?? null;
  const ms = Math.round((1_000 * leftBytes) / (bytesPerSecond ?? USUAL_REPLAY_BYTES_PER_SECOND));
  return { leftBytes, bytesPerSecond, ms };
}

/** The rest of a sentence that begins with the standby's name. */
export function wordForecast({ leftBytes, bytesPerSecond, ms }: ReplayForecast): string {
  const time = renderDuration(ms < 1_000 ? ms : Math.round(ms / 1_000) * 1_000);
  const left = `has ${renderBytes(leftBytes)} of WAL left to replay`;
  return bytesPerSecond === null
    ? `${left}; its replay rate is not known, and at ${renderBytes(USUAL_REPLAY_BYTES_PER_SECOND)}/s that takes ${time}`
    : `${left}, which takes about ${time} at the measured ${renderBytes(bytesPerSecond)}/s`;
}

/** What a member remembers from look to look. */
export interface ReplayMeter {
  readonly last: StandbyStatus;
  readonly atMs: number;
  /** How much was replayed in how much time, of the time in which replay had work. Older parts count less. */
  readonly bytes: number;
  readonly busyMs: number;
  /** Since when the forecast has been long. Null: it is not. */
  readonly longSinceMs: number | null;
}

/** The rate is that of about so much work: it depends on the kind of WAL. */
const MEMORY_MS = 20_000;
const MEASURED_MS_MIN = 1_000;
/** More than this is not the mere beginning of a record. */
const RECORD_BYTES = 2 ** 20;
/** Below this, replay stands at one record, and bytes tell nothing of its time. */
const BYTES_PER_SECOND_MIN = 1_024;
/** A forecast is long from the first on, until it is below the second. */
const LONG_MS = [5_000, 2_000] as const;
/** A burst of writes that is replayed within this time is no warning. */
const LASTING_MS = 30_000;

/** Adds a look. Null: it is no standby that replays at once and tells its exact position. */
export function meterReplay(
  before: ReplayMeter | null,
  postgres: PostgresStatus,
  nowMs: number,
): ReplayMeter | null {
  // One look that fails under load must not end a warning.
  if (postgres.kind === "unresponsive" || postgres.kind === "unknown") return before;
  if (postgres.kind !== "standby" || postgres.late !== undefined) return null;
  if (postgres.whyShut !== undefined) return before;
  if (before === null || before.last.startedAtMs !== postgres.startedAtMs)
    return { last: postgres, atMs: nowMs, bytes: 0, busyMs: 0, longSinceMs: null };
  const isBusy = hadWork(before.last, postgres);
  const [bytes, ms] = isBusy ? [postgres.replayedLsn - before.last.replayedLsn, nowMs - before.atMs] : [0, 0];
  const kept = Math.exp(-ms / MEMORY_MS);
  const sums = { bytes: before.bytes * kept + bytes, busyMs: before.busyMs * kept + ms };
  const forecast = forecastReplay({ ...postgres, pace: { bytesPerSecond: rateOf(sums) } });
  const isLong = forecast.ms >= LONG_MS[before.longSinceMs === null ? 0 : 1];
  return { last: postgres, atMs: nowMs, ...sums, longSinceMs: isLong ? (before.longSinceMs ?? nowMs) : null };
}

/** Replay has not reached the WAL that was there at the first look, so it never waited for more. A failover ends a pause and a query. */
function hadWork(first: StandbyStatus, second: StandbyStatus): boolean {
  if ([first, second].some(({ isPaused, isHeldUp }) => isPaused === true || isHeldUp === true)) return false;
  return first.receivedLsn - second.replayedLsn > (mayBeInsideRecord(first.receivedLsn) ? RECORD_BYTES : 0);
}

function rateOf({ bytes, busyMs }: Pick<ReplayMeter, "bytes" | "busyMs">): number | null {
  const rate = Math.round((1_000 * bytes) / busyMs);
  return busyMs >= MEASURED_MS_MIN && rate >= BYTES_PER_SECOND_MIN ? rate : null;
}

/** The status with the pace, if anything is known of that. */
export function withPace<T extends PostgresStatus>(postgres: T, meter: ReplayMeter | null): T {
  if (meter === null || postgres.kind !== "standby") return postgres;
  const bytesPerSecond = rateOf(meter);
  const isSlow = meter.longSinceMs !== null && meter.atMs - meter.longSinceMs >= LASTING_MS;
  if (isSlow) return { ...postgres, pace: { bytesPerSecond, isSlow } };
  return bytesPerSecond === null ? postgres : { ...postgres, pace: { bytesPerSecond } };
}
