/** The endpoints for a major upgrade of PostgreSQL, and for its rollback. */

import { lostProtections } from "../../cluster/backup/protections.ts";
import { LIST_CODE_AUTHORS } from "../../cluster/major-upgrade/calls.ts";
import { specWithArchive } from "../../cluster/major-upgrade/commit-upgrade.ts";
import type { RollbackWindow } from "../../cluster/major-upgrade/major-upgrade.ts";
import { TRY_PARAMETERS } from "../../cluster/parameters/calls.ts";
import { parametersOf } from "../../cluster/parameters/parameters.ts";
import { testResultOf } from "../../cluster/parameters/server-settings.ts";
import { standbySiteRollbackWindowOf, upgradedSiteRollbackWindowOf } from "../../cluster/site/site-major.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { announceDisabledProtections, PROTECTION_TEXTS } from "../backup/announce-ended-protections.ts";
import { runBeforeSwitchoverHook } from "../failover/switchover-routes.ts";
import { command, operation, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, outcomeProblem } from "../http/problem.ts";
import { requireEpochState } from "../http/read-snapshot.ts";
import { EmptyRequestSchema } from "../http/schema.ts";
import { olderRolesNoticeOf } from "../roles/describe-restored-roles.ts";
import { checkLinkedSite } from "./check-linked-site.ts";
import { planUpgrade } from "./plan-upgrade.ts";
import {
  CodeAuthorsSchema,
  type MajorDocument,
  MajorSchema,
  RollbackRequestSchema,
  UpgradeRequestSchema,
} from "./upgrade-documents.ts";

export const majorRoutes = [
  read("GET /v1/postgres/major", {
    scope: "viewer",
    group: "postgres",
    summary: "Show each member's major version, any running upgrade, and the rollback window",
    answers: { 200: MajorSchema },
    show: ({ snapshot }) => describeMajor(snapshot),
  }),
  read("GET /v1/postgres/major/code-authors", {
    scope: "admin",
    group: "postgres",
    summary: "List the roles whose code an upgrade may run as the superuser",
    description:
      "These roles are not superusers, but own immutable functions or domains with a check constraint. `pg_upgrade` may run these, also in a trial upgrade (`rehearse`). Request this list before either.",
    answers: { 200: CodeAuthorsSchema },
    async show({ ports, snapshot }) {
      const { reign } = snapshot.state;
      const answer = reign === null ? null : await ports.ask(reign.primaryId, LIST_CODE_AUTHORS, null);
      return { roles: answer?.ok === true ? [...answer.value] : null };
    },
  }),
  operation("POST /v1/postgres/major/upgrade", {
    scope: "admin",
    group: "postgres",
    summary: "Upgrade PostgreSQL to another major version",
    description:
      "Every host checks first, while the cluster keeps serving. Then writes pause while `pg_upgrade` runs and the standbys link their files. Until the cluster has switched to the new data, any failure is rolled back automatically. The hook `before-switchover` can refuse. Returns an operation, which can be cancelled until then.",
    body: UpgradeRequestSchema,
    price: () => ({ change: "upgrade" }),
    async change({ ports, snapshot, state, body, request }, operationId) {
      const { plan, notes } = planUpgrade(snapshot, body);
      const spec = specWithArchive(state, plan.archive ?? {});
      const protectionNotes = announceDisabledProtections(
        state,
        spec,
        plan.goal === "upgrade" ? request : null,
      );
      const primary = memberName(snapshot.state, plan.primaryId);
      const isUnchecked = body.clone?.includes(state.link?.other?.name ?? "") === true;
      const siteNotes = await checkLinkedSite(ports, snapshot, plan.to, isUnchecked);
      if (plan.goal === "upgrade")
        await runBeforeSwitchoverHook(ports, snapshot, requireEpochState(snapshot, "to upgrade"), primary);
      return {
        kind: "begin-upgrade",
        operationId,
        plan,
        notes: [...protectionNotes, ...notes, ...siteNotes],
      };
    },
  }),
  command("POST /v1/postgres/major/finish", {
    scope: "admin",
    group: "postgres",
    summary: "Close the rollback window of a major version upgrade early",
    description:
      "The standby that kept the old data switches to the new major version and follows the primary. A linked standby cluster is cloned again.",
    body: EmptyRequestSchema,
    answers: { 200: MajorSchema },
    change({ state }) {
      if (standbySiteRollbackWindowOf(state) !== null)
        throw conflict(
          "following",
          `This site keeps the old major version for a rollback of ${state.link?.other?.name}, and only that site can close the rollback window. Nothing was changed.`,
          "Run 'guacamole postgres finish' there.",
        );
      return { kind: "end-way-back", why: "an operator has ended it" };
    },
    show: ({ snapshot }) => describeMajor(snapshot),
  }),
  operation("POST /v1/postgres/major/rollback", {
    scope: "admin",
    group: "postgres",
    summary: "Roll back to the old major version, losing every commit since the upgrade",
    description:
      "The standby that kept the old data becomes primary, and all others are cloned from it. Commits wait for the first clone.",
    body: RollbackRequestSchema,
    async change({ ports, snapshot, state, body, request }, operationId) {
      const { wayBack } = state;
      const { siteWayBack } = describeMajor(snapshot);
      if (wayBack == null && siteWayBack !== undefined)
        throw conflict(
          "no-way-back",
          `No standby of this site keeps the old data for a rollback, but the site ${siteWayBack.site} still has PostgreSQL ${siteWayBack.major}. Nothing was changed.`,
          `To roll back, run 'guacamole site promote' on ${siteWayBack.site}. It shows the data loss first.`,
        );
      if (wayBack == null) throw outcomeProblem({ ok: false, code: "no-way-back" });
      const rollbackServer = statusOf(snapshot, wayBack.memberId)?.postgres;
      const hasData =
        rollbackServer?.kind === "stopped" &&
        rollbackServer.systemIdentifier === wayBack.systemIdentifier &&
        rollbackServer.checkpointLsn === wayBack.endLsn;
      if (!hasData || isUnreachable(snapshot, wayBack.memberId))
        throw conflict(
          "member-unsuitable",
          `${memberName(state, wayBack.memberId)} does not report the final data of PostgreSQL ${wayBack.from}, which a rollback needs. Nothing was changed.`,
          "'guacamole status' shows its state.",
        );
      await requireOldMajorAcceptsParameters(ports, state, wayBack);
      announceDisabledProtections(
        state,
        specWithArchive(state, wayBack.archive),
        body.acceptLoss === true ? request : null,
      );
      if (body.acceptLoss !== true)
        throw conflict(
          "loss-not-accepted",
          `A rollback would lose: ${describeRollbackLoss(state, wayBack)}. ${olderRolesNoticeOf(state)} Nothing was changed.`,
          "To roll back anyway, run 'guacamole postgres rollback --accept-loss'.",
        );
      return { kind: "begin-rollback", operationId };
    },
  }),
];

