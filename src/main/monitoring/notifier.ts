/** All that a host with receivers of notifications runs (`roadmap/0021-notifications.md`). */
import { join } from "node:path";
import { isChosen, notificationOf } from "../../api/monitoring/notification.ts";
import type { ClusterEvent } from "../../cluster/command.ts";
import type { ReceiverStatus, ReceiverTrial } from "../../cluster/monitoring/receivers.ts";
import type { MemberConfig } from "../config/config.ts";
import { newId } from "../process/system-random.ts";
import { DeliveryLoop } from "./delivery-loop.ts";
import { eventHook, hookUserOf } from "./event-hook.ts";
import { EventQueue } from "./event-queue.ts";
import { MajorityWatch } from "./majority-watch.ts";
import type { NotifyConfig } from "./notify-config.ts";
import type { Receiver } from "./receiver.ts";
import { snapshotOf, type Watcher } from "./watcher.ts";
import { webhook } from "./webhook.ts";

export class Notifier {
  readonly #watcher: Watcher;
  readonly #member: string;
  readonly #receivers: readonly Receiver[];
  readonly #majority: MajorityWatch;
  readonly #deliveries: readonly DeliveryLoop[];
  readonly #stop = new AbortController();

  constructor(
    watcher: Watcher,
    config: NotifyConfig,
    host: Pick<MemberConfig, "name" | "dataDir" | "postgres">,
  ) {
    this.#watcher = watcher;
    this.#member = host.name;
    this.#receivers = [
      ...(config.webhook === null ? [] : [webhook(config.webhook, watcher.clock)]),
      ...(config.hook === null ? [] : [eventHook(config.hook, hookUserOf(host.postgres), host.name)]),
    ];
    const chooses = (event: ClusterEvent) => isChosen(config, event);
    this.#majority = new MajorityWatch(watcher, {
      file: join(host.dataDir, "notifications.json"),
      receiverIds: this.#receivers.map(({ id }) => id),
      isChosen: chooses,
    });
    this.#deliveries = this.#receivers.map(
      (receiver) =>
        new DeliveryLoop(watcher, receiver, new EventQueue(watcher, receiver.id, chooses), this.#majority),
    );
  }

  get status(): readonly ReceiverStatus[] {
    return this.#deliveries.map(({ status }) => status);
  }

  start(): void {
    for (const loop of [this.#majority, ...this.#deliveries]) loop.start();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all([this.#majority, ...this.#deliveries].map((loop) => loop.stop()));
  }

  /** One attempt for each receiver, past whatever waits. */
  test(): Promise<readonly ReceiverTrial[]> {
    const { clock } = this.#watcher;
    const member = this.#member;
    const event = {
      name: "notifications.test",
      atMs: clock.wallMs(),
      message: `a test from ${member}`,
      fields: { member },
    };
    const notification = notificationOf(newId(), snapshotOf(this.#watcher), event);
    return Promise.all(
      this.#receivers.map(async ({ kind, send }) => {
        const { isOk, detail, body } = await send(notification, this.#stop.signal);
        return { receiver: kind, isOk, detail: body === undefined ? detail : `${detail}: ${body}` };
      }),
    );
  }
}
