/**
 * Break-glass access: a temporary superuser for one person (`roadmap/0008-break-glass.md`). Its part of the cluster state, and what
 * each member's supervisor gets to guard its end.
 */

/** All roles with this prefix belong to guacamole. One without an open grant is dropped. */
export const BREAK_GLASS_PREFIX = "guacamole_bg_";

export interface BreakGlassGrant {
  readonly id: string;
  /** Created for this grant only. */
  readonly role: string;
  /** SCRAM-SHA-256 of a password that is shown once and never stored. Null: the grant has ended. */
  readonly verifier: string | null;
  readonly reason: string;
  /** The author: a token's id, or `local`. */
  readonly by: string;
  /** The only address from which the role may connect, as CIDR. */
  readonly address: string;
  readonly requestedAtMs: number;
  /** From the opening on, with extensions. Each member measures it by its own clock. */
  readonly durationMs: number;
  readonly approvalsNeeded: number;
  readonly approvals: readonly { readonly by: string; readonly atMs: number }[];
  /** Null: it waits for approvals. */
  readonly openedAtMs: number | null;
  readonly extensions: readonly { readonly by: string; readonly atMs: number; readonly durationMs: number }[];
  /** Null: it has not ended. */
  readonly ended: { readonly atMs: number; readonly by: string; readonly why: BreakGlassEnd } | null;
}

export type BreakGlassEnd = "expired" | "revoked" | "not-approved";

/** The policy for break-glass access. */
export interface BreakGlassPolicy {
  /** How many others must approve. */
  readonly approvals: number;
  readonly durationMsDefault: number;
  /** The limit for a grant, with extensions. */
  readonly durationMsMax: number;
}

export const DEFAULT_BREAK_GLASS: BreakGlassPolicy = {
  approvals: 0,
  durationMsDefault: 3_600_000,
  durationMsMax: 86_400_000,
};

export const APPROVALS_MAX = 3;
/** The limit for a policy: a week. */
export const DURATION_MS_LIMIT = 7 * 86_400_000;
/** Open grants and those that wait for approval. */
export const GRANTS_MAX = 5;
/** How many ended grants stay visible. */
export const ENDED_GRANTS_KEPT = 20;
/** A grant without approval ends after this time. */
export const APPROVAL_MS_MAX = 3_600_000;

/** By the wall clock of the leader at its opening. Null: it is not open yet. A member's own clock may end it earlier, never later. */
export function expiresAtMs({ openedAtMs, durationMs }: BreakGlassGrant): number | null {
  return openedAtMs === null ? null : openedAtMs + durationMs;
}

/** Opened, and not known to have ended. */
export function isOpen(grant: BreakGlassGrant): boolean {
  return grant.openedAtMs !== null && grant.ended === null;
}

/** A grant in the form for a supervisor. */
export interface GuardedGrant {
  readonly id: string;
  readonly role: string;
  readonly address: string;
  readonly durationMs: number;
  /** By the wall clock, which can only end it earlier. */
  readonly expiresAtMs: number;
  /** The cluster state says that it has ended. */
  readonly isOver: boolean;
  /** How long the member has known the grant. A supervisor that learns of it now subtracts this. */
  readonly knownMs: number;
}

/** A supervisor's report about a grant. */
export interface GuardedStatus {
  readonly id: string;
  readonly role: string;
  readonly durationMs: number;
  readonly expiresAtMs: number;
  /** Null: the grant is over. */
  readonly remainingMs: number | null;
  /** Why it is over. Null: it is not. */
  readonly why: string | null;
}

/** A break-glass role in PostgreSQL. */
export interface BreakGlassRole {
  readonly name: string;
  /** It may log in, and is a superuser. */
  readonly isOpen: boolean;
  /** Null: its password has no expiry. */
  readonly validUntilMs: number | null;
}

/** A member's report about break-glass access on its host. */
export interface BreakGlassStatus {
  readonly grants: readonly GuardedStatus[];
  /** What prevents it from following the cluster state. Null: nothing. */
  readonly problem: string | null;
}
