/** Authenticates API requests, and checks the caller's scopes against what an endpoint requires. */
import { isExpired } from "../../cluster/identity/apply-tokens.ts";
import type { IdentitySpec, Scope } from "../../cluster/identity/identity.ts";
import { isCertificateAuthor } from "../../cluster/identity/identity.ts";
import type { ApiToken } from "../../cluster/state.ts";
import type { Session } from "../console/session.ts";
import { parseToken, secretMatches } from "./credential.ts";
import { ApiProblem } from "./problem.ts";
import type { ProblemCode } from "./problem-codes.ts";

/**
 * The listener on which a request arrived. `local` is the Unix socket, which only the member's system user
 * can open (mode 0600). `in-clear` is a listener without TLS, so a token in such a request has been exposed.
 */
export type Origin = "local" | "network" | "in-clear";

/** The sender of a request, with its scopes. */
export interface Caller {
  /**
   * The caller's identity: a token's id, `issuer#subject` of an identity provider, `x509:subject<issuer` of a
   * certificate, or `local`.
   */
  readonly by: string;
  /** A caller may do what any of these scopes allows. */
  readonly scopes: readonly Scope[];
  /** The person's name, from the identity provider. Absent if the name is not known. */
  readonly name?: string;
  /**
   * Set if the caller has an identity provider's token or a client certificate: the identity settings that
   * accepted the credential, and its expiry by the wall clock.
   */
  readonly vouched?: { readonly settings: IdentitySpec | undefined; readonly endsAtMs: number };
  /** The web console's session, if the request carries a console ticket. */
  readonly session?: Session;
}

/** What a route requires: nothing, the Unix socket, or a token whose scopes include this one. */
export type AccessRequirement = "none" | "local" | Scope;

/**
 * The scopes that each scope includes. `operator` (the cluster) and `access` (who may connect to PostgreSQL,
 * and as whom) do not include each other.
 */
const INCLUDED_SCOPES: Readonly<Record<Scope, readonly Scope[]>> = {
  health: ["health"],
  viewer: ["health", "viewer"],
  operator: ["health", "viewer", "operator"],
  access: ["health", "viewer", "access"],
  dba: ["health", "viewer", "operator", "access", "dba"],
  admin: ["health", "viewer", "operator", "access", "dba", "admin"],
};

/** Checks whether one of the scopes includes the required one. */
export function includesScope(scopes: readonly Scope[], requirement: Scope): boolean {
  // A scope that a later release has added is missing from the table, and allows nothing on this member.
  return scopes.some((scope) => (INCLUDED_SCOPES[scope] ?? []).includes(requirement));
}

/** Formats the caller's scopes for the message of a refusal. */
export function scopesText({ scopes }: Caller): string {
  return scopes.length === 0 ? "none" : scopes.map((scope) => `'${scope}'`).join(" and ");
}

/** The caller of routes that need no token. */
export const ANONYMOUS_CALLER: Caller = { by: "anonymous", scopes: [] };

const LOCAL_CALLER: Caller = { by: "local", scopes: ["admin"] };

/**
 * Authenticates and authorizes a request.
 *
 * @param tokens the cluster's tokens. Null before the cluster is formed, when only the Unix socket is
 * accepted.
 * @param wallMs this member's wall clock, for the expiry of tokens.
 * @param authenticatedCaller the caller that an identity provider, a client certificate or a console ticket
 * has authenticated. If null, the request needs one of guacamole's tokens.
 * @throws {ApiProblem} 401 without a valid token, 403 if the caller's scopes do not include `requirement`.
 */
export function authorize(
  requirement: AccessRequirement,
  origin: Origin,
  authorization: string | null,
  tokens: readonly ApiToken[] | null,
  wallMs: number,
  authenticatedCaller: Caller | null = null,
): Caller {
  if (origin === "local") return LOCAL_CALLER;
  if (requirement === "none") return ANONYMOUS_CALLER;
  if (requirement === "local") {
    throw new ApiProblem({
      status: 403,
      code: "local-only",
      detail: "This request is accepted only over the Unix socket on the member's own host.",
      hint: "Run the command there, as the user that runs guacamole.",
    });
  }
  const caller = authenticatedCaller ?? identify(authorization, tokens, wallMs);
  if (!includesScope(caller.scopes, requirement)) {
    throw new ApiProblem({
      status: 403,
      code: "scope-insufficient",
      detail: `This needs ${isCertificateAuthor(caller.by) ? "a certificate" : "a token"} of scope '${requirement}'; this one has ${scopesText(caller)}.`,
      by: caller.by,
    });
  }
  return caller;
}

function identify(authorization: string | null, tokens: readonly ApiToken[] | null, wallMs: number): Caller {
  if (authorization === null || authorization === "") {
    throw unauthorized(
      "token-missing",
      "This needs a token, and the request has none.",
      tokens === null
        ? "This member belongs to no cluster yet, so no token exists: use its Unix socket on its own host."
        : "Send 'Authorization: Bearer gcm_…' (the option --token, or GUACAMOLE_TOKEN).",
    );
  }
  const bearer = bearerIn(authorization);
  const parsed = bearer === null ? null : parseToken(bearer);
  if (parsed?.ok === true) {
    const token = tokens?.find(({ id }) => id === parsed.value.id);
    if (token !== undefined && secretMatches(parsed.value.secret, token.secretHash)) {
      if (isExpired(token, wallMs)) {
        throw expiredToken(
          token.id,
          "An admin token, or the Unix socket of a member, creates another one: 'guacamole token create NAME --scope SCOPE'.",
        );
      }
      return { by: token.id, scopes: [token.scope] };
    }
  }
  throw invalidToken();
}

/** Returns the token after `Bearer` in an Authorization header, or null if there is none. */
export function bearerIn(authorization: string | null): string | null {
  return /^Bearer +(\S+)$/i.exec(authorization ?? "")?.[1] ?? null;
}

/**
 * Creates the 401 for an invalid token. The answer is the same for every defect, so that nobody can guess ids
 * or the format of an issuer's tokens from it.
 */
export function invalidToken(by: string | null = null, why: string | null = null): ApiProblem {
  const detail = "The token is not valid here.";
  return unauthorized(
    "token-invalid",
    detail,
    "Check that it is complete, and that it belongs to this cluster.",
    by,
    why,
  );
}

/**
 * Creates the 401 for an expired token. Use it only after the token has proved genuine.
 *
 * @param hint how to get another token.
 */
export function expiredToken(by: string | null, hint: string, why: string | null = null): ApiProblem {
  return unauthorized("token-expired", "The token has expired.", hint, by, why);
}

/** Creates a 401. `by` and `why` go only into the audit trail, not into the answer. */
export function unauthorized(
  code: ProblemCode,
  detail: string,
  hint: string,
  by: string | null = null,
  why: string | null = null,
): ApiProblem {
  return new ApiProblem({
    status: 401,
    code,
    detail,
    hint,
    by,
    why,
    headers: { "www-authenticate": 'Bearer realm="guacamole"' },
  });
}
