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
 * After this number of connections without any WAL, and `NO_STREAM_MS_MAX` since the first refusal, further
 * waiting does not help. A check sees only few of these connections, so the count can take minutes. It is for
 * servers whose log does not show the refusals.
 */
const REFUSALS_MAX = 5;
const NO_STREAM_MS_MAX = 15_000;

/** What is known about a standby's upstream, besides the state of the WAL receiver. */
export interface UpstreamFacts {
  /** Changes whenever the standby gets another upstream. */
  readonly key: string;
  /** Whether the upstream is making a WAL file, which may be the one that it has refused. */
  readonly isCopyingWal: boolean;
  /** Whether PostgreSQL's log has just shown that the upstream lacks a WAL file. */
  readonly isRefusalLogged: boolean;
}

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
  /** The time of the present upstream's first refusal. Null if it has not refused, or may cease to. */
  #refusedSinceMs: number | null = null;
  #upstreamKey: string | null = null;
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
    if (!isReceivingWal && this.#currentStream !== null && !hasLasted(this.#currentStream)) {
      this.#refusals += 1;
      this.#refusedSinceMs ??= nowMs;
    }
    this.#currentStream = isReceivingWal
      ? { sinceMs: this.#currentStream?.sinceMs ?? nowMs, untilMs: nowMs }
      : null;
    const hasLastingStream = this.#currentStream !== null && hasLasted(this.#currentStream);
    this.#noWalSinceMs = !isStandby || hasLastingStream ? null : (this.#noWalSinceMs ?? nowMs);
    if (this.#noWalSinceMs === null) this.forgetRefusals();
    if (!isReceivingWal || this.#refusals === 0) return postgres;
    return { ...postgres, walReceiver: { ...receiver, status: "starting" } satisfies WalReceiver };
  }

  /**
   * Records what is known about the upstream. Call it after `observe`. The time of refusals starts anew with
   * another upstream, and after the upstream has made a WAL file, because neither has had its chance yet.
   */
  observeUpstream({ key, isCopyingWal, isRefusalLogged }: UpstreamFacts, nowMs: number): void {
    const startsAnew = isCopyingWal || key !== this.#upstreamKey;
    this.#upstreamKey = key;
    if (startsAnew) this.#refusedSinceMs = null;
    if (startsAnew || !isRefusalLogged || this.#noWalSinceMs === null) return;
    this.#refusedSinceMs ??= nowMs;
    // The proof is kept, because the log is no longer read once the member waits for its clone.
    if (this.#hasRefusalLasted(nowMs)) this.#refusals = REFUSALS_MAX;
  }

  /**
   * Checks whether the primary repeatedly accepts the standby's connection and then sends nothing. The
   * primary then reports WAL as missing that it should have, as one does that cannot supply the file of a
   * brief timeline (`postgres/wal/brief-timelines.ts`).
   */
  isRefused(nowMs: number): boolean {
    return this.#refusals >= REFUSALS_MAX && this.#hasRefusalLasted(nowMs);
  }

  #hasRefusalLasted(nowMs: number): boolean {
    return this.#refusedSinceMs !== null && nowMs - this.#refusedSinceMs >= NO_STREAM_MS_MAX;
  }

  /**
   * Resets the count of refusals. They may have been caused by a slot that the standby has stopped using, and
   * must not lead to a clone.
   */
  forgetRefusals(): void {
    this.#refusals = 0;
    this.#refusedSinceMs = null;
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
