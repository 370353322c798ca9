import { meterReplay, type ReplayMeter, withPace } from "../../cluster/failover/replay-forecast.ts";
import type { PostgresStatus, WalReceiver } from "../../cluster/observation.ts";

/**
 * How long a stream must last to be trusted. A WAL receiver reports `streaming` until the primary's refusal
 * arrives, so a shorter stream may have delivered no WAL.
 */
const FED_MS = 300;
/**
 * The time without WAL after which a standby's local WAL is inspected, and the interval between inspections.
 */
const LOOK_EVERY_MS = 1_000;

/**
 * After this number of connections without any WAL, and `REFUSED_MS` without a lasting stream, further
 * waiting does not help.
 */
const REFUSALS = 5;
const REFUSED_MS = 15_000;

interface Stream {
  readonly sinceMs: number;
  readonly untilMs: number;
}

function hasLasted({ sinceMs, untilMs }: Stream): boolean {
  return untilMs - sinceMs >= FED_MS;
}

/**
 * Tracks since when a standby has received no WAL, when the extent of its local WAL is to be checked, and how
 * fast it replays.
 */
export class StreamingMonitor {
  #hungrySinceMs: number | null = null;
  /**
   * The times of the first and the latest observation of the current stream. Null if the standby is not
   * streaming.
   */
  #fed: Stream | null = null;
  #lookedAtMs = 0;
  #refusals = 0;
  #replay: ReplayMeter | null = null;

  /**
   * Records an observation.
   * @returns the status with the pace of replay. After a refusal, a stream is reported as `starting` until it
   * has lasted for `FED_MS`.
   */
  note<T extends PostgresStatus>(seen: T, nowMs: number): T {
    this.#replay = meterReplay(this.#replay, seen, nowMs);
    const postgres = withPace(seen, this.#replay);
    const isStandby = postgres.kind === "standby" || postgres.kind === "starting";
    const receiver = postgres.kind === "standby" ? postgres.walReceiver : null;
    const isReceivingWal = receiver?.status === "streaming";
    // The stream's duration ends at the last observation that saw it, because the current observation may
    // come much later.
    if (!isReceivingWal && this.#fed !== null && !hasLasted(this.#fed)) this.#refusals += 1;
    this.#fed = isReceivingWal ? { sinceMs: this.#fed?.sinceMs ?? nowMs, untilMs: nowMs } : null;
    const isOver = this.#fed !== null && hasLasted(this.#fed);
    this.#hungrySinceMs = !isStandby || isOver ? null : (this.#hungrySinceMs ?? nowMs);
    if (this.#hungrySinceMs === null) this.#refusals = 0;
    if (!isReceivingWal || this.#refusals === 0) return postgres;
    return { ...postgres, walReceiver: { ...receiver, status: "starting" } satisfies WalReceiver };
  }

  /**
   * Checks whether the primary repeatedly accepts the standby's connection and then sends nothing. The
   * primary then reports WAL as missing that it should have. If several timelines started within one segment,
   * a server may lack the file of a timeline that it was never on.
   */
  isRefused(nowMs: number): boolean {
    return this.#refusals >= REFUSALS && this.isStarved(nowMs);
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
    return this.#hungrySinceMs !== null && nowMs - this.#hungrySinceMs >= REFUSED_MS;
  }

  /**
   * Checks whether the next observation must include the standby's local WAL. Returns true at most once a
   * second.
   */
  isLookDue(nowMs: number): boolean {
    if (this.#hungrySinceMs === null) return false;
    if (nowMs - Math.max(this.#hungrySinceMs, this.#lookedAtMs) < LOOK_EVERY_MS) return false;
    this.#lookedAtMs = nowMs;
    return true;
  }
}
