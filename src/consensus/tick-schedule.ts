/**
 * Decides when Raft's logical clock must advance, and by how many ticks. A sleeping thread costs no CPU, so a
 * member wakes as rarely as its role allows.
 *
 * Time during which the process did not run is not charged to the election timeout. Otherwise a follower that
 * was paused could depose a leader whose heartbeats are waiting in the follower's sockets.
 */
import { idleHeartbeatExtraMsOf, quorumTimeoutMsOf } from "../cluster/failover/timeouts.ts";
import type { Timing as SpecTiming } from "../cluster/spec/spec.ts";
import type { Timing } from "../raft/engine/state.ts";

/**
 * The length of a tick. It is short enough for every heartbeat interval. Longer ticks would also make the
 * members' random election timeouts coincide more often.
 */
export const TICK_MS = 5;
/**
 * The interval at which a member wakes while it has no leader, or two of the leader's heartbeats are overdue.
 */
const LEADERLESS_WAKE_INTERVAL_MS = 10;

/**
 * The number of heartbeat intervals that a follower sleeps in addition to `slackTicks`. The shortest election
 * timeout is five intervals, so the follower never wakes too late for it.
 */
const FOLLOWER_SLEEP_HEARTBEATS = 4;

export type TickTiming = Required<Timing>;

/** Converts the cluster's timing settings to ticks. */
export function ticksOf(timing: SpecTiming): TickTiming {
  const { heartbeatMs, electionMsMin, electionMsMax } = timing;
  return {
    heartbeatTicks: Math.max(1, Math.round(heartbeatMs / TICK_MS)),
    electionTicksMin: Math.max(1, Math.round(electionMsMin / TICK_MS)),
    electionTicksMax: Math.max(1, Math.round(electionMsMax / TICK_MS)),
    quorumTicks: Math.max(1, Math.round(quorumTimeoutMsOf(timing) / TICK_MS)),
    slackTicks: Math.floor(idleHeartbeatExtraMsOf(timing) / TICK_MS),
  };
}

/**
 * Returns the number of ticks for which a follower sleeps after a message from its leader.
 *
 * @param silenceMs the time since that message.
 * @returns null if two heartbeats are overdue.
 */
export function followerSleepTicks(
  { heartbeatTicks, slackTicks }: TickTiming,
  silenceMs: number,
): number | null {
  const hasRecentHeartbeat = silenceMs < (slackTicks + 2 * heartbeatTicks) * TICK_MS;
  return hasRecentHeartbeat ? slackTicks + FOLLOWER_SLEEP_HEARTBEATS * heartbeatTicks : null;
}

export interface DueTicks {
  /**
   * The ticks up to the planned wake-up, plus at most one tick if the wake-up was late. Only these ticks are
   * charged to the election timeout.
   */
  readonly ticks: number;
  /**
   * The rest of a late wake-up's delay, in ticks. It is charged only to the time for which a leader may lead
   * without contact to a quorum.
   */
  readonly overdueTicks: number;
}

export class TickSchedule {
  /** All time before this moment has been converted to ticks, or discarded. */
  #countedToMs: number;
  #wakeAtMs: number;
  /** The delay of late wake-ups that `takeDueTicks` has not returned yet. */
  #overdueMs = 0;

  constructor(nowMs: number) {
    this.#countedToMs = nowMs;
    this.#wakeAtMs = nowMs;
  }

  /**
   * Discards the time before a message from the leader, including any pause of this process. This member may
   * become the leader before it next wakes, and the pause must not be charged to its leadership.
   */
  onLeaderContact(nowMs: number): void {
    this.#accountForDelay(nowMs);
    this.#overdueMs = 0;
    this.#countedToMs = Math.max(this.#countedToMs, nowMs);
  }

  /** Checks whether the planned wake-up is more than `ticks` ticks after the last counted tick. */
  sleepsBeyond(ticks: number): boolean {
    return this.#wakeAtMs > this.#countedToMs + (ticks + 1) * TICK_MS;
  }

  /**
   * Plans the next wake-up, and returns the time until then in milliseconds.
   *
   * @param ticks the number of ticks from the last counted tick until Raft has work, or null if an election
   * may start at any time.
   */
  plan(nowMs: number, ticks: number | null): number {
    this.#accountForDelay(nowMs);
    const wakeAtMs =
      ticks === null ? nowMs + LEADERLESS_WAKE_INTERVAL_MS : this.#countedToMs + ticks * TICK_MS;
    this.#wakeAtMs = Math.max(wakeAtMs, nowMs);
    return this.#wakeAtMs - nowMs;
  }

  /**
   * Checks whether the wake-up is more than a tick late. The process then did not run for a while, and must
   * read its sockets before the next tick.
   */
  isLate(nowMs: number): boolean {
    return nowMs > this.#wakeAtMs + TICK_MS;
  }

  /** Returns how much later than planned a wake-up at `nowMs` is. */
  lateMs(nowMs: number): number {
    return Math.max(0, nowMs - this.#wakeAtMs);
  }

  /**
   * Counts and returns the ticks that have elapsed in the current sleep. Time beyond the planned wake-up is
   * not included, because the wake-up must read the sockets first.
   */
  takeElapsedTicks(nowMs: number): number {
    const ticks = Math.max(0, Math.floor((Math.min(nowMs, this.#wakeAtMs) - this.#countedToMs) / TICK_MS));
    this.#countedToMs += ticks * TICK_MS;
    return ticks;
  }

  /** Counts and returns the ticks that have elapsed since the last counted tick. */
  takeDueTicks(nowMs: number): DueTicks {
    this.#accountForDelay(nowMs);
    const ticks = Math.max(0, Math.floor((nowMs - this.#countedToMs) / TICK_MS));
    const lostTicks = Math.floor(this.#overdueMs / TICK_MS);
    this.#countedToMs += ticks * TICK_MS;
    this.#overdueMs = 0;
    return { ticks, overdueTicks: lostTicks };
  }

  /**
   * Moves the delay of an overdue wake-up to `#overdueMs`, exactly once. Every method that changes the
   * planned wake-up calls this first, because a message may change the planned wake-up before the next tick.
   */
  #accountForDelay(nowMs: number): void {
    if (!this.isLate(nowMs)) return;
    const lostMs = nowMs - (this.#wakeAtMs + TICK_MS);
    this.#overdueMs += lostMs;
    this.#countedToMs = Math.min(this.#countedToMs + lostMs, nowMs);
    this.#wakeAtMs = nowMs;
  }
}
