/**
 * Delivers notifications to one receiver, one at a time and in order. Each is retried until the receiver
 * accepts it, or refuses it although it accepts a later one. No other work waits for this loop.
 */

import type { Notification } from "../../cluster/monitoring/notification.ts";
import type { ReceiverStatus } from "../../cluster/monitoring/receivers.ts";
import { decideOvertaking, type Refusal } from "../../decision/monitoring/decide-overtaking.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import type { EventQueue, PendingNotification } from "./event-queue.ts";
import type { MajorityWatch } from "./majority-watch.ts";
import type { DeliveryResult, Receiver } from "./receiver.ts";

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
  /** The notifications that the receiver has refused since it last accepted one, by their ids. */
  readonly #refusals = new Map<string, Refusal>();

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
    const { receiver, events, majority } = this.options;
    const first = this.#majorityNotifications()[0] ?? (await events.next());
    if (first === null || this.#stop.signal.aborted)
      return { until: () => majority.waitingFor(receiver.id).length > 0 || events.hasWork };
    const { isOk, detail } = await this.#send(first.notification);
    if (isOk) await first.recordSent();
    else if (!(await this.#overtake())) throw new Error(detail);
    return 0;
  }

  /**
   * Tries later notifications while the first one is refused.
   * @returns whether one was accepted, so that the queue has moved on.
   */
  async #overtake(): Promise<boolean> {
    const { events, clock } = this.options;
    const waiting = [...this.#majorityNotifications(), ...(await events.all())];
    const waitingIds = waiting.map(({ notification }) => notification.id);
    const ids = new Set(decideOvertaking(waitingIds, this.#refusals, clock.nowMs()).ids);
    for (const [index, later] of waiting.entries()) {
      if (!ids.has(later.notification.id) || !(await this.#send(later.notification)).isOk) continue;
      await this.#settle(waiting.slice(0, index), later);
      return true;
    }
    return false;
  }

  /**
   * Tries the overtaken notifications once more, and reports those that are refused again as lost. If one is
   * accepted, the receiver has only just recovered. The queue then continues from there and repeats `later`,
   * so that the receiver's last message is the newest.
   */
  async #settle(overtaken: readonly PendingNotification[], later: PendingNotification): Promise<void> {
    const { receiver, events, log } = this.options;
    const lost: PendingNotification[] = [];
    let accepted = later;
    for (const pending of overtaken) {
      if ((await this.#send(pending.notification)).isOk) {
        accepted = pending;
        break;
      }
      lost.push(pending);
    }
    const [first, ...others] = lost.map(({ notification }) => notification);
    // A receiver may refuse this report too. That must not hold up the queue, so the log has the loss as well.
    if (first !== undefined) await this.#send(events.refusalReport([first, ...others]));
    for (const { notification, recordSent } of lost) {
      log.warn("notify.lost", { receiver: receiver.kind, id: notification.id, name: notification.name });
      await recordSent();
    }
    await accepted.recordSent();
  }

  /**
   * Sends a notification, and returns whether the receiver accepted or refused it.
   * @throws {Error} if the receiver is unavailable, because that says nothing about the notification.
   */
  async #send(notification: Notification): Promise<DeliveryResult> {
    const { receiver, clock, log } = this.options;
    const { id, name } = notification;
    const result = await receiver.send(notification, this.#stop.signal);
    if (result.isOk) {
      this.#refusals.clear();
      log.info("notify.sent", { receiver: receiver.kind, id, name });
      return result;
    }
    if (result.isUnavailable === true || this.#stop.signal.aborted) throw new Error(result.detail);
    const lastAtMs = clock.nowMs();
    this.#refusals.set(id, { firstAtMs: this.#refusals.get(id)?.firstAtMs ?? lastAtMs, lastAtMs });
    return result;
  }

  /**
   * Returns the notifications about this member's loss of the Raft leader. These are sent before the
   * cluster's events.
   */
  #majorityNotifications(): readonly PendingNotification[] {
    const { receiver, majority } = this.options;
    return majority.waitingFor(receiver.id).map((notification) => ({
      notification,
      recordSent: () => majority.recordSent(receiver.id, notification),
    }));
  }
}
