/** What a session of the console may do, and when it ends. No member stores it: it is in its tickets. */
import { hashJson } from "../../base/json-hash.ts";
import { isExpired } from "../../cluster/identity/apply-tokens.ts";
import type { ClusterState } from "../../cluster/state.ts";

export const SESSION_MS = 12 * 3_600_000;

/** The rights that a caller passes on to a link or a session, and what they depend on. */
export interface Grant {
  /** See `Caller.by`. */
  readonly by: string;
  readonly name: string | null;
  readonly scope: "viewer" | "operator";
  readonly credential:
    | { readonly kind: "socket" | "token" }
    | { readonly kind: "identity"; readonly settings: string; readonly generation: number };
  /** By the wall clock: the end of the credential, or of the session. Null: there is none. */
  readonly endsAtMs: number | null;
  /** That of the cluster state when the rights were given. */
  readonly signOutAllCount: number;
  /** Names the CA of that time. */
  readonly authority: string;
}

export interface Session extends Grant {
  readonly id: string;
  readonly endsAtMs: number;
}

export function beginSession(grant: Grant, id: string, wallMs: number): Session {
  return {
    ...grant,
    id,
    endsAtMs: Math.min(wallMs + SESSION_MS, grant.endsAtMs ?? Number.POSITIVE_INFINITY),
  };
}

/** Why the rights no longer hold, as a clause. Null: they do, as far as this state knows. */
export function whyEnded(grant: Grant, state: ClusterState, wallMs: number): string | null {
  const { by, credential, endsAtMs, signOutAllCount } = grant;
  // A higher count comes from a member that is ahead of this one.
  if (signOutAllCount < (state.signOutAllCount ?? 0)) return "an administrator has signed everybody out";
  if (credential.kind === "token") {
    const token = state.tokens.find(({ id }) => id === by);
    if (token === undefined) return "its token was revoked, or this member does not know it yet";
    if (isExpired(token, wallMs)) return "its token has expired";
  }
  if (grant.authority !== authorityOf(state)) return "the cluster's CA was replaced";
  if (
    credential.kind === "identity" &&
    (credential.settings !== hashJson(state.spec.identity ?? null) ||
      wasIdentityChanged(state, credential.generation))
  )
    return "the settings for identity providers or client certificates have changed";
  return endsAtMs !== null && wallMs >= endsAtMs ? "it has reached its time limit" : null;
}

/** As in `Grant`. */
export function authorityOf({ authority }: ClusterState): string {
  return hashJson(authority.certificatePem);
}

/** A change that was undone has ended the session too. */
function wasIdentityChanged({ specHistory = [] }: ClusterState, since: number): boolean {
  return specHistory.some(
    ({ generation, changes }) => generation > since && changes.some(({ path }) => path[0] === "identity"),
  );
}
