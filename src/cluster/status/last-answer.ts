/** A load balancer ends the sessions of a server that fails its check. So while PostgreSQL is only silent, its last answer counts. */
import { patienceOf } from "../failover/patience.ts";
import { type MemberStatus, servedAs } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import { reignsUnderLease } from "./health.ts";

export interface LastAnswer {
  readonly status: MemberStatus;
  /** When it was first seen. */
  readonly atMs: number;
  /** Null: it is the present status. */
  readonly silentSinceMs: number | null;
}

/** A test of a disk that has waited for so long explains a look without an answer. */
const STALLED_MS = 500;
/** What remains of a lease is read at the start of a look. */
const LOOK_MS = 1_000;

/** Null: there is none that still counts. An exit or a refusal is an answer, and counts at once. */
export function lastAnswerAfter(
  before: LastAnswer | null,
  status: MemberStatus,
  state: ClusterState,
  nowMs: number,
): LastAnswer | null {
  if (status === before?.status) return before;
  if (!isSilent(status, state)) return { status, atMs: nowMs, silentSinceMs: null };
  if (before === null) return null;
  const silentSinceMs = before.silentSinceMs ?? nowMs;
  const { serverMs, diskMs } = patienceOf(state.spec);
  const waitsForDisk = status.disks?.some(({ pendingMs }) => (pendingMs ?? 0) >= STALLED_MS) === true;
  const limitMs = state.spec.timing.isPatient === true ? serverMs : waitsForDisk ? diskMs : 0;
  // Nobody may be there to end the lease.
  const mayBeOver =
    status.postgres.kind === "unknown" &&
    needsLease(before.status, state) &&
    nowMs - before.atMs + LOOK_MS >= (before.status.lease?.remainingMs ?? 0);
  return mayBeOver || nowMs - silentSinceMs >= limitMs ? null : { ...before, silentSinceMs };
}

/** What health checks are answered from. */
export function asLastAnswered(
  status: MemberStatus,
  last: LastAnswer | null,
): Pick<MemberStatus, "postgres" | "promises"> {
  if (last === null) return { postgres: status.postgres, promises: status.promises };
  const { promises } = status.postgres.kind === "unknown" ? last.status : status;
  return { postgres: last.status.postgres, promises };
}

function isSilent(status: MemberStatus, state: ClusterState): boolean {
  const { postgres } = status;
  if (postgres.kind === "unknown") return postgres.bySql === undefined || needsLease(status, state);
  return postgres.kind === "unresponsive" || (postgres.kind === "standby" && postgres.isMute === true);
}

function needsLease({ postgres }: MemberStatus, state: ClusterState): boolean {
  return servedAs(postgres).kind === "primary" && reignsUnderLease(state);
}
