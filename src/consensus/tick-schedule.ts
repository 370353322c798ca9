/**
 * Decides when Raft's clock must advance, and by how many ticks. A sleeping member costs nothing, so it wakes as rarely as its role
 * allows. Time during which the process did not run does not count for the election timeout. Otherwise a paused follower could depose a
 * leader whose heartbeats wait in its sockets.
 */
import { quorumMsOf } from "../cluster/failover/patience.ts";
import type { Timing as SpecTiming } from "../cluster/spec/spec.ts";

/** Small enough for every heartbeat interval. Larger ticks would also make election timeouts equal. */
export const TICK_MS = 5;
/** How often a member wakes while it has no leader, or has not heard it for two heartbeats. */
const WATCHFUL_MS = 10;

/** How many heartbeats a follower sleeps: fewer than the five of the shortest election timeout, so it is never late. */
const FOLLOWER_SLEEP_HEARTBEATS = 4;

/** What a member waits for: to send heartbeats, to receive them, or an election. */
export type TickMode = "leading" | "following" | "watchful";

export interface TickTiming {
  readonly heartbeatTicks: number;
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  readonly quorumTicks: number;
}

/** The cluster's timing in ticks. */
export function ticksOf(timing: SpecTiming): TickTiming {
  const { heartbeatMs, electionMsMin, electionMsMax } = timing;
  return {
    heartbeatTicks: Math.max(1, Math.round(heartbeatMs / TICK_MS)),
    electionTicksMin: Math.max(1, Math.round(electionMsMin / TICK_MS)),
    electionTicksMax: Math.max(1, Math.round(electionMsMax / TICK_MS)),
    quorumTicks: Math.max(1, Math.round(quorumMsOf(timing) / TICK_MS)),
  };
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

  /** A leader was heard: earlier silence does not count. */
  leaderHeard(nowMs: number): void {
    this.#countedToMs = Math.max(this.#countedToMs, nowMs);
  }

  /** For how long to sleep now, in milliseconds. */
  plan(nowMs: number, mode: TickMode, heartbeatTicks: number): number {
    this.#loseLateness(nowMs);
    const heartbeatMs = heartbeatTicks * TICK_MS;
    const wakeAtMs = {
      leading: this.#countedToMs + heartbeatMs,
      following: this.#countedToMs + FOLLOWER_SLEEP_HEARTBEATS * heartbeatMs,
      watchful: nowMs + WATCHFUL_MS,
    }[mode];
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
