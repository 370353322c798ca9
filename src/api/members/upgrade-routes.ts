import { type Static, t } from "elysia";
import type { PendingUpgrade } from "../../cluster/members/upgrade.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { command, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { conflict } from "../http/problem.ts";
import { finishableUpgradeOf, statusIfReachable } from "./describe-releases.ts";

const UpgradeSchema = t.Object(
  {
    members: t.Array(
      t.Object({
        name: t.String(),
        release: t.Union([t.String(), t.Null()], { description: "Null: the member does not answer" }),
      }),
    ),
    featureLevel: t.Number({ description: "The feature level of the log entries that members may write" }),
    finishesAt: t.Union([t.String({ format: "date-time" }), t.Null()], {
      description:
        "When the upgrade finishes: every member is upgraded, and a downgrade is possible until then. Null: no upgrade is pending, or not every member is upgraded",
    }),
    restartPendingOn: t.Optional(
      t.Array(t.String(), {
        description:
          "The members that report a pending restart of PostgreSQL, which an upgrade never carries out. Absent: none",
      }),
    ),
  },
  { title: "Upgrade" },
);
export type UpgradeDocument = Static<typeof UpgradeSchema>;

/**
 * The endpoints that show an upgrade of guacamole, and finish it. After it is finished, no downgrade is
 * possible.
 */
export const upgradeRoutes = [
  read("GET /v1/upgrade", {
    scope: "viewer",
    group: "members",
    summary: "Show the release of each member, and until when a downgrade is possible",
    answers: { 200: UpgradeSchema },
    show: ({ snapshot }) => describeUpgrade(snapshot),
  }),
  command("POST /v1/upgrade/finish", {
    scope: "operator",
    group: "members",
    summary: "Finish an upgrade now",
    description:
      "Otherwise it finishes a day after the last member was upgraded. Afterwards members use new features, and the old release cannot open their data directories.",
    answers: { 200: UpgradeSchema },
    repeatAs: "upgrade-finish",
    change: ({ snapshot }) => ({ kind: "raise-feature-level", level: requirePendingUpgrade(snapshot).level }),
    show: ({ snapshot }) => describeUpgrade(snapshot),
  }),
];

function describeUpgrade(snapshot: ClusterSnapshot): UpgradeDocument {
  const upgrade = finishableUpgradeOf(snapshot);
  const restartPendingOn = snapshot.state.members
    .filter(({ id }) => (statusIfReachable(snapshot, id)?.pendingRestart ?? []).length > 0)
    .map(({ name }) => name);
  return {
    members: snapshot.state.members.map(({ id, name }) => {
      const status = statusIfReachable(snapshot, id);
      return { name, release: status?.release ?? null };
    }),
    featureLevel: snapshot.state.featureLevel,
    finishesAt: upgrade === null ? null : toInstant(upgrade.finishesAtMs),
    ...(restartPendingOn.length > 0 && { restartPendingOn }),
  };
}

/**
 * Returns the upgrade that can be finished now.
 * @throws {ApiProblem} 409 `upgrade-not-pending` if there is none.
 */
function requirePendingUpgrade(snapshot: ClusterSnapshot): PendingUpgrade {
  const upgrade = finishableUpgradeOf(snapshot);
  if (upgrade !== null) return upgrade;
  const unreachableMembers = snapshot.state.members.filter(
    ({ id }) => statusIfReachable(snapshot, id) === null,
  );
  const names = unreachableMembers.map(({ name }) => name).join(", ");
  throw conflict(
    "upgrade-not-pending",
    unreachableMembers.length === 0
      ? "There is no upgrade to finish: it is finished, or a member still runs the old release."
      : `The upgrade cannot be finished while the release of these members is unknown: ${names}.`,
    "'guacamole upgrade' shows the release of each member.",
  );
}
