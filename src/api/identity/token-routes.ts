import { Elysia, t } from "elysia";
import { isExpired } from "../../cluster/identity/apply-tokens.ts";
import type { ApiToken } from "../../cluster/state.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { formatToken, hashSecret } from "../http/credential.ts";
import { parseInstant, toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { changeRequestOf, submit } from "../http/submit.ts";
import { idempotent } from "../status/cluster-routes.ts";
import { NewTokenSchema, type TokenDocument, TokenRequestSchema, TokenSchema } from "./token-documents.ts";
import type { TokenUse } from "./token-use.ts";

/** The API's own tokens. */
export function tokenRoutes(ports: ApiPorts, tokenUse: TokenUse) {
  const describe = (token: ApiToken): TokenDocument => {
    const lastUsedAtMs = tokenUse.lastUsedAtMs(token);
    return {
      ...describeToken(token),
      isExpired: isExpired(token, ports.clock.wallMs()),
      lastUsedAt: lastUsedAtMs === null ? null : toInstant(lastUsedAtMs),
    };
  };
  return new Elysia({ normalize: false })
    .get(
      "/v1/tokens",
      async ({ query }) => (await readSnapshotWith(ports, query)).state.tokens.map(describe),
      {
        query: consistencyQuery,
        response: { 200: t.Array(TokenSchema) },
        detail: describeRoute(
          "admin",
          "api-access",
          "List the API tokens, without their secrets",
          "Expired tokens are listed until the next one is created.",
        ),
      },
    )
    .post(
      "/v1/tokens",
      async ({ body, request, set }) => {
        const { scope, name } = body;
        const expiresAtMs = expiryOf(body, ports.clock.wallMs());
        const id = ports.newId();
        const secret = ports.newSecret();
        const caller = callerOf(request);
        // Without the caller's Idempotency-Key: the first secret is not stored, so a repeated request needs a new
        // token.
        await submit(ports, changeRequestOf(ports, caller, "token", null), {
          kind: "create-token",
          tokenId: id,
          secretHash: hashSecret(secret),
          scope,
          ...(name === undefined ? {} : { name }),
          ...(expiresAtMs === null ? {} : { expiresAtMs }),
        });
        const made = readSnapshot(ports).state.tokens.find((token) => token.id === id);
        set.status = 201;
        set.headers["location"] = `/v1/tokens/${id}`;
        return {
          id,
          name: name ?? null,
          scope,
          createdAt: toInstant(made?.createdAtMs ?? ports.clock.wallMs()),
          by: caller.by,
          expiresAt: expiresAtMs === null ? null : toInstant(expiresAtMs),
          token: formatToken({ id, secret }),
        };
      },
      {
        body: TokenRequestSchema,
        response: { 201: NewTokenSchema },
        detail: describeRoute(
          "admin",
          "api-access",
          "Create an API token",
          "The secret is only in this answer.",
        ),
      },
    )
    .delete(
      "/v1/tokens/:id",
      async ({ params, request, headers }) => {
        const route = `revoke ${params.id}`;
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          route,
          headers["idempotency-key"] ?? null,
        );
        await submit(ports, changeRequest, { kind: "revoke-token", tokenId: params.id });
        return readSnapshot(ports).state.tokens.map(describe);
      },
      {
        params: t.Object({ id: t.String({ maxLength: 64, description: "The token's id" }) }),
        headers: idempotent,
        response: { 200: t.Array(TokenSchema) },
        detail: describeRoute(
          "admin",
          "api-access",
          "Revoke an API token, and list the others",
          "Even the last one: on a member's own host the Unix socket needs none.",
        ),
      },
    );
}

function describeToken({ id, name, scope, createdAtMs, by, expiresAtMs }: ApiToken) {
  return {
    id,
    name: name ?? null,
    scope,
    createdAt: toInstant(createdAtMs),
    by: by ?? null,
    expiresAt: expiresAtMs === undefined ? null : toInstant(expiresAtMs),
  };
}

/** Null: the token does not expire. @throws {ApiProblem} 422 for two expiries, and for one in the past. */
function expiryOf(
  { expiresIn, expiresAt }: { readonly expiresIn?: number; readonly expiresAt?: string },
  wallMs: number,
): number | null {
  if (expiresIn !== undefined && expiresAt !== undefined)
    throw invalid("expiresAt", "cannot be combined with expiresIn");
  if (expiresIn !== undefined) return wallMs + expiresIn * 1000;
  if (expiresAt === undefined) return null;
  const at = parseInstant(expiresAt);
  if (!at.ok) throw invalid("expiresAt", at.error);
  if (at.value <= wallMs) throw invalid("expiresAt", "must be in the future");
  return at.value;
}

function invalid(field: string, message: string): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${field}: ${message}`,
    errors: [{ field, message }],
  });
}
