import type { MemberId } from "../../base/ids.ts";
import { standbysAbleToAcknowledge } from "../../cluster/failover/non-synchronous-standbys.ts";
import type { Member } from "../../cluster/member.ts";
import { wouldCommitsWait } from "../../cluster/spec/spec.ts";
import { type ClusterSnapshot, reachablePrimaryOf } from "../../decision/cluster-snapshot.ts";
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
    (current) => standbyShortageWithout(current, id) !== null,
  );
  const shortage = standbyShortageWithout(snapshot, id);
  if (shortage === null) return;
  throw conflict(
    "stop-would-block",
    `Commits need ${shortage.k} synchronous ${shortage.k === 1 ? "standby" : "standbys"}, and without ${name} too few would be left: commits would wait. Nothing was stopped.`,
    "Add or start another member first, or let commits continue with fewer copies: 'guacamole topology set --on-quorum-loss degrade'.",
  );
}

/**
 * Returns the number `k` of synchronous standbys that commits need, if too few would remain without this
 * member. Returns null if commits can go on, or if no primary is seen.
 */
function standbyShortageWithout(snapshot: ClusterSnapshot, id: MemberId): { readonly k: number } | null {
  const { state } = snapshot;
  const [reign, primary] = [state.reign, reachablePrimaryOf(snapshot)];
  if (reign === null || primary === null) return null;
  const { primaryId, cohort } = reign;
  if (primaryId !== id && !cohort.standbyIds.includes(id)) return null;
  const remainingIds = standbysAbleToAcknowledge(snapshot, reign, primary).filter((each) => each !== id);
  // If the primary is stopped, one of the remaining standbys becomes primary, and is then no standby.
  const remainingCount = remainingIds.length - (primaryId === id ? 1 : 0);
  return wouldCommitsWait(state.spec, cohort.k, remainingCount) ? { k: cohort.k } : null;
}
