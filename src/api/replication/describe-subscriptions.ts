/**
 * Warnings about subscriptions that make no progress, miss rows, or run code of table owners as the
 * superuser.
 */
import type { SubscriptionProblem } from "../../cluster/replication/subscriptions.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/** Returns the problems of subscriptions that the primary found at its last check. */
export function subscriptionProblems(snapshot: ClusterSnapshot): readonly SubscriptionProblem[] {
  const { reign } = snapshot.state;
  return (
    (reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.declared?.subscriptionTroubles) ?? []
  );
}

/** Returns a warning for each problem of a subscription. Leftover slots have separate warnings. */
export function describeSubscriptionProblems(snapshot: ClusterSnapshot): Warning[] {
  return subscriptionProblems(snapshot).flatMap(({ database, name, kind, detail }): Warning | [] => {
    const about = `${name} in ${database}`;
    if (kind === "unmet")
      return {
        code: "subscription-unmet" as const,
        about,
        text: `In ${database}: ${detail}`,
        hint: "'guacamole subscription list' shows its state.",
      };
    if (kind === "stalled")
      return {
        code: "subscription-stalled" as const,
        about,
        text: `The subscription ${name} in ${database} makes no progress: ${detail}.`,
        hint: "Its publisher retains WAL for it meanwhile. PostgreSQL's log on the primary has the details.",
      };
    if (kind === "exposed")
      return {
        code: "subscription-lends-superuser" as const,
        about,
        text: `The subscription ${name} in ${database} may run code attached to these tables, such as triggers or index expressions, as superuser: ${detail}.`,
        hint: "Remove that code, or review it and make a superuser the owner of the tables and their functions. From PostgreSQL 16 on, a managed subscription runs unprivileged if no privileged role owns any of its tables.",
      };
    if (kind === "exposed-source")
      return {
        code: "subscription-lends-superuser" as const,
        about: `the source of ${about}`,
        text: `The initial table sync of the subscription ${name} in ${database} may run code attached to these published tables as superuser: ${detail}.`,
        hint: "Remove that code, or review it and make a superuser the owner of the tables and their functions. Or subscribe as a non-superuser: give the members' addresses in --from, and the role in --user.",
      };
    return [];
  });
}
