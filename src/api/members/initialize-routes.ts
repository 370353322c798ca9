/** Creates the cluster's PostgreSQL, or takes over one that runs on a member's host. */
import { Elysia } from "elysia";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { contradiction } from "../failover/policy-checks.ts";
import { OperationSchema } from "../history/event-documents.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, inSteps } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { changeRequestOf, submit } from "../http/submit.ts";
import { DEFAULT_WAL_SEGMENT_MB, InitializeRequestSchema } from "../status/cluster-documents.ts";
import { acceptedOperation, begunBy, idempotent, namedMember } from "../status/cluster-routes.ts";
import { awaitRoom } from "../takeover/await-room.ts";
import { prepareTakeover } from "../takeover/existing-server.ts";

export function initializeRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false }).post(
    "/v1/cluster/initialize",
    async ({ body, request, headers, set }) => {
      const changeRequest = changeRequestOf(
        ports,
        callerOf(request),
        "initialize",
        headers["idempotency-key"] ?? null,
      );
      const { state, selfId } = readSnapshot(ports);
      const member =
        body.primary === undefined ? firstPrimary(state, selfId) : namedMember(state, body.primary);
      const isNew = state.initialization === null && begunBy(state, changeRequest) === null;
      const isExisting = body.method === "existing";
      if (!isExisting && body.durability !== undefined)
        throw contradiction(
          "durability",
          "is for method existing; otherwise 'guacamole topology set' sets it",
        );
      if (isNew && member.kind === "data") await awaitRoom(ports, member.id, isExisting);
      await inSteps(async (onChange) => {
        const plan =
          isNew && isExisting ? await prepareTakeover(ports, callerOf(request), member, body) : null;
        const formerSlots = plan?.formerSlots ?? [];
        if (readSnapshot(ports).state.generation !== state.generation) onChange();
        await submit(ports, changeRequest, {
          kind: "initialize",
          memberId: member.id,
          operationId: changeRequest.commandId,
          options: {
            encoding: body.encoding ?? "UTF8",
            locale: body.locale ?? "C.UTF-8",
            walSegmentMb: body.walSegmentMb ?? DEFAULT_WAL_SEGMENT_MB,
            ...(isExisting ? { isExisting } : {}),
            ...(formerSlots.length === 0 ? {} : { formerSlots }),
          },
        });
      });
      return acceptedOperation(ports, changeRequest, set);
    },
    {
      body: InitializeRequestSchema,
      headers: idempotent,
      response: { 202: OperationSchema },
      detail: describeRoute(
        "admin",
        "cluster",
        "Create the PostgreSQL cluster: initdb on one member, clones on the others",
        "Refused if the cluster has data already, or if a data directory is not empty. With `method: existing` one member takes over the PostgreSQL that it finds instead, and restarts it once. Returns an operation.",
      ),
    },
  );
}

/** The member that got the request, or, if that is a witness, the first member with PostgreSQL. */
function firstPrimary(state: ClusterState, selfId: Member["id"]): Member {
  const data = state.members.filter(({ kind }) => kind === "data");
  const member = data.find(({ id }) => id === selfId) ?? data[0];
  if (member !== undefined) return member;
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: "No member has a PostgreSQL: all are witnesses.",
    hint: "Add a member without the tag witness.",
  });
}
