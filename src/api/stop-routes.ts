import { Elysia, t } from "elysia";
import type { Member } from "../cluster/member.ts";
import { mayDegrade } from "../cluster/spec.ts";
import { EmptyRequestSchema } from "./cluster-documents.ts";
import { acceptedOperation, idempotent, namedMember } from "./cluster-routes.ts";
import { ableToAcknowledge, readSnapshot, requireReign, seenPrimary } from "./cluster-snapshot.ts";
import { OperationSchema } from "./event-documents.ts";
import { StopRequestSchema } from "./member-documents.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem } from "./problem.ts";
import { callerOf, describeRoute } from "./route-context.ts";
import { changeRequestOf, submit, wasAgreedBefore } from "./submit.ts";
import { awaitTarget } from "./switchover-target.ts";

const nameParam = t.Object({ name: t.String({ description: "Name of a member", examples: ["m2"] }) });

/** Stopping PostgreSQL on one member, and starting it again (`roadmap/0017-upstreams.md`). */
export function stopRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .post(
      "/v1/members/:name/stop",
      async ({ params, body, request, headers, set }) => {
        const route = `stop ${params.name}`;
        const key = headers["idempotency-key"] ?? null;
        const changeRequest = changeRequestOf(ports, callerOf(request), route, key);
        // A repeated request gets the first answer, even if the situation has changed.
        if (!(await wasAgreedBefore(ports, changeRequest))) {
          const member = namedMember(readSnapshot(ports).state, params.name);
          await requireOthers(ports, member);
          const { reason, isHostAway } = body;
          await submit(ports, changeRequest, {
            kind: "stop-member",
            memberId: member.id,
            operationId: changeRequest.commandId,
            ...(reason === undefined ? {} : { reason }),
            ...(isHostAway === true ? { isHostAway } : {}),
          });
        }
        return acceptedOperation(ports, changeRequest, set);
      },
      {
        params: nameParam,
        body: StopRequestSchema,
        headers: idempotent,
        response: { 202: OperationSchema },
        detail: describeRoute(
          "operator",
          "members",
          "Stop a member's PostgreSQL",
          "It stays stopped until `start`, also after a reboot. A primary hands over first. PostgreSQL stops once no commit relies on this member; the request is refused if commits would have to wait.",
        ),
      },
    )
    .post(
      "/v1/members/:name/start",
      async ({ params, request, headers, set }) => {
        const route = `start ${params.name}`;
        const key = headers["idempotency-key"] ?? null;
        const changeRequest = changeRequestOf(ports, callerOf(request), route, key);
        await submit(ports, changeRequest, {
          kind: "start-member",
          memberId: namedMember(readSnapshot(ports).state, params.name).id,
          operationId: changeRequest.commandId,
        });
        return acceptedOperation(ports, changeRequest, set);
      },
      {
        params: nameParam,
        body: EmptyRequestSchema,
        headers: idempotent,
        response: { 202: OperationSchema },
        detail: describeRoute(
          "operator",
          "members",
          "Start a member's PostgreSQL that was stopped with `stop`",
          "It comes back as a standby, and becomes synchronous by itself. This also cancels a stop that has not ended yet.",
        ),
      },
    );
}

/**
 * What can be known before anything starts: a primary needs a successor, and commits need enough standbys that stream now.
 *
 * @throws {ApiProblem} 409
 */
async function requireOthers(ports: ApiPorts, member: Member): Promise<void> {
  const { name, id, kind, stopped } = member;
  if (kind === "witness")
    throw new ApiProblem({
      status: 409,
      code: "member-unsuitable",
      detail: `${name} has no PostgreSQL. Its host can be switched off while most members run.`,
    });
  const reign = requireReign(readSnapshot(ports), "to stop");
  const isPrimary = reign.primaryId === id;
  if (isPrimary && stopped === undefined) await awaitTarget(ports, undefined);
  const snapshot = readSnapshot(ports);
  const primary = seenPrimary(snapshot);
  const isCounted = isPrimary || reign.cohort.standbyIds.includes(id);
  if (primary === null || !isCounted || mayDegrade(snapshot.state.spec)) return;
  const left = ableToAcknowledge(snapshot, reign, primary).filter((each) => each !== id).length;
  // One of them becomes primary.
  if (left - (isPrimary ? 1 : 0) >= reign.cohort.k) return;
  throw new ApiProblem({
    status: 409,
    code: "stop-would-block",
    detail: `Commits need ${reign.cohort.k} synchronous ${reign.cohort.k === 1 ? "standby" : "standbys"}, and without ${name} too few would be left: commits would wait. Nothing was stopped.`,
    hint: "Add or start another member first, or let commits continue with fewer copies: 'guacamole topology set --on-quorum-loss degrade'.",
  });
}
