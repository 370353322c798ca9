/** Wakes the Raft worker when Raft's logical clock must advance, and measures how late the wake-ups are. */
import { EventLoopDelay } from "./status/event-loop-delay.ts";
import { type DueTicks, TickSchedule } from "./tick-schedule.ts";

export interface TickTimerPorts {
  nowMs(): number;
  /** Returns the number of ticks until Raft has work, or null if an election may start at any time. */
  sleepTicks(): number | null;
  /**
   * Returns the delay above which a wake-up is considered late. A leader that is late repeatedly is about to
   * lose its followers.
   */
  lateLimitMs(): number;
  /**
   * Called with the ticks that have elapsed. If the thread woke late, it has read the waiting messages before
   * this call.
   */
  onWake(due: DueTicks): void;
}

export class TickTimer {
  readonly lateness = new EventLoopDelay();
  readonly #ports: TickTimerPorts;
  readonly #schedule: TickSchedule;
  #timer: ReturnType<typeof setTimeout> | null = null;
  #isStopped = false;

  constructor(ports: TickTimerPorts) {
    this.#ports = ports;
    this.#schedule = new TickSchedule(ports.nowMs());
  }

  /**
   * Discards the time before a message from the leader, so that it is not charged to the election timeout.
   */
  onLeaderContact(nowMs: number): void {
    this.#schedule.onLeaderContact(nowMs);
  }

  /**
   * Returns the ticks that have elapsed in the current sleep. Raft must get them before the event that
   * interrupts the sleep.
   */
  takeElapsedTicks(): number {
    return this.#schedule.takeElapsedTicks(this.#ports.nowMs());
  }

  /**
   * Moves the next wake-up forward if Raft has work before it. The wake-up is never postponed, so that a
   * stream of events cannot prevent it.
   */
  wakeEarlierIfNeeded(): void {
    if (this.#timer !== null && this.#schedule.sleepsBeyond(this.#ports.sleepTicks() ?? 0)) this.sleep();
  }

  /** Schedules the next wake-up, replacing the one that is scheduled. */
  sleep(): void {
    if (this.#isStopped) return;
    if (this.#timer !== null) clearTimeout(this.#timer);
    const { nowMs, sleepTicks, lateLimitMs } = this.#ports;
    // The delay is rounded up, because a timer counts whole milliseconds, and a timer that fired early would
    // need a second wake-up for the last tick.
    const sleepMs = Math.ceil(this.#schedule.plan(nowMs(), sleepTicks())) + 1;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      const wokenAtMs = nowMs();
      this.lateness.add(this.#schedule.lateMs(wokenAtMs), wokenAtMs, lateLimitMs());
      // After a pause of the process, heartbeats may be waiting in the sockets. Two iterations of the event
      // loop later they have been read.
      if (this.#schedule.isLate(wokenAtMs)) setImmediate(() => setImmediate(() => this.#wake()));
      else this.#wake();
    }, sleepMs);
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #wake(): void {
    if (!this.#isStopped) this.#ports.onWake(this.#schedule.takeDueTicks(this.#ports.nowMs()));
  }
}
