/**
 * The times of break-glass grants on one host: pure functions of the host's own time and, only to end a grant earlier, of the wall
 * clock.
 *
 * A grant counts from when this host first learnt of it, and never again: it is stored on disk, and an ended grant stays ended,
 * whatever a clock says later.
 */
import type { GuardedGrant, GuardedStatus } from "../../cluster/roles/break-glass.ts";

export interface KeptGrant {
  readonly id: string;
  readonly role: string;
  readonly address: string;
  readonly durationMs: number;
  /** The latest end by the wall clock. */
  readonly expiresAtMs: number;
  /** The boot that `untilMs` belongs to. */
  readonly bootId: string;
  readonly untilMs: number;
  /** Why it is over, and since when by the host's time. Null: it is not. */
  readonly over: { readonly why: string; readonly atMs: number } | null;
}

/** A host's clocks at one moment. */
export interface Clocks {
  readonly bootId: string;
  /** The host's own time, which nobody can set. */
  readonly hostMs: number;
  readonly wallMs: number;
}

/**
 * The stored grants after the member has sent its list. An extension adds to the remaining time, and restores no ended grant. A grant
 * that is missing in the list ends, and is forgotten with the next list.
 */
export function keptAfter(
  kept: readonly KeptGrant[],
  wanted: readonly GuardedGrant[],
  clocks: Clocks,
): readonly KeptGrant[] {
  const names = new Set(wanted.map(({ id }) => id));
  const left = kept.filter(({ id, over }) => !names.has(id) && over === null);
  const named = wanted.map((grant) => {
    const before = kept.find(({ id }) => id === grant.id);
    const { isOver, knownMs: _, ...rest } = grant;
    const next: KeptGrant =
      before === undefined
        ? {
            ...rest,
            bootId: clocks.bootId,
            untilMs: clocks.hostMs + grant.durationMs - grant.knownMs,
            over: null,
          }
        : { ...before, ...rest, untilMs: before.untilMs + (grant.durationMs - before.durationMs) };
    return isOver ? ended(next, "it was ended", clocks) : next;
  });
  return [...named, ...left.map((grant) => ended(grant, "the cluster no longer lists it", clocks))].map(
    (grant) => judged(grant, clocks),
  );
}

/** The same grant, marked as over if any of the clocks says so. */
export function judged(grant: KeptGrant, clocks: Clocks): KeptGrant {
  // Nobody knows how long the host was down. All sessions ended with PostgreSQL.
  if (grant.bootId !== clocks.bootId) return ended(grant, "the host was rebooted", clocks);
  if (clocks.hostMs >= grant.untilMs) return ended(grant, "its time has expired", clocks);
  if (clocks.wallMs >= grant.expiresAtMs)
    return ended(grant, "its time has expired by the wall clock", clocks);
  return grant;
}

/** The report to the member. */
export function statusOf(
  { id, role, durationMs, expiresAtMs, untilMs, over }: KeptGrant,
  clocks: Clocks,
): GuardedStatus {
  const leftMs = Math.max(0, Math.min(untilMs - clocks.hostMs, expiresAtMs - clocks.wallMs));
  return {
    id,
    role,
    durationMs,
    expiresAtMs,
    remainingMs: over === null ? leftMs : null,
    why: over?.why ?? null,
  };
}

function ended(grant: KeptGrant, why: string, { hostMs }: Clocks): KeptGrant {
  return grant.over === null ? { ...grant, over: { why, atMs: hostMs } } : grant;
}

/**
 * Lines of pg_hba.conf: while the grant is open, the role may connect from its address over TLS. All other connections are rejected,
 * whatever rules follow.
 */
export function breakGlassRules(grants: readonly KeptGrant[]): readonly string[] {
  return grants.flatMap(({ role, address, over }) => [
    ...(over === null ? [`hostssl all ${role} ${address} scram-sha-256`] : []),
    `host all ${role} all reject`,
    `host replication ${role} all reject`,
    `local all ${role} reject`,
    `local replication ${role} reject`,
  ]);
}
