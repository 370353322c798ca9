import { Elysia, t } from "elysia";
import { formatIpNetwork, parseClientAddress } from "../../base/ip-network.ts";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../base/scram.ts";
import type { Change } from "../../cluster/command.ts";
import type { Member } from "../../cluster/member.ts";
import { BREAK_GLASS_PREFIX, type BreakGlassGrant, expiresAtMs } from "../../cluster/roles/break-glass.ts";
import { breakGlassPolicyOf } from "../../cluster/spec/spec.ts";
import { type ClusterSnapshot, isUnreachable, readSnapshot, statusOf } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, describeShared } from "../http/route-context.ts";
import { changeRequestOf, requireUnderstood, submit } from "../http/submit.ts";
import { idempotent } from "../status/cluster-routes.ts";
import {
  type BreakGlassDocument,
  BreakGlassExtensionSchema,
  BreakGlassRequestSchema,
  BreakGlassSchema,
  NewBreakGlassSchema,
} from "./break-glass-documents.ts";

const params = t.Object({ id: t.String({ maxLength: 64, description: "The id of the access" }) });

/** Break-glass access: a temporary superuser for one person. */
export function breakGlassRoutes(ports: ApiPorts) {
  const change = async (
    request: Request,
    key: string | null,
    wanted: Change & { readonly grantId: string },
  ) => {
    const changeRequest = changeRequestOf(ports, callerOf(request), `${wanted.kind} ${wanted.grantId}`, key);
    await submit(ports, changeRequest, wanted);
    return describeGrant(readSnapshot(ports), wanted.grantId);
  };
  return new Elysia({ normalize: false })
    .get(
      "/v1/access/break-glass",
      async ({ query }) => {
        const snapshot = await readSnapshotWith(ports, query);
        return (snapshot.state.breakGlass ?? []).map(({ id }) => describeGrant(snapshot, id));
      },
      {
        query: consistencyQuery,
        response: { 200: t.Array(BreakGlassSchema) },
        detail: describeShared(
          "viewer",
          "break-glass",
          "List current and recently expired break-glass access",
        ),
      },
    )
    .post(
      "/v1/access/break-glass",
      async ({ body, request, set }) => {
        const { state } = readSnapshot(ports);
        const { durationMsDefault } = breakGlassPolicyOf(state.spec);
        const id = ports.newId();
        const password = ports.newSecret();
        const change = {
          kind: "request-break-glass",
          grantId: id,
          role: `${BREAK_GLASS_PREFIX}${ports.newId().replaceAll("-", "").slice(0, 12).toLowerCase()}`,
          verifier: await scramVerifier(password, saltOf(ports.newSecret())),
          reason: body.reason.trim(),
          address: addressOf(body.address),
          durationMs: body.durationSeconds === undefined ? durationMsDefault : body.durationSeconds * 1_000,
        } as const;
        requireUnderstood(state, change);
        // Without the caller's Idempotency-Key: a repeated request could not get the first password, which is not
        // stored.
        await submit(ports, changeRequestOf(ports, callerOf(request), "break-glass", null), change);
        set.status = 201;
        set.headers["location"] = "/v1/access/break-glass";
        set.headers["cache-control"] = "no-store";
        return { ...describeGrant(readSnapshot(ports), id), password };
      },
      {
        body: BreakGlassRequestSchema,
        response: { 201: NewBreakGlassSchema },
        detail: describeRoute(
          "admin",
          "break-glass",
          "Request break-glass access: a superuser for a limited time",
          "The password is only in this answer. If the policy requires approvals, the login works once they are given. Access expires on every member by that member's own clock, and open sessions are ended.",
        ),
      },
    )
    .delete(
      "/v1/access/break-glass/:id",
      ({ params, request, headers }) =>
        change(request, headers["idempotency-key"] ?? null, {
          kind: "end-break-glass",
          grantId: params.id,
          why: "revoked",
        }),
      {
        params,
        headers: idempotent,
        response: { 200: BreakGlassSchema },
        detail: describeRoute(
          "admin",
          "break-glass",
          "End it now",
          "Each member ends it as soon as it knows; a member that is cut off, when the time expires at the latest.",
        ),
      },
    )
    .post(
      "/v1/access/break-glass/:id/approve",
      ({ params, request, headers }) =>
        change(request, headers["idempotency-key"] ?? null, {
          kind: "approve-break-glass",
          grantId: params.id,
        }),
      {
        params,
        headers: idempotent,
        response: { 200: BreakGlassSchema },
        detail: describeRoute(
          "admin",
          "break-glass",
          "Approve somebody else's request",
          "Not with the token that requested it, nor with one created by that token or since.",
        ),
      },
    )
    .post(
      "/v1/access/break-glass/:id/extend",
      ({ params, body, request, headers }) =>
        change(request, headers["idempotency-key"] ?? null, {
          kind: "extend-break-glass",
          grantId: params.id,
          durationMs: body.durationSeconds * 1_000,
        }),
      {
        params,
        body: BreakGlassExtensionSchema,
        headers: idempotent,
        response: { 200: BreakGlassSchema },
        detail: describeRoute(
          "admin",
          "break-glass",
          "Extend the time",
          "Up to the policy's maximum. If approvals were required, somebody else must extend it. Expired access stays expired.",
        ),
      },
    );
}

