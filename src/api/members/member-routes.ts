import { Elysia, t } from "elysia";
import { formatLsn } from "../../base/lsn.ts";
import { LIST_FORKS } from "../../cluster/failover/calls.ts";
import type { Fork } from "../../cluster/failover/fork.ts";
import type { Member } from "../../cluster/member.ts";
import { memberByName } from "../../cluster/state.ts";
import { OperationSchema } from "../history/event-documents.ts";
import { type ClusterSnapshot, isUnreachable, readSnapshot, statusOf } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { certificateFingerprint, formatJoinToken, hashSecret } from "../http/credential.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, inSteps } from "../http/problem.ts";
import { callerOf, describeRoute, describeShared } from "../http/route-context.ts";
import { changeRequestOf, submit } from "../http/submit.ts";
import { EmptyRequestSchema } from "../status/cluster-documents.ts";
import { acceptedOperation, begunBy, idempotent, namedMember } from "../status/cluster-routes.ts";
import { describeMember } from "./describe-member.ts";
import {
  type ForkDocument,
  ForkSchema,
  MemberChangeSchema,
  type MemberDocument,
  MemberSchema,
  VotingRequestSchema,
} from "./member-documents.ts";
import { JoinTokenRequestSchema, JoinTokenSchema } from "./setup-documents.ts";

const nameParam = t.Object({ name: t.String({ description: "Name of a member", examples: ["m2"] }) });

export function memberRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(
      "/v1/members",
      async ({ query }) => {
        const snapshot = await readSnapshotWith(ports, query);
        return snapshot.state.members.map((member) => describeMember(snapshot, member));
      },
      {
        query: consistencyQuery,
        response: { 200: t.Array(MemberSchema) },
        detail: describeShared("viewer", "members", "List the members, and their place in the Raft group"),
      },
    )
    .post(
      "/v1/members",
      async ({ body, request, set }) => {
        const { state, selfId } = readSnapshot(ports);
        const id = ports.newId();
        const secret = ports.newSecret();
        const replaced = body.replaces === undefined ? null : namedMember(state, body.replaces);
        const expiresAtMs = ports.clock.wallMs() + (body.ttlSeconds ?? 3600) * 1000;
        // Without the caller's Idempotency-Key: a repeated request needs a new token, because the first one is not
        // stored.
        await submit(ports, changeRequestOf(ports, callerOf(request), "join-token", null), {
          kind: "create-join-token",
          tokenId: id,
          secretHash: hashSecret(secret),
          expiresAtMs,
          ...(replaced === null ? {} : { replaces: replaced.id }),
        });
        const caFingerprint = certificateFingerprint(state.authority.certificatePem);
        const token = formatJoinToken({ id, secret, caFingerprint });
        const address = state.members.find((member) => member.id === selfId)?.apiAddress ?? "ADDRESS";
        set.status = 201;
        return {
          id,
          token,
          expiresAt: toInstant(expiresAtMs),
          command: `guacamole join ${address} --token ${token}`,
        };
      },
      {
        body: JoinTokenRequestSchema,
        response: { 201: JoinTokenSchema },
        detail: describeRoute(
          "admin",
          "members",
          "Create a join token for one new member",
          "With `replaces` the new member takes the name of an existing one, and replaces it: for a host that was rebuilt, or whose disk was wiped.",
        ),
      },
    )
    .get(
      "/v1/members/:name",
      async ({ params, query }) => {
        const snapshot = await readSnapshotWith(ports, query);
        const member = memberByName(snapshot.state, params.name);
        if (member === undefined) throw memberNotFound(snapshot.state.members.map(({ name }) => name));
        return describeMember(snapshot, member);
      },
      {
        params: nameParam,
        query: consistencyQuery,
        response: { 200: MemberSchema },
        detail: describeShared("viewer", "members", "Show a member"),
      },
    )
    .get(
      "/v1/members/:name/forks",
      async ({ params }) => {
        const { id, name } = namedMember(readSnapshot(ports).state, params.name);
        const forks = await ports.ask(id, LIST_FORKS, null);
        if (forks.ok) return forks.value.map(describeFork);
        throw new ApiProblem({
          status: 503,
          code: "member-unreachable",
          detail: `The transactions that ${name} keeps cannot be read: ${forks.error}.`,
          hint: "Try again when it runs: 'guacamole member list' shows its state.",
        });
      },
      {
        params: nameParam,
        response: { 200: t.Array(ForkSchema) },
        detail: describeRoute(
          "viewer",
          "members",
          "List transactions that only a former primary had",
          "Before a data directory is rewound, its diverged WAL is kept: the last three times, newest first. None of these transactions was acknowledged, unless an operator accepted a loss.",
        ),
      },
    )
    .patch(
      "/v1/members/:name",
      async ({ params, body, request, headers }) => {
        const caller = callerOf(request);
        const key = headers["idempotency-key"] ?? null;
        const memberId = namedMember(readSnapshot(ports).state, params.name).id;
        const { voting, zone, ...others } = body;
        // The stored form of "no zone" is an empty text.
        const tags = zone === undefined ? others : { ...others, zone: zone ?? "" };
        // This part can be refused, so it comes first: then a refusal changes nothing.
        await inSteps(async (onChange) => {
          if (voting !== undefined) {
            const changeRequest = changeRequestOf(ports, caller, `voting ${params.name}`, key);
            await submit(ports, changeRequest, { kind: "set-member-voting", memberId, voting });
            onChange();
          }
          if (Object.keys(tags).length > 0) {
            const changeRequest = changeRequestOf(ports, caller, `tags ${params.name}`, key);
            await submit(ports, changeRequest, { kind: "set-member-tags", memberId, tags });
          }
        });
        return shownMember(ports, params.name);
      },
      {
        params: nameParam,
        body: MemberChangeSchema,
        headers: idempotent,
        response: { 200: MemberSchema },
        detail: describeRoute(
          "operator",
          "members",
          "Change a member's part in the cluster",
          "The fields that are sent change: failover priority, whether it can be promoted or synchronous, whether others are cloned from it, its zone, its vote.",
        ),
      },
    )
    .delete(
      "/v1/members/:name",
      async ({ params, request, headers, set }) => {
        const route = `remove ${params.name}`;
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          route,
          headers["idempotency-key"] ?? null,
        );
        const { state } = readSnapshot(ports);
        // On a repeated request the member may be gone, or another one may have its name.
        const memberId = begunBy(state, changeRequest)?.memberId ?? namedMember(state, params.name).id;
        await submit(ports, changeRequest, {
          kind: "remove-member",
          memberId,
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
          "admin",
          "members",
          "Remove a member",
          "Commits stop waiting for it, then it leaves the Raft group. Its PostgreSQL is stopped, and its data stays. Refused for the primary and for the last member.",
        ),
      },
    )
    .post(
      "/v1/members/:name/voter",
      async ({ params, body, request, headers }) => {
        const route = `voter ${params.name}`;
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          route,
          headers["idempotency-key"] ?? null,
        );
        const { id: memberId } = namedMember(readSnapshot(ports).state, params.name);
        await submit(ports, changeRequest, { kind: "set-member-voting", memberId, voting: body.voting });
        return shownMember(ports, params.name);
      },
      {
        params: nameParam,
        body: VotingRequestSchema,
        headers: idempotent,
        response: { 200: MemberSchema },
        detail: describeRoute(
          "operator",
          "members",
          "Choose whether a member votes in the Raft group",
          "The number of voters stays odd, and a member votes only once it has caught up. `/v1/consensus` has the leader's reason.",
        ),
      },
    )
    .post(
      "/v1/members/:name/reinitialize",
      async ({ params, request, headers, set }) => {
        const route = `reinitialize ${params.name}`;
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          route,
          headers["idempotency-key"] ?? null,
        );
        const { state } = readSnapshot(ports);
        const member = namedMember(state, params.name);
        if (state.reign?.primaryId === member.id) throw isSource(member);
        await submit(ports, changeRequest, {
          kind: "reinitialize-member",
          memberId: member.id,
          operationId: changeRequest.commandId,
          ...presentData(readSnapshot(ports), member),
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
          "Rebuild a standby as a new clone",
          "The contents of its data directory are replaced. Refused for the primary.",
        ),
      },
    );
}

