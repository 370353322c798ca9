/**
 * Defines what a console session may do, and when it ends. No member stores a session: the session's signed
 * bearer tokens (tickets) contain it.
 */
import { hashJson } from "../../base/json-hash.ts";
import { isExpired } from "../../cluster/identity/apply-tokens.ts";
import type { ClusterState } from "../../cluster/state.ts";

export const SESSION_LIFETIME_MS = 12 * 3_600_000;

/**
 * The rights that a caller passes on to a sign-in link or a session, and the facts on which they stay valid.
 */
export interface Grant {
  /** The id of the caller. See `Caller.by`. */
  readonly by: string;
  readonly name: string | null;
  readonly scope: "viewer" | "operator";
  readonly credential:
    | { readonly kind: "socket" | "token" }
    | { readonly kind: "identity"; readonly settings: string; readonly generation: number };
  /** When the credential or the session expires, by the wall clock. Null if it does not expire. */
  readonly endsAtMs: number | null;
  /** The cluster state's `signOutAllCount` when the rights were granted. */
  readonly signOutAllCount: number;
  /** The hash of the cluster's CA certificate when the rights were granted. */
  readonly authority: string;
}

export interface Session extends Grant {
  readonly id: string;
  readonly endsAtMs: number;
}

export function createSession(grant: Grant, id: string, wallMs: number): Session {
  return {
    ...grant,
    id,
    endsAtMs: Math.min(wallMs + SESSION_LIFETIME_MS, grant.endsAtMs ?? Number.POSITIVE_INFINITY),
  };
}

/**
 * Returns why the grant is no longer valid, as a clause, or null if it is valid according to this cluster
 * state.
 */
export function whyGrantEnded(grant: Grant, state: ClusterState, wallMs: number): string | null {
  const { by, credential, endsAtMs, signOutAllCount } = grant;
  // A grant with a higher count is valid: it comes from a member whose state is ahead of this member's.
  if (signOutAllCount < (state.signOutAllCount ?? 0)) return "an administrator has signed everybody out";
  if (credential.kind === "token") {
    const token = state.tokens.find(({ id }) => id === by);
    if (token === undefined) return "its token was revoked, or this member does not know it yet";
    if (isExpired(token, wallMs)) return "its token has expired";
  }
  if (grant.authority !== authorityHashOf(state)) return "the cluster's CA was replaced";
  if (
    credential.kind === "identity" &&
    (credential.settings !== hashJson(state.spec.identity ?? null) ||
      wasIdentityChanged(state, credential.generation))
  )
    return "the settings for identity providers or client certificates have changed";
  return endsAtMs !== null && wallMs >= endsAtMs ? "it has reached its time limit" : null;
}

/** Returns the hash of the cluster's CA certificate, as stored in `Grant.authority`. */
export function authorityHashOf({ authority }: ClusterState): string {
  return hashJson(authority.certificatePem);
}

/**
 * Checks whether the spec's `identity` section has changed since a generation of the spec. A change that was
 * undone afterwards counts too, and so also ends the console session.
 */
function wasIdentityChanged({ specHistory = [] }: ClusterState, sinceGeneration: number): boolean {
  return specHistory.some(
    ({ generation, changes }) =>
      generation > sinceGeneration && changes.some(({ path }) => path[0] === "identity"),
  );
}
