/** Brings notifications to one receiver: one at a time, in order, and each again until it is accepted. Nothing waits for it. */
import { type Pause, WakeableLoop } from "../../agent/wakeable-loop.ts";
import type { ReceiverStatus } from "../../cluster/monitoring/receivers.ts";
import type { Due, EventQueue } from "./event-queue.ts";
import type { MajorityWatch } from "./majority-watch.ts";
import type { Receiver } from "./receiver.ts";
import type { Watcher } from "./watcher.ts";

const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;
/** From then on `status` has a warning. */
const FAILING_LONG_MS = 60_000;

export class DeliveryLoop {
  readonly #watcher: Watcher;
  readonly #receiver: Receiver;
  readonly #events: EventQueue;
  readonly #own: MajorityWatch;
  readonly #loop: WakeableLoop;
  readonly #stop = new AbortController();
  #failure: { readonly problem: string; readonly sinceMs: number; readonly retryMs: number } | null = null;

  constructor(watcher: Watcher, receiver: Receiver, events: EventQueue, own: MajorityWatch) {
    this.#watcher = watcher;
    this.#receiver = receiver;
    this.#events = events;
    this.#own = own;
    this.#loop = new WakeableLoop(watcher.clock, () => this.#turn());
  }

  get status(): ReceiverStatus {
    const { id, kind } = this.#receiver;
    const failure = this.#failure;
    const isFailingLong =
      failure !== null && this.#watcher.clock.nowMs() - failure.sinceMs >= FAILING_LONG_MS;
    return { id, kind, problem: failure?.problem ?? null, isFailingLong };
  }

  start(): void {
    this.#loop.startWith(this.#watcher.consensus);
  }

  stop(): Promise<void> {
    this.#stop.abort();
    return this.#loop.stop();
  }

  async #turn(): Promise<Pause> {
    const { id, kind } = this.#receiver;
    try {
      const due = this.#ownDue() ?? (await this.#events.next());
      if (due === null || this.#stop.signal.aborted) {
        this.#failure = null;
        return { until: () => this.#own.waitingFor(id) !== null || this.#events.hasWork };
      }
      const { notification } = due;
      const { isOk, detail } = await this.#receiver.send(notification, this.#stop.signal);
      if (!isOk) return this.#noteFailure(detail);
      this.#failure = null;
      this.#watcher.log.info("notify.sent", { receiver: kind, id: notification.id, name: notification.name });
      await due.noteSent();
      return 0;
    } catch (error) {
      return this.#noteFailure(String(error));
    }
  }

  #ownDue(): Due | null {
    const { id } = this.#receiver;
    const notification = this.#own.waitingFor(id);
    return notification === null
      ? null
      : { notification, noteSent: () => this.#own.noteSent(id, notification) };
  }

  /** @returns when to try again. */
  #noteFailure(problem: string): number {
    if (this.#stop.signal.aborted) return 0;
    const { clock, log } = this.#watcher;
    const before = this.#failure;
    if (problem !== before?.problem) log.warn("notify.failed", { receiver: this.#receiver.kind, problem });
    const retryMs = before === null ? RETRY_MS_MIN : Math.min(2 * before.retryMs, RETRY_MS_MAX);
    this.#failure = { problem, sinceMs: before?.sinceMs ?? clock.nowMs(), retryMs };
    return retryMs;
  }
}
