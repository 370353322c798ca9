import { t } from "elysia";
import { isExpired } from "../../cluster/identity/apply-tokens.ts";
import type { ApiToken } from "../../cluster/state.ts";
import { formatToken, hashSecret } from "../http/credential.ts";
import { action, type ClusterCall, command, read, withNotices } from "../http/endpoint.ts";
import { parseInstant, toInstant } from "../http/instant.ts";
import { invalidField } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { noticesOnSurvivingAccess } from "./surviving-access.ts";
import { NewTokenSchema, type TokenDocument, TokenRequestSchema, TokenSchema } from "./token-documents.ts";
import type { TokenUseTracker } from "./token-use.ts";

/** Builds the routes that list, create and revoke guacamole's own API tokens. */
export function tokenRoutes(tokenUse: TokenUseTracker) {
  const listTokens = ({ ports, state }: ClusterCall): TokenDocument[] =>
    state.tokens.map((token) => {
      const lastUsedAtMs = tokenUse.lastUsedAtMs(token);
      return {
        ...describeToken(token),
        isExpired: isExpired(token, ports.clock.wallMs()),
        lastUsedAt: lastUsedAtMs === null ? null : toInstant(lastUsedAtMs),
      };
    });
  return [
    read("GET /v1/tokens", {
      scope: "admin",
      group: "api-access",
      summary: "List the API tokens, without their secrets",
      description: "Expired tokens are listed until the next one is created.",
      answers: { 200: t.Array(TokenSchema) },
      show: listTokens,
    }),
    action("POST /v1/tokens", {
      scope: "admin",
      group: "api-access",
      summary: "Create an API token",
      description: "The secret is only in this answer.",
      body: TokenRequestSchema,
      answers: { 201: NewTokenSchema },
      takesKey: false,
      async run({ ports, caller, body, reply }, commit) {
        const { scope, name } = body;
        const expiresAtMs = expiryOf(body, ports.clock.wallMs());
        const id = ports.newId();
        const secret = ports.newSecret();
        const token = {
          secretHash: hashSecret(secret),
          scope,
          ...(name === undefined ? {} : { name }),
          ...(expiresAtMs === null ? {} : { expiresAtMs }),
        };
        await commit({ kind: "create-token", tokenId: id, ...token });
        const created = readSnapshot(ports).state.tokens.find((each) => each.id === id);
        const createdAtMs = created?.createdAtMs ?? ports.clock.wallMs();
        reply.headers["location"] = `/v1/tokens/${id}`;
        return {
          ...describeToken({ ...token, id, createdAtMs, by: caller.by }),
          token: formatToken({ id, secret }),
        };
      },
    }),
    command("DELETE /v1/tokens/:id", {
      scope: "admin",
      group: "api-access",
      summary: "Revoke an API token, and list the others",
      description:
        "Even the last token can be revoked, because a member's Unix socket needs none. Revoking an admin token ends all unused join and link tokens. The header `X-Notice` says so, and names the API tokens and break-glass access that stem from the token, which stay valid.",
      params: { id: t.String({ maxLength: 64, description: "The token's id" }) },
      answers: { 200: t.Array(TokenSchema) },
      repeatAs: ({ params }) => `revoke ${params.id}`,
      change: ({ params }) => ({ kind: "revoke-token", tokenId: params.id }),
      show(call) {
        const notices = noticesOnSurvivingAccess(call.state, call.params.id, call.ports.clock.wallMs());
        return withNotices(listTokens(call), notices, call.reply);
      },
    }),
  ];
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

/**
 * Returns the expiry time that a request asks for, or null if the token does not expire.
 * @throws {ApiProblem} 422 if the request has both `expiresIn` and `expiresAt`, or a time that is invalid or
 * in the past.
 */
function expiryOf(
  { expiresIn, expiresAt }: { readonly expiresIn?: number; readonly expiresAt?: string },
  wallMs: number,
): number | null {
  if (expiresIn !== undefined && expiresAt !== undefined)
    throw invalidField("expiresAt", "cannot be combined with expiresIn");
  if (expiresIn !== undefined) return wallMs + expiresIn * 1000;
  if (expiresAt === undefined) return null;
  const parsed = parseInstant(expiresAt);
  if (!parsed.ok) throw invalidField("expiresAt", parsed.error);
  if (parsed.value <= wallMs) throw invalidField("expiresAt", "must be in the future");
  return parsed.value;
}
