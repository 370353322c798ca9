/**
 * Bridges short periods in which PostgreSQL or the supervisor does not respond. A load balancer terminates
 * the sessions of a server that fails its check. So while the server is merely unresponsive, health checks
 * use its last answer for a limited time.
 */
import { failureTimeoutsOf } from "../failover/timeouts.ts";
import { asSeenByClients, type MemberStatus } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import { primaryNeedsLease } from "./health.ts";

export interface LastAnswer {
  readonly status: MemberStatus;
  /** When this status was first seen. */
  readonly atMs: number;
  /** Since when the server has been unresponsive. Null if `status` is the present status. */
  readonly silentSinceMs: number | null;
}

/** A disk test that has been pending for this long explains why a probe got no answer. */
const DISK_STALLED_MS = 500;
/**
 * The safety margin in the check of whether the primary's lease may have expired. The lease's remaining time
 * is read at the start of a probe, so it is older than the status that carries it.
 */
const PROBE_MARGIN_MS = 1_000;

/**
 * Updates the last answer with a new status. Returns null if no answer is still valid. An exit or a refusal
 * is an answer too, and takes effect at once.
 */
export function updateLastAnswer(
  previous: LastAnswer | null,
  status: MemberStatus,
  state: ClusterState,
  nowMs: number,
): LastAnswer | null {
  if (status === previous?.status) return previous;
  if (!isUnresponsive(status, state)) return { status, atMs: nowMs, silentSinceMs: null };
  if (previous === null) return null;
  const silentSinceMs = previous.silentSinceMs ?? nowMs;
  const { serverMs, diskMs } = failureTimeoutsOf(state.spec);
  const waitsForDisk = status.disks?.some(({ pendingMs }) => (pendingMs ?? 0) >= DISK_STALLED_MS) === true;
  const limitMs = state.spec.timing.isPatient === true ? serverMs : waitsForDisk ? diskMs : 0;
  // If the supervisor does not respond, nobody may stop the primary when its lease expires.
  const mayLeaseHaveExpired =
    status.postgres.kind === "unknown" &&
    needsLease(previous.status, state) &&
    nowMs - previous.atMs + PROBE_MARGIN_MS >= (previous.status.lease?.remainingMs ?? 0);
  return mayLeaseHaveExpired || nowMs - silentSinceMs >= limitMs ? null : { ...previous, silentSinceMs };
}

/**
 * Returns the status from which health checks are answered: the last valid answer, or else the present
 * status.
 */
export function statusForHealthChecks(
  status: MemberStatus,
  last: LastAnswer | null,
): Pick<MemberStatus, "postgres" | "promises"> {
  if (last === null) return { postgres: status.postgres, promises: status.promises };
  const { promises } = status.postgres.kind === "unknown" ? last.status : status;
  return { postgres: last.status.postgres, promises };
}

function isUnresponsive(status: MemberStatus, state: ClusterState): boolean {
  const { postgres } = status;
  if (postgres.kind === "unknown") return postgres.bySql === undefined || needsLease(status, state);
  return postgres.kind === "unresponsive" || (postgres.kind === "standby" && postgres.isMute === true);
}

function needsLease({ postgres }: MemberStatus, state: ClusterState): boolean {
  return asSeenByClients(postgres).kind === "primary" && primaryNeedsLease(state);
}