/**
 * Checks that the old major version starts with the current parameters, because parameters may have been
 * changed for the new version.
 * @throws {ApiProblem} 409
 */
async function requireOldMajorAcceptsParameters(
  ports: ApiPorts,
  state: ClusterState,
  wayBack: RollbackWindow,
): Promise<void> {
  const { memberId, from: major } = wayBack;
  const parameters = parametersOf(state.spec.postgres?.parameters, memberId, "primary") ?? {};
  const parameterTest = testResultOf(await ports.ask(memberId, TRY_PARAMETERS, { parameters, major }));
  if (parameterTest.kind === "fits") return;
  const server = `PostgreSQL ${major} on ${memberName(state, memberId)}`;
  const [detail, hint] =
    parameterTest.kind === "refused"
      ? [
          `${server} would not start with the current parameters`,
          "Reset the parameter with 'guacamole config reset NAME'.",
        ]
      : [`It is not known whether ${server} starts with the current parameters`, "Try again."];
  throw conflict("member-unsuitable", `${detail}: ${parameterTest.why}. Nothing was changed.`, hint);
}

function describeRollbackLoss(state: ClusterState, { sinceMs, to, archive }: RollbackWindow): string {
  const protectionClauses = lostProtections(state, specWithArchive(state, archive)).map(
    (each) => `, and ${PROTECTION_TEXTS[each][0]}`,
  );
  return `every commit since ${toInstant(sinceMs)}, when PostgreSQL ${to} took over, and the positions of logical slots and subscriptions${protectionClauses.join("")}`;
}

function describeMajor(snapshot: ClusterSnapshot): MajorDocument {
  const { state } = snapshot;
  const { upgrade, wayBack } = state;
  const localWindow = standbySiteRollbackWindowOf(state);
  const siteWindow = localWindow ?? upgradedSiteRollbackWindowOf(state);
  const site = localWindow === null ? (state.link?.other?.name ?? "") : state.name;
  return {
    ...(siteWindow === null
      ? {}
      : { siteWayBack: { site, major: siteWindow.from.major, until: toInstant(siteWindow.untilMs) } }),
    members: state.members
      .filter(({ kind }) => kind === "data")
      .map(({ id, name }) => ({
        name,
        major: isUnreachable(snapshot, id) ? null : (statusOf(snapshot, id)?.postgresMajor ?? null),
      })),
    upgrade:
      upgrade == null
        ? null
        : { operationId: upgrade.operationId, from: upgrade.from, to: upgrade.to, phase: upgrade.phase },
    wayBack:
      wayBack == null
        ? null
        : {
            member: memberName(state, wayBack.memberId),
            major: wayBack.from,
            until: toInstant(wayBack.untilMs),
            wouldLose: describeRollbackLoss(state, wayBack),
            rolesNotice: olderRolesNoticeOf(state),
          },
  };
}
