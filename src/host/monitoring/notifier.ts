/**
 * Assembles the side loops that a host runs if it has receivers of notifications
 * (`roadmap/0021-notifications.md`).
 */

import { join } from "node:path";
import { DeliveryLoop } from "../../agent/monitoring/delivery-loop.ts";
import { EventQueue } from "../../agent/monitoring/event-queue.ts";
import { MajorityWatch } from "../../agent/monitoring/majority-watch.ts";
import type { Receiver } from "../../agent/monitoring/receiver.ts";
import type { SideLoop } from "../../agent/side-loops.ts";
import { snapshotOf, type ThisMember } from "../../agent/this-member.ts";
import { isChosen, notificationOf } from "../../api/monitoring/notification.ts";
import { describeLostMajority } from "../../api/status/warnings.ts";
import type { ClusterEvent } from "../../cluster/command.ts";
import type { ReceiverTestResult } from "../../cluster/monitoring/receivers.ts";
import type { MemberConfig } from "../../config/config.ts";
import type { NotifyConfig } from "../../config/notify-config.ts";
import { newId } from "../../system/system-random.ts";
import { eventHook, hookUserOf } from "./event-hook.ts";
import { webhook } from "./webhook.ts";

export class Notifier {
  readonly loops: readonly SideLoop[];
  readonly #self: ThisMember;
  readonly #memberName: string;
  readonly #receivers: readonly Receiver[];
  readonly #stop = new AbortController();

  constructor(
    self: ThisMember,
    config: NotifyConfig,
    host: Pick<MemberConfig, "name" | "dataDir" | "postgres">,
  ) {
    this.#self = self;
    this.#memberName = host.name;
    this.#receivers = [
      ...(config.webhook === null ? [] : [webhook(config.webhook, self.clock)]),
      ...(config.hook === null ? [] : [eventHook(config.hook, hookUserOf(host.postgres), host.name)]),
    ];
    const wording = {
      isChosen: (event: ClusterEvent) => isChosen(config, event),
      notificationOf,
      describeLostMajority,
    };
    const majorityWatch = new MajorityWatch({
      ...self,
      file: join(host.dataDir, "notifications.json"),
      receiverIds: this.#receivers.map(({ id }) => id),
      notificationBuilder: wording,
    });
    const deliveryLoops = this.#receivers.map(
      (receiver) =>
        new DeliveryLoop({
          ...self,
          receiver,
          events: new EventQueue(self, receiver.id, wording),
          majority: majorityWatch,
        }),
    );
    const reports = () => ({ receivers: deliveryLoops.map(({ status }) => status) });
    this.loops = [
      majorityWatch,
      ...deliveryLoops,
      { name: "receivers", reports, close: () => this.#stop.abort() },
    ];
  }

  /** Sends a test notification to each receiver, once, ahead of any queued notifications. */
  test(): Promise<readonly ReceiverTestResult[]> {
    const { clock } = this.#self;
    const member = this.#memberName;
    const event = {
      name: "notifications.test",
      atMs: clock.wallMs(),
      message: `a test from ${member}`,
      fields: {
        member,
        hint: "Nothing is wrong: 'guacamole notify test' sent this, with a hint and a link as in a warning.",
      },
    };
    const notification = notificationOf(newId(), snapshotOf(this.#self), event);
    return Promise.all(
      this.#receivers.map(async ({ kind, send }) => {
        const { isOk, detail, body } = await send(notification, this.#stop.signal);
        return { receiver: kind, isOk, detail: body === undefined ? detail : `${detail}: ${body}` };
      }),
    );
  }
}
