import type { ClusterEvent } from "../command.ts";

/** An event as a receiver gets it. It has no `type` and no `fields`: chat services give those a meaning of their own. */
export interface Notification {
  /** The same in every attempt, from every host. */
  readonly id: string;
  readonly name: string;
  readonly at: string;
  readonly cluster: string;
  readonly severity: "critical" | "warning" | "info";
  readonly message: string;
  readonly hint: string | null;
  readonly link: string | null;
  readonly details: ClusterEvent["fields"];
  /** All of it for a person. */
  readonly text: string;
}