/** @throws {ApiProblem} 422 unless it is a single address. */
function addressOf(text: string): string {
  const address = parseClientAddress(text);
  if (address !== null) return formatIpNetwork(address);
  throw new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: "address: must be one IP address, as PostgreSQL sees it. Nothing was changed.",
    hint: "Behind a proxy or NAT, use the proxy's address: 'SELECT inet_client_addr()' in one of your sessions shows it.",
  });
}

/** Turns a random text into a salt. */
function saltOf(secret: string): Uint8Array {
  return new Uint8Array(Buffer.from(secret, "base64url")).slice(0, SCRAM_SALT_BYTES);
}

/** @throws {ApiProblem} 404 if the grant has been deleted meanwhile. */
function describeGrant(snapshot: ClusterSnapshot, id: string): BreakGlassDocument {
  const { state } = snapshot;
  const grant = (state.breakGlass ?? []).find((each) => each.id === id);
  if (grant === undefined)
    throw new ApiProblem({
      status: 404,
      code: "break-glass-unknown",
      detail: "No break-glass access has this id.",
    });
  const { role, reason, by, address, approvalsNeeded, ended, openedAtMs } = grant;
  const until = expiresAtMs(grant);
  return {
    id,
    state: ended !== null ? "ended" : openedAtMs === null ? "waiting" : "open",
    role,
    reason,
    by,
    byName: state.tokens.find((token) => token.id === by)?.name ?? null,
    address,
    requestedAt: toInstant(grant.requestedAtMs),
    durationSeconds: grant.durationMs / 1_000,
    approvalsNeeded,
    approvals: grant.approvals.map((approval) => ({ by: approval.by, at: toInstant(approval.atMs) })),
    extensions: grant.extensions.map((each) => ({
      by: each.by,
      at: toInstant(each.atMs),
      durationSeconds: each.durationMs / 1_000,
    })),
    openedAt: openedAtMs === null ? null : toInstant(openedAtMs),
    expiresAt: until === null ? null : toInstant(until),
    ended: ended === null ? null : { by: ended.by, at: toInstant(ended.atMs), why: ended.why },
    members: state.members
      .filter(({ kind }) => kind === "data")
      .map((member) => ({ name: member.name, ...onMember(snapshot, member, grant) })),
  };
}

function onMember(
  snapshot: ClusterSnapshot,
  { id }: Member,
  grant: BreakGlassGrant,
): Omit<BreakGlassDocument["members"][number], "name"> {
  const status = statusOf(snapshot, id);
  if (status === null || isUnreachable(snapshot, id))
    return { state: "unknown", remainingSeconds: null, problem: "the member does not answer" };
  const problem = status.breakGlass?.problem ?? null;
  const held = status.breakGlass?.grants.find((each) => each.id === grant.id);
  if (held === undefined) {
    const isPending = grant.ended === null && grant.openedAtMs !== null;
    // What hinders the member then concerns other access.
    if (!isPending) return { state: "over", remainingSeconds: null, problem: null };
    return { state: "pending", remainingSeconds: null, problem };
  }
  const { remainingMs } = held;
  return remainingMs === null
    ? { state: "over", remainingSeconds: null, problem }
    : { state: "open", remainingSeconds: Math.ceil(remainingMs / 1_000), problem };
}
