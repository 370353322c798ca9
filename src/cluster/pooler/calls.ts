/** The calls between hosts that concern poolers. */
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { hostCall, parseUnchecked } from "../host-call.ts";
import type { PooledTransaction, PoolerReport } from "./pooler.ts";
import { PAUSE_TIMEOUT_MS_MAX } from "./pooler-spec.ts";
import type { RoleAccessChange, RoleAccessRequest } from "./refusals.ts";
import { DISCONNECT_WAIT_MS_MAX, type DisconnectResult } from "./renewal.ts";

/** A primary's request that the poolers pause before it stops. */
export interface PauseRequest {
  /** The id of the planned stop (`decision/pooler/planned-stop.ts`). */
  readonly stopId: string;
  /** The id of this attempt to pause. */
  readonly id: string;
  /**
   * The Raft log index up to which the planned stop is recorded. The called member may not have applied that
   * entry yet.
   */
  readonly logIndex: LogIndex;
}

export interface DrainRequest {
  /** The member whose PostgreSQL is about to stop. */
  readonly memberId: MemberId;
  readonly withinMs: number;
  /** If absent, the server is a standby, and its readers are sent to another server without a pause. */
  readonly pause?: PauseRequest;
}

/**
 * Waits until a host's pooler runs no transaction on a server. The answer lists the transactions that still
 * run there when the time is up.
 */
export const DRAIN_POOLER = hostCall({
  method: "drain-pooler",
  deadlineMs: PAUSE_TIMEOUT_MS_MAX + 5_000,
  request: parseUnchecked<DrainRequest>,
  answer: parseUnchecked<readonly PooledTransaction[]>,
  answerField: "running",
});

/** Withdraws a pause request. */
export const RESUME_POOLER = hostCall({
  method: "resume-pooler",
  deadlineMs: 2_000,
  request: parseUnchecked<Pick<PauseRequest, "id">>,
  answer: parseUnchecked<object>,
});

/**
 * Returns the latest report of the host's supervisor about its pooler, or null if there is no report. The
 * pools in it can be two seconds old, unless `isFresh` is set.
 */
export const DESCRIBE_POOLER = hostCall({
  method: "describe-pooler",
  deadlineMs: 1_000,
  request: parseUnchecked<{ readonly isFresh?: true }>,
  answer: parseUnchecked<PoolerReport | null>,
  answerField: "report",
});

/**
 * Asks whether the poolers admit certain roles, before and after a planned change, according to the called
 * member's PostgreSQL.
 */
export const JUDGE_ROLES = hostCall({
  method: "judge-roles",
  deadlineMs: 5_000,
  request: parseUnchecked<RoleAccessRequest>,
  answer: parseUnchecked<readonly RoleAccessChange[]>,
  answerField: "roles",
});

/**
 * Has a host's pooler replace its server connections to one database, or to all databases if `database` is
 * null.
 */
export const RECONNECT_POOLER = hostCall({
  method: "reconnect-pooler",
  deadlineMs: DISCONNECT_WAIT_MS_MAX + 3_000,
  request: parseUnchecked<{ readonly database: string | null }>,
  answer: parseUnchecked<DisconnectResult>,
});

/** Disconnects the clients of the given roles from a host's pooler. */
export const END_POOLED_CLIENTS = hostCall({
  method: "end-pooled-clients",
  deadlineMs: DISCONNECT_WAIT_MS_MAX + 3_000,
  request: parseUnchecked<{ readonly roles: readonly string[] }>,
  answer: parseUnchecked<DisconnectResult>,
});
