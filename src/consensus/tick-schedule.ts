/**
 * Decides when Raft's clock must advance, and by how many ticks. A sleeping member costs nothing, so it wakes as rarely as its role
 * allows. Time during which the process did not run does not count for the election timeout. Otherwise a paused follower could depose a
 * leader whose heartbeats wait in its sockets.
 */
import { beatSlackMsOf, quorumMsOf } from "../cluster/failover/patience.ts";
import type { Timing as SpecTiming } from "../cluster/spec/spec.ts";

/** Small enough for every heartbeat interval. Larger ticks would also make election timeouts equal. */
export const TICK_MS = 5;
/** How often a member wakes while it has no leader, or has not heard it for two heartbeats. */
const WATCHFUL_MS = 10;

/** How many heartbeats a follower sleeps after the slack: fewer than the five of the shortest election timeout, so it is never late. */
const FOLLOWER_SLEEP_HEARTBEATS = 4;

export interface TickTiming {
  readonly heartbeatTicks: number;
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  readonly quorumTicks: number;
  readonly slackTicks: number;
}

/** The cluster's timing in ticks. */
export function ticksOf(timing: SpecTiming): TickTiming {
  const { heartbeatMs, electionMsMin, electionMsMax } = timing;
  return {
    heartbeatTicks: Math.max(1, Math.round(heartbeatMs / TICK_MS)),
    electionTicksMin: Math.max(1, Math.round(electionMsMin / TICK_MS)),
    electionTicksMax: Math.max(1, Math.round(electionMsMax / TICK_MS)),
    quorumTicks: Math.max(1, Math.round(quorumMsOf(timing) / TICK_MS)),
    slackTicks: Math.floor(beatSlackMsOf(timing) / TICK_MS),
  };
}

/**
 * For how many ticks a follower sleeps after it has heard its leader.
 *
 * @param quietMs since then.
 * @returns null if two heartbeats are overdue.
 */
export function followerTicks({ heartbeatTicks, slackTicks }: TickTiming, quietMs: number): number | null {
  const isLed = quietMs < (slackTicks + 2 * heartbeatTicks) * TICK_MS;
  return isLed ? slackTicks + FOLLOWER_SLEEP_HEARTBEATS * heartbeatTicks : null;
}

export interface DueTicks {
  /** The time while the process was awake, plus at most one tick for a late wake-up. These count for the election timeout. */
  readonly ticks: number;
  /** The rest of the delay. It counts only for a leader's authority. */
  readonly lostTicks: number;
}

export class TickSchedule {
  /** All time before this moment was counted. */
  #countedToMs: number;
  #wakeAtMs: number;
  /** Delays of this thread that were not returned yet. */
  #lostMs = 0;

  constructor(nowMs: number) {
    this.#countedToMs = nowMs;
    this.#wakeAtMs = nowMs;
  }

  /** A leader was heard: earlier silence does not count, nor does a pause of this process, which may lead before it next wakes. */
  leaderHeard(nowMs: number): void {
    this.#loseLateness(nowMs);
    this.#lostMs = 0;
    this.#countedToMs = Math.max(this.#countedToMs, nowMs);
  }

  /** Whether the planned wake-up is later than so many ticks after those that were counted. */
  sleepsBeyond(ticks: number): boolean {
    return this.#wakeAtMs > this.#countedToMs + (ticks + 1) * TICK_MS;
  }

  /**
   * For how long to sleep now, in milliseconds.
   *
   * @param ticks from the last counted one until something is due. Null: an election may come at any time.
   */
  plan(nowMs: number, ticks: number | null): number {
    this.#loseLateness(nowMs);
    const wakeAtMs = ticks === null ? nowMs + WATCHFUL_MS : this.#countedToMs + ticks * TICK_MS;
    this.#wakeAtMs = Math.max(wakeAtMs, nowMs);
    return this.#wakeAtMs - nowMs;
  }

  /** The process did not run for a while: read the sockets before the next tick. */
  isLate(nowMs: number): boolean {
    return nowMs > this.#wakeAtMs + TICK_MS;
  }

  /** By how much a wake-up at `nowMs` is later than planned. */
  lateMs(nowMs: number): number {
    return Math.max(0, nowMs - this.#wakeAtMs);
  }

  /** The time that has passed during a sleep. A delay is left to the wake-up, which reads the sockets first. */
  takePassed(nowMs: number): number {
    const ticks = Math.max(0, Math.floor((Math.min(nowMs, this.#wakeAtMs) - this.#countedToMs) / TICK_MS));
    this.#countedToMs += ticks * TICK_MS;
    return ticks;
  }

  /** The time since the last call. */
  takeDue(nowMs: number): DueTicks {
    this.#loseLateness(nowMs);
    const ticks = Math.max(0, Math.floor((nowMs - this.#countedToMs) / TICK_MS));
    const lostTicks = Math.floor(this.#lostMs / TICK_MS);
    this.#countedToMs += ticks * TICK_MS;
    this.#lostMs = 0;
    return { ticks, lostTicks };
  }

  /** Each delay is counted once, whoever notices it first: a message may change the plan before the next tick. */
  #loseLateness(nowMs: number): void {
    if (!this.isLate(nowMs)) return;
    const lostMs = nowMs - (this.#wakeAtMs + TICK_MS);
    this.#lostMs += lostMs;
    this.#countedToMs = Math.min(this.#countedToMs + lostMs, nowMs);
    this.#wakeAtMs = nowMs;
  }
}
