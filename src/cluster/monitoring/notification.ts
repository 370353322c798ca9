import type { ClusterEvent } from "../command.ts";

/**
 * An event in the form in which a receiver gets it. No field is named `type` or `fields`, because chat
 * services give these names their own meaning.
 */
export interface Notification {
  /** Identifies the notification. It is the same in every attempt and from every host. */
  readonly id: string;
  readonly name: string;
  readonly at: string;
  readonly cluster: string;
  readonly severity: "critical" | "warning" | "info";
  readonly message: string;
  readonly hint: string | null;
  readonly link: string | null;
  readonly details: ClusterEvent["fields"];
  /** The whole notification as text for a person. */
  readonly text: string;
}
