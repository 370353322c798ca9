import {
  type ReplayMeter,
  updateReplayMeter,
  withReplayRate,
} from "../../cluster/failover/replay-forecast.ts";
import type { PostgresStatus, WalReceiver } from "../../cluster/observation.ts";

/**
 * How long a stream must last to be trusted. A WAL receiver reports `streaming` until the primary's refusal
 * arrives, so a shorter stream may have delivered no WAL.
 */
const LASTING_STREAM_MS_MIN = 300;
/**
 * The time without WAL after which a standby's local WAL is inspected, and the interval between inspections.
 */
const WAL_CHECK_INTERVAL_MS = 1_000;

/**
 * After this number of connections without any WAL, and `NO_STREAM_MS_MAX` without a lasting stream, further
 * waiting does not help.
 */
const REFUSALS_MAX = 5;
const NO_STREAM_MS_MAX = 15_000;

interface Stream {
  readonly sinceMs: number;
  readonly untilMs: number;
}

function hasLasted({ sinceMs, untilMs }: Stream): boolean {
  return untilMs - sinceMs >= LASTING_STREAM_MS_MIN;
}

/**
 * Tracks since when a standby has received no WAL, when the extent of its local WAL is to be checked, and how
 * fast it replays.
 */
export class StreamingMonitor {
  #noWalSinceMs: number | null = null;
  /**
   * The times of the first and the latest observation of the current stream. Null if the standby is not
   * streaming.
   */
  #currentStream: Stream | null = null;
  #walCheckedAtMs = 0;
  #refusals = 0;
  #replay: ReplayMeter | null = null;

  /**
   * Records an observation.
   * @returns the status with the pace of replay. After a refusal, a stream is reported as `starting` until it
   * has lasted for `LASTING_STREAM_MS_MIN`.
   */
  observe<T extends PostgresStatus>(observed: T, nowMs: number): T {
    this.#replay = updateReplayMeter(this.#replay, observed, nowMs);
    const postgres = withReplayRate(observed, this.#replay);
    const isStandby = postgres.kind === "standby" || postgres.kind === "starting";
    const receiver = postgres.kind === "standby" ? postgres.walReceiver : null;
    const isReceivingWal = receiver?.status === "streaming";
    // The stream's duration ends at the last observation that saw it, because the current observation may
    // come much later.
    if (!isReceivingWal && this.#currentStream !== null && !hasLasted(this.#currentStream))
      this.#refusals += 1;
    this.#currentStream = isReceivingWal
      ? { sinceMs: this.#currentStream?.sinceMs ?? nowMs, untilMs: nowMs }
      : null;
    const hasLastingStream = this.#currentStream !== null && hasLasted(this.#currentStream);
    this.#noWalSinceMs = !isStandby || hasLastingStream ? null : (this.#noWalSinceMs ?? nowMs);
    if (this.#noWalSinceMs === null) this.#refusals = 0;
    if (!isReceivingWal || this.#refusals === 0) return postgres;
    return { ...postgres, walReceiver: { ...receiver, status: "starting" } satisfies WalReceiver };
  }

  /**
   * Checks whether the primary repeatedly accepts the standby's connection and then sends nothing. The
   * primary then reports WAL as missing that it should have. If several timelines started within one segment,
   * a server may lack the file of a timeline that it was never on.
   */
  isRefused(nowMs: number): boolean {
    return this.#refusals >= REFUSALS_MAX && this.isStarved(nowMs);
  }

  /**
   * Resets the count of refusals. They may have been caused by a slot that the standby has stopped using, and
   * must not lead to a clone.
   */
  forgetRefusals(): void {
    this.#refusals = 0;
  }

  /** Checks whether the standby has had no lasting stream for longer than any connection attempt takes. */
  isStarved(nowMs: number): boolean {
    return this.#noWalSinceMs !== null && nowMs - this.#noWalSinceMs >= NO_STREAM_MS_MAX;
  }

  /**
   * Checks whether the next observation must include the standby's local WAL. Returns true at most once a
   * second.
   */
  isWalCheckDue(nowMs: number): boolean {
    if (this.#noWalSinceMs === null) return false;
    if (nowMs - Math.max(this.#noWalSinceMs, this.#walCheckedAtMs) < WAL_CHECK_INTERVAL_MS) return false;
    this.#walCheckedAtMs = nowMs;
    return true;
  }
}
