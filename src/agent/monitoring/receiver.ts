import { createHash } from "node:crypto";
import type { ClusterEvent } from "../../cluster/command.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import type { ReceiverKind } from "../../cluster/monitoring/receivers.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { FoundWarning } from "../../decision/monitoring/watched-warnings.ts";

/** Which events this host's receivers get, and in which words. */
export interface Wording {
  isChosen(event: ClusterEvent): boolean;
  notificationOf(id: string, snapshot: ClusterSnapshot, event: ClusterEvent): Notification;
  describeLostMajority(snapshot: ClusterSnapshot): readonly FoundWarning[];
}

/** One attempt to deliver a notification. */
export interface Attempt {
  readonly isOk: boolean;
  /** For the log and for `status`. */
  readonly detail: string;
  /** What a web server wrote, only for the admin who tests it: it may quote the request. Absent: nothing. */
  readonly body?: string;
}

export interface Receiver {
  readonly id: string;
  readonly kind: ReceiverKind;
  /** Ends within its time limit, or when `stop` is aborted. Never rejects. */
  send(notification: Notification, stop: AbortSignal): Promise<Attempt>;
}

/** The same on all hosts that name this URL or program. */
export function receiverId(kind: ReceiverKind, place: string): string {
  return `${kind}-${createHash("sha256").update(place).digest("hex").slice(0, 12)}`;
}
