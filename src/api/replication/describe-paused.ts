/**
 * Describes the subscriptions that were paused by a restore, a failover with data loss, or a change of the
 * major version, with the reason and the remedies.
 */
import { sqlName } from "../../base/sql-name.ts";
import { isAmong, type SubscriptionPlace } from "../../cluster/replication/paused-subscriptions.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const NAMED_MAX = 10;
const CAUSES = {
  restore: {
    what: "restore or a promotion with data loss",
    why: "the publisher does not resend the changes that were in the discarded commits",
  },
  "accepted-loss": {
    what: "failover with data loss",
    why: "the publisher does not resend the changes that were in the lost commits",
  },
  "major-rollback": {
    what: "rollback",
    why: "the publisher does not resend the changes that it sent after the major upgrade",
  },
  "major-upgrade": {
    what: "major upgrade",
    why: "pg_upgrade preserved neither their replication positions nor their table lists",
  },
} as const;

const causeOf = ({ state }: ClusterSnapshot) => CAUSES[state.restorePause?.reason ?? "restore"];

/**
 * Returns all paused subscriptions: the declared ones from the cluster state, and any others that the primary
 * reports.
 */
export function pausedSubscriptions(snapshot: ClusterSnapshot): readonly SubscriptionPlace[] {
  const { reign, restorePause } = snapshot.state;
  const declared = restorePause?.declared ?? [];
  const marked = reign === null ? [] : statusOf(snapshot, reign.primaryId)?.declared?.pausedSubscriptions;
  return [...declared, ...(marked ?? []).filter((place) => !isAmong(declared, place))];
}

/** Returns the `reason` that the API shows for a paused subscription. */
export function whyPaused(snapshot: ClusterSnapshot, place: SubscriptionPlace): string {
  const { what, why } = causeOf(snapshot);
  return `Paused by a ${what}: ${why}. ${waysOut(snapshot, place)}`;
}

/**
 * Returns one warning for the paused subscriptions that a guacamole command resumes, and one for those that
 * must be resumed with SQL.
 */
export function describePausedSubscriptions(snapshot: ClusterSnapshot): Warning[] {
  // A disaster recovery drill gets no warning, because each remedy would act on the slot of the real
  // subscriber, which is still running.
  if (snapshot.state.isDrill === true) return [];
  const { what, why } = causeOf(snapshot);
  const groups = Map.groupBy(pausedSubscriptions(snapshot), (place) => isInState(snapshot, place));
  return [...groups.values()].flatMap((places) => {
    const [first] = places;
    if (first === undefined) return [];
    const names = places.slice(0, NAMED_MAX).map(({ database, name }) => `${name} in ${database}`);
    const more = places.length > NAMED_MAX ? ` and ${places.length - NAMED_MAX} more` : "";
    return {
      code: "subscriptions-paused" as const,
      about: isInState(snapshot, first) ? "declared" : "undeclared",
      text: `A ${what} has paused these subscriptions: ${names.join(", ")}${more}. The reason: ${why}. Their publishers retain WAL for them meanwhile.`,
      hint: waysOut(snapshot, first),
    };
  });
}

function isInState({ state }: ClusterSnapshot, place: SubscriptionPlace): boolean {
  return isAmong(state.restorePause?.declared ?? [], place);
}

function waysOut(snapshot: ClusterSnapshot, place: SubscriptionPlace): string {
  const { database, name } = place;
  const [anew, goOn] = isInState(snapshot, place)
    ? [
        `To resynchronize: 'guacamole subscription drop ${database} ${name}', wait until it is gone, truncate its tables, and create it again with 'guacamole subscription set'.`,
        `To resume without the missing changes: 'guacamole subscription resume ${database} ${name}'.`,
      ]
    : [
        "To resynchronize: drop the subscription, truncate its tables, and create it again.",
        `To resume without the missing changes, in ${database}: ALTER SUBSCRIPTION ${sqlName(name)} ENABLE.`,
      ];
  // After a major upgrade, resuming is not offered. The subscription has lost its list of tables, and would
  // discard every change that it receives.
  return snapshot.state.restorePause?.reason === "major-upgrade" ? anew : `${anew} ${goOn}`;
}
