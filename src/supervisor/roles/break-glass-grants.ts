/**
 * Computes when break-glass grants expire on one host. The functions are pure. They use the host's boot
 * clock, and the wall clock only to end a grant earlier.
 *
 * A grant's duration runs from when this host first learnt of it, and never starts again. The expiry is
 * stored on disk, and an ended grant stays ended, whatever a clock shows later.
 */
import type { SupervisedGrant, SupervisedGrantStatus } from "../../cluster/roles/break-glass.ts";

/** A grant as the supervisor stores it on disk. */
export interface StoredGrant {
  readonly id: string;
  readonly role: string;
  readonly address: string;
  readonly durationMs: number;
  /** The time by the wall clock at which the grant ends at the latest. */
  readonly expiresAtMs: number;
  /** The id of the boot whose clock `untilMs` refers to. */
  readonly bootId: string;
  /** The time by the host's boot clock at which the grant expires. */
  readonly untilMs: number;
  /** Why the grant has ended, and when by the host's boot clock. Null while the grant is open. */
  readonly over: { readonly why: string; readonly atMs: number } | null;
}

/** The readings of a host's clocks at one moment. */
export interface ClockReadings {
  readonly bootId: string;
  /** The host's boot clock, which nobody can set. */
  readonly hostMs: number;
  readonly wallMs: number;
}

/**
 * Merges the member's list into the stored grants. An extension adds to the remaining time, but does not
 * reopen an ended grant. An open grant that is missing from the list ends, and the next merge forgets it.
 */
export function mergeGrants(
  stored: readonly StoredGrant[],
  wanted: readonly SupervisedGrant[],
  clocks: ClockReadings,
): readonly StoredGrant[] {
  const wantedIds = new Set(wanted.map(({ id }) => id));
  const unlisted = stored.filter(({ id, over }) => !wantedIds.has(id) && over === null);
  const listed = wanted.map((grant) => {
    const before = stored.find(({ id }) => id === grant.id);
    const { isOver, knownMs: _, ...rest } = grant;
    const next: StoredGrant =
      before === undefined
        ? {
            ...rest,
            bootId: clocks.bootId,
            untilMs: clocks.hostMs + grant.durationMs - grant.knownMs,
            over: null,
          }
        : { ...before, ...rest, untilMs: before.untilMs + (grant.durationMs - before.durationMs) };
    return isOver ? endGrant(next, "it was ended", clocks) : next;
  });
  return [
    ...listed,
    ...unlisted.map((grant) => endGrant(grant, "the cluster no longer lists it", clocks)),
  ].map((grant) => endIfExpired(grant, clocks));
}

/** Returns the grant as ended if any clock shows that it has expired. Otherwise returns the same object. */
export function endIfExpired(grant: StoredGrant, clocks: ClockReadings): StoredGrant {
  // After a reboot nobody knows how long the host was down, and all sessions have ended with PostgreSQL
  // anyway.
  if (grant.bootId !== clocks.bootId) return endGrant(grant, "the host was rebooted", clocks);
  if (clocks.hostMs >= grant.untilMs) return endGrant(grant, "its time has expired", clocks);
  if (clocks.wallMs >= grant.expiresAtMs)
    return endGrant(grant, "its time has expired by the wall clock", clocks);
  return grant;
}

/** Returns the status of a grant, which the supervisor reports to the member. */
export function statusOf(
  { id, role, durationMs, expiresAtMs, untilMs, over }: StoredGrant,
  clocks: ClockReadings,
): SupervisedGrantStatus {
  const remainingMs = Math.max(0, Math.min(untilMs - clocks.hostMs, expiresAtMs - clocks.wallMs));
  return {
    id,
    role,
    durationMs,
    expiresAtMs,
    remainingMs: over === null ? remainingMs : null,
    why: over?.why ?? null,
  };
}

function endGrant(grant: StoredGrant, why: string, { hostMs }: ClockReadings): StoredGrant {
  return grant.over === null ? { ...grant, over: { why, atMs: hostMs } } : grant;
}

/**
 * Returns the `pg_hba.conf` lines for the grants. While a grant is open, its role may connect from its
 * address over TLS. All other connections of the role are rejected, whatever rules follow.
 */
export function breakGlassRules(grants: readonly StoredGrant[]): readonly string[] {
  return grants.flatMap(({ role, address, over }) => [
    ...(over === null ? [`hostssl all ${role} ${address} scram-sha-256`] : []),
    `host all ${role} all reject`,
    `host replication ${role} all reject`,
    `local all ${role} reject`,
    `local replication ${role} reject`,
  ]);
}
