import { Elysia, t } from "elysia";
import type { Member } from "../../cluster/member.ts";
import { type ClusterState, memberByName, type Operation } from "../../cluster/state.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { describeOperation } from "../http/describe-operation.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { describeShared } from "../http/route-context.ts";
import type { ChangeRequest } from "../http/submit.ts";
import { ClusterSchema } from "./cluster-documents.ts";
import { describeCluster } from "./describe-cluster.ts";

export const idempotent = t.Object({
  "idempotency-key": t.Optional(
    t.String({ description: "Repeating a request with the same key takes effect once" }),
  ),
});

export function clusterRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false }).get(
    "/v1/cluster",
    async ({ query }) =>
      describeCluster(await readSnapshotWith(ports, query), ports, query.consistency ?? "local"),
    {
      query: consistencyQuery,
      response: { 200: ClusterSchema },
      detail: describeShared(
        "viewer",
        "cluster",
        "Show the cluster: members, primary, lag, problems and reasons",
      ),
    },
  );
}

/** @throws {ApiProblem} 409 `member-unknown`. */
export function namedMember(state: ClusterState, name: string): Member {
  const member = memberByName(state, name);
  if (member !== undefined) return member;
  throw new ApiProblem({
    status: 409,
    code: "member-unknown",
    detail: "No member has this name.",
    hint: `Members are: ${state.members.map((each) => each.name).join(", ")}.`,
  });
}

/** The operation that the same request started earlier, by its Idempotency-Key; or null. */
export function begunBy(state: ClusterState, changeRequest: ChangeRequest): Operation | null {
  return state.operations.find(({ id }) => id === changeRequest.commandId) ?? null;
}

export interface Settable {
  status?: unknown;
  headers: Record<string, string | number | undefined>;
}

/** Answers 202 with the operation that the request started. Its id is the command's. */
export function acceptedOperation(ports: ApiPorts, changeRequest: ChangeRequest, set: Settable) {
  const snapshot = readSnapshot(ports);
  const operation = snapshot.state.operations.find(({ id }) => id === changeRequest.commandId);
  if (operation === undefined) {
    throw new ApiProblem({
      status: 409,
      code: "stale-operation",
      detail: "This request was made before, and its operation is no longer stored.",
      hint: "To run it again, use another Idempotency-Key.",
    });
  }
  set.status = 202;
  set.headers["location"] = `/v1/operations/${operation.id}`;
  return describeOperation(snapshot, operation);
}
