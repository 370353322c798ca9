/**
 * Describes the subscriptions that were paused by a restore, a failover with data loss, or a change of the
 * major version, with the reason and the remedies.
 */

import { formatFirstNames } from "../../base/first-names.ts";
import { sqlName } from "../../base/sql-name.ts";
import {
  includesSubscription,
  type SubscriptionRef,
} from "../../cluster/replication/paused-subscriptions.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const NAMES_LISTED_MAX = 10;
const PAUSE_CAUSES = {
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

const pauseCauseOf = ({ state }: ClusterSnapshot) => PAUSE_CAUSES[state.restorePause?.reason ?? "restore"];

/**
 * Returns all paused subscriptions: the declared ones from the cluster state, and any others that the primary
 * reports.
 */
export function pausedSubscriptions(snapshot: ClusterSnapshot): readonly SubscriptionRef[] {
  const { reign, restorePause } = snapshot.state;
  const declared = restorePause?.declared ?? [];
  const reportedByPrimary =
    reign === null ? [] : statusOf(snapshot, reign.primaryId)?.declared?.pausedSubscriptions;
  return [
    ...declared,
    ...(reportedByPrimary ?? []).filter((subscription) => !includesSubscription(declared, subscription)),
  ];
}

/** Returns the `reason` that the API shows for a paused subscription. */
export function whyPaused(snapshot: ClusterSnapshot, subscription: SubscriptionRef): string {
  const { what, why } = pauseCauseOf(snapshot);
  return `Paused by a ${what}: ${why}. ${describeRemedies(snapshot, subscription)}`;
}

/**
 * Returns one warning for the paused subscriptions that a guacamole command resumes, and one for those that
 * must be resumed with SQL.
 */
export function describePausedSubscriptions(snapshot: ClusterSnapshot): Warning[] {
  // A disaster recovery drill gets no warning, because each remedy would act on the slot of the real
  // subscriber, which is still running.
  if (snapshot.state.isDrill === true) return [];
  const { what, why } = pauseCauseOf(snapshot);
  const groups = Map.groupBy(pausedSubscriptions(snapshot), (subscription) =>
    isListedInClusterState(snapshot, subscription),
  );
  return [...groups.values()].flatMap((subscriptions) => {
    const [first] = subscriptions;
    if (first === undefined) return [];
    const names = subscriptions.map(({ database, name }) => `${name} in ${database}`);
    return {
      code: "subscriptions-paused" as const,
      about: isListedInClusterState(snapshot, first) ? "declared" : "undeclared",
      text: `A ${what} has paused these subscriptions: ${formatFirstNames(names, NAMES_LISTED_MAX)}. The reason: ${why}. Their publishers retain WAL for them meanwhile.`,
      hint: describeRemedies(snapshot, first),
    };
  });
}

function isListedInClusterState({ state }: ClusterSnapshot, subscription: SubscriptionRef): boolean {
  return includesSubscription(state.restorePause?.declared ?? [], subscription);
}

function describeRemedies(snapshot: ClusterSnapshot, subscription: SubscriptionRef): string {
  const { database, name } = subscription;
  const [howToResynchronize, howToResume] = isListedInClusterState(snapshot, subscription)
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
  return snapshot.state.restorePause?.reason === "major-upgrade"
    ? howToResynchronize
    : `${howToResynchronize} ${howToResume}`;
}
