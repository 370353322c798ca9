/** The interface of a receiver of notifications, which is a webhook or the `on-event` hook. */
import { createHash } from "node:crypto";
import type { ClusterEvent } from "../../cluster/command.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import type { ReceiverKind } from "../../cluster/monitoring/receivers.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { FoundWarning } from "../../decision/monitoring/watched-warnings.ts";

/** Selects the events that this host's receivers get, and turns them into notifications. */
export interface NotificationBuilder {
  isChosen(event: ClusterEvent): boolean;
  notificationOf(id: string, snapshot: ClusterSnapshot, event: ClusterEvent): Notification;
  describeLostMajority(snapshot: ClusterSnapshot): readonly FoundWarning[];
}

/** The result of one attempt to deliver a notification. */
export interface DeliveryResult {
  readonly isOk: boolean;
  /**
   * Set if the receiver gave no answer, or answered that it takes no requests now. Any other failure may be a
   * refusal of this one notification.
   */
  readonly isUnavailable?: true;
  /** A description of the result, for the log and for `guacamole status`. */
  readonly detail: string;
  /**
   * The body of the web server's response, if there is one. It may quote the request, so only the
   * administrator who tests the receiver sees it.
   */
  readonly body?: string;
}

export interface Receiver {
  readonly id: string;
  readonly kind: ReceiverKind;
  /**
   * Sends one notification. It returns within the receiver's time limit, or when `stop` is aborted, and never
   * rejects.
   */
  send(notification: Notification, stop: AbortSignal): Promise<DeliveryResult>;
}

/** Returns a receiver's id, which is the same on all hosts that configure the same URL or program. */
export function receiverId(kind: ReceiverKind, urlOrProgram: string): string {
  return `${kind}-${createHash("sha256").update(urlOrProgram).digest("hex").slice(0, 12)}`;
}
