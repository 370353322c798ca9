/** Brings notifications to one receiver: one at a time, in order, and each again until it is accepted. Nothing waits for it. */

import type { ReceiverStatus } from "../../cluster/monitoring/receivers.ts";
import { type SideLoop, UNDRIVEN } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import type { Due, EventQueue } from "./event-queue.ts";
import type { MajorityWatch } from "./majority-watch.ts";
import type { Receiver } from "./receiver.ts";
import type { Watcher } from "./watcher.ts";

/** From then on `status` has a warning. */
const FAILING_LONG_MS = 60_000;

export class DeliveryLoop implements SideLoop {
  readonly name: string;
  readonly failureEvent = "notify.failed";
  readonly retryMs = [1_000, 30_000] as const;
  readonly atStop = "interrupt";
  driver = UNDRIVEN;
  readonly #watcher: Watcher;
  readonly #receiver: Receiver;
  readonly #events: EventQueue;
  readonly #own: MajorityWatch;
  readonly #stop = new AbortController();

  constructor(watcher: Watcher, receiver: Receiver, events: EventQueue, own: MajorityWatch) {
    this.name = `notify-${receiver.kind}`;
    this.#watcher = watcher;
    this.#receiver = receiver;
    this.#events = events;
    this.#own = own;
  }

  get status(): ReceiverStatus {
    const { id, kind } = this.#receiver;
    const { failure } = this.driver;
    const isFailingLong =
      failure !== null && this.#watcher.clock.nowMs() - failure.sinceMs >= FAILING_LONG_MS;
    return { id, kind, problem: failure?.problem ?? null, isFailingLong };
  }

  close(): void {
    this.#stop.abort();
  }

  async turn(): Promise<Pause> {
    const { id, kind } = this.#receiver;
    const due = this.#ownDue() ?? (await this.#events.next());
    if (due === null || this.#stop.signal.aborted)
      return { until: () => this.#own.waitingFor(id) !== null || this.#events.hasWork };
    const { notification } = due;
    const { isOk, detail } = await this.#receiver.send(notification, this.#stop.signal);
    if (!isOk) throw new Error(detail);
    this.#watcher.log.info("notify.sent", { receiver: kind, id: notification.id, name: notification.name });
    await due.noteSent();
    return 0;
  }

  #ownDue(): Due | null {
    const { id } = this.#receiver;
    const notification = this.#own.waitingFor(id);
    return notification === null
      ? null
      : { notification, noteSent: () => this.#own.noteSent(id, notification) };
  }
}
