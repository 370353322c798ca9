/**
 * Delivers notifications to one receiver, one at a time and in order. Each is retried until the receiver
 * accepts it. No other work waits for this loop.
 */

import type { ReceiverStatus } from "../../cluster/monitoring/receivers.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import type { EventQueue, PendingNotification } from "./event-queue.ts";
import type { MajorityWatch } from "./majority-watch.ts";
import type { Receiver } from "./receiver.ts";

export interface DeliveryLoopOptions extends ThisMember {
  readonly receiver: Receiver;
  readonly events: EventQueue;
  readonly majority: MajorityWatch;
}

/** Once deliveries have been failing for this long, `guacamole status` shows a warning. */
const WARN_AFTER_FAILING_MS = 60_000;

export class DeliveryLoop extends LoopBase<DeliveryLoopOptions> implements SideLoop {
  readonly name = `notify-${this.options.receiver.kind}`;
  readonly failureEvent = "notify.failed";
  readonly retryMs = [1_000, 30_000] as const;
  readonly iterationOnStop = "interrupt";
  readonly #stop = new AbortController();

  get status(): ReceiverStatus {
    const { id, kind } = this.options.receiver;
    const { failure } = this.driver;
    const isFailingLong =
      failure !== null && this.options.clock.nowMs() - failure.sinceMs >= WARN_AFTER_FAILING_MS;
    return { id, kind, problem: failure?.problem ?? null, isFailingLong };
  }

  close(): void {
    this.#stop.abort();
  }

  async iterate(): Promise<IterationPause> {
    const { receiver, events, majority, log } = this.options;
    const { id, kind } = receiver;
    const pending = this.#nextMajorityNotification() ?? (await events.next());
    if (pending === null || this.#stop.signal.aborted)
      return { until: () => majority.nextPendingFor(id) !== null || events.hasWork };
    const { notification } = pending;
    const { isOk, detail } = await receiver.send(notification, this.#stop.signal);
    if (!isOk) throw new Error(detail);
    log.info("notify.sent", { receiver: kind, id: notification.id, name: notification.name });
    await pending.recordSent();
    return 0;
  }

  /**
   * Returns the next notification about this member's loss of the Raft leader, or null. These are sent before
   * the cluster's events.
   */
  #nextMajorityNotification(): PendingNotification | null {
    const { receiver, majority } = this.options;
    const notification = majority.nextPendingFor(receiver.id);
    return notification === null
      ? null
      : { notification, recordSent: () => majority.recordSent(receiver.id, notification) };
  }
}