/** Only what the member says now, and only where every member understands it. */
function presentData(snapshot: ClusterSnapshot, { id }: Member): { readonly dataId?: string } {
  const dataId = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.promises.dataId;
  return dataId === undefined || snapshot.state.featureLevel < 6 ? {} : { dataId };
}

function describeFork(fork: Fork): ForkDocument {
  const { timeline, forkLsn, keptAtMs, bytes, transactionCount, transactions, problem } = fork;
  return {
    timeline,
    forkedAt: formatLsn(forkLsn),
    keptAt: toInstant(keptAtMs),
    bytes,
    transactionCount,
    transactions: transactions.map((each) => ({ ...each, lsn: formatLsn(each.lsn) })),
    problem,
  };
}

/** @throws {ApiProblem} 404 */
function shownMember(ports: ApiPorts, name: string): MemberDocument {
  const snapshot = readSnapshot(ports);
  const member = memberByName(snapshot.state, name);
  if (member === undefined) throw memberNotFound(snapshot.state.members.map((each) => each.name));
  return describeMember(snapshot, member);
}

function memberNotFound(names: readonly string[]): ApiProblem {
  return new ApiProblem({
    status: 404,
    code: "member-unknown",
    detail: "No member has this name.",
    hint: `Members are: ${names.join(", ")}.`,
  });
}

function isSource({ name }: Member): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: `${name} is the primary, which the others are cloned from. Nothing was changed.`,
    hint: "'guacamole switchover' makes another member primary. Then it can be cloned.",
  });
}
