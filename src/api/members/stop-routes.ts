import type { Member } from "../../cluster/member.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { predictLoss, predictStop } from "../../decision/failover/prediction.ts";
import { needsLease } from "../../decision/safety/quorum.ts";
import { awaitSwitchoverTarget } from "../failover/switchover-target.ts";
import { operation } from "../http/endpoint.ts";
import { DRY_RUN_QUERY } from "../http/impact-document.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict } from "../http/problem.ts";
import { readSnapshot, requireFollowedEpochState, requireMemberNamed } from "../http/read-snapshot.ts";
import { EmptyRequestSchema, MEMBER_PARAM } from "../http/schema.ts";
import { awaitReplacementStandbys } from "./await-standbys.ts";
import { StopRequestSchema } from "./member-documents.ts";
import { requireRole } from "./restart-routes.ts";

/** The endpoints that stop PostgreSQL on one member, and start it again (`roadmap/0017-upstreams.md`). */
export const stopRoutes = [
  operation("POST /v1/members/:name/stop", {
    scope: "operator",
    group: "members",
    summary: "Stop a member's PostgreSQL",
    description:
      "It stays stopped until `start`, also after a reboot. A primary switches over first. PostgreSQL stops once no commit relies on this member; the request is refused if commits would have to wait.",
    params: MEMBER_PARAM,
    query: DRY_RUN_QUERY,
    body: StopRequestSchema,
    price: ({ state, params }) => ({
      change: "stop",
      memberIds: [requireMemberNamed(state, params.name).id],
    }),
    repeatAs: ({ params }) => `stop ${params.name}`,
    async change({ ports, snapshot, state, params, body: { reason, isHostAway, ifRole } }, operationId) {
      const member = requireMemberNamed(state, params.name);
      requireRole(snapshot, member, ifRole);
      await requireStoppable(ports, member);
      if (isHostAway === true) requireLeaseWithout(readSnapshot(ports), member);
      return {
        kind: "stop-member",
        memberId: member.id,
        operationId,
        ...(reason === undefined ? {} : { reason }),
        ...(isHostAway === true ? { isHostAway } : {}),
      };
    },
  }),
  operation("POST /v1/members/:name/start", {
    scope: "operator",
    group: "members",
    summary: "Start a member's PostgreSQL that was stopped with `stop`",
    description:
      "It comes back as a standby, and becomes synchronous automatically. This also cancels a stop that is still in progress.",
    params: MEMBER_PARAM,
    body: EmptyRequestSchema,
    repeatAs: ({ params }) => `start ${params.name}`,
    change: ({ state, params }, operationId) => ({
      kind: "start-member",
      memberId: requireMemberNamed(state, params.name).id,
      operationId,
    }),
  }),
];

/**
 * A host that is switched off takes its vote with it, and the primary's lease is renewed only by a majority.
 * @throws {ApiProblem} 409 if the primary would stop for that reason.
 */
function requireLeaseWithout(snapshot: ClusterSnapshot, { id, name }: Member): void {
  if (!needsLease(snapshot.state) || predictLoss(snapshot, [id]).isMajorityLeft) return;
  throw conflict(
    "stop-would-block",
    `Without the host of ${name}, no majority of the voters would be left to renew the primary's lease, and writes would stop. Nothing was stopped.`,
    "Bring the missing members back first. 'guacamole member stop NAME' stops only PostgreSQL, and keeps the vote.",
  );
}

/**
 * Checks that the cluster can do without this member, before anything is stopped. A primary needs a
 * successor, and commits need enough standbys that are streaming now.
 *
 * @throws {ApiProblem} 409 if the member cannot be stopped.
 */
async function requireStoppable(ports: ApiPorts, member: Member): Promise<void> {
  const { name, id, kind, stopped } = member;
  if (kind === "witness")
    throw conflict(
      "member-unsuitable",
      `${name} has no PostgreSQL. Its host can be switched off as long as a majority of the voters keeps running.`,
    );
  const reign = requireFollowedEpochState(readSnapshot(ports), "to stop");
  if (reign.primaryId === id && stopped === undefined) await awaitSwitchoverTarget(ports, "needed");
  const snapshot = await awaitReplacementStandbys(
    ports,
    [member],
    (current) => predictStop(current, id).writes !== "available",
  );
  const { writes, detail } = predictStop(snapshot, id);
  if (writes === "available") return;
  if (writes === "unknown")
    throw conflict(
      "stop-would-block",
      `It is unknown whether commits would go on without ${name}: ${detail}. Nothing was stopped.`,
      "Try again when 'guacamole status' shows that the other members respond.",
    );
  const { k } = snapshot.state.reign?.cohort ?? reign.cohort;
  throw conflict(
    "stop-would-block",
    `Commits need ${k} synchronous ${k === 1 ? "standby" : "standbys"}, and without ${name} too few would be left: commits would wait. Nothing was stopped.`,
    "Add or start another member first, or let commits continue with fewer copies: 'guacamole topology set --on-quorum-loss degrade'.",
  );
}
