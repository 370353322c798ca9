/** Wakes the worker when Raft's clock must advance, and measures the delay. */
import { EventLoopDelay } from "./status/event-loop-delay.ts";
import { type DueTicks, TickSchedule } from "./tick-schedule.ts";

export interface WakerPorts {
  nowMs(): number;
  /** As `TickSchedule.plan` takes them. */
  sleepTicks(): number | null;
  /** A leader that wakes later than this again and again is about to lose its followers. */
  lateLimitMs(): number;
  /** Time has passed. If this thread was late, waiting messages were read before. */
  onWake(due: DueTicks): void;
}

export class TickTimer {
  readonly lateness = new EventLoopDelay();
  readonly #ports: WakerPorts;
  readonly #schedule: TickSchedule;
  #timer: ReturnType<typeof setTimeout> | null = null;
  #isStopped = false;

  constructor(ports: WakerPorts) {
    this.#ports = ports;
    this.#schedule = new TickSchedule(ports.nowMs());
  }

  /** A leader was heard: earlier silence does not count. */
  leaderHeard(nowMs: number): void {
    this.#schedule.leaderHeard(nowMs);
  }

  /** The ticks of the present sleep so far. They belong before the event that interrupts it. */
  takePassed(): number {
    return this.#schedule.takePassed(this.#ports.nowMs());
  }

  /** Plans anew if something is due before the next wake-up. It is never put off, so that events cannot keep it from coming. */
  hurry(): void {
    if (this.#timer !== null && this.#schedule.sleepsBeyond(this.#ports.sleepTicks() ?? 0)) this.sleep();
  }

  /** Plans the next wake-up in place of the present one. */
  sleep(): void {
    if (this.#isStopped) return;
    if (this.#timer !== null) clearTimeout(this.#timer);
    const { nowMs, sleepTicks, lateLimitMs } = this.#ports;
    // A timer counts whole milliseconds, and one that is early would need another for the last tick.
    const sleepMs = Math.ceil(this.#schedule.plan(nowMs(), sleepTicks())) + 1;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      const wokenMs = nowMs();
      this.lateness.add(this.#schedule.lateMs(wokenMs), wokenMs, lateLimitMs());
      // After a pause the sockets may contain heartbeats. Two turns later they have been read.
      if (this.#schedule.isLate(wokenMs)) setImmediate(() => setImmediate(() => this.#wake()));
      else this.#wake();
    }, sleepMs);
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #wake(): void {
    if (!this.#isStopped) this.#ports.onWake(this.#schedule.takeDue(this.#ports.nowMs()));
  }
}
