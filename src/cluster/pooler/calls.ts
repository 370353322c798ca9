import type { LogIndex, MemberId } from "../../base/ids.ts";
import { hostCall, trusted } from "../host-call.ts";
import type { PooledTransaction, PoolerReport } from "./pooler.ts";
import { PAUSE_TIMEOUT_MS_MAX } from "./pooler-spec.ts";
import type { JudgedChange, RolesQuestion } from "./refusals.ts";
import { ENDING_MS_MAX, type Ended } from "./renewal.ts";

/** A primary asks for a pause before it stops. */
export interface PauseRequest {
  /** Names the planned stop (`decision/pooler/planned-stop.ts`). */
  readonly stopId: string;
  /** Names this attempt. */
  readonly id: string;
  /** The stop is in the log up to here, which the called member may not have applied yet. */
  readonly logIndex: LogIndex;
}

export interface DrainRequest {
  /** Its PostgreSQL is about to stop. */
  readonly memberId: MemberId;
  readonly withinMs: number;
  /** Absent: it is a standby, and readers go to another server. */
  readonly pause?: PauseRequest;
}

/** Waits until a host's pooler has left a server. The answer has the transactions that still run there at the end of the time. */
export const DRAIN_POOLER = hostCall({
  method: "drain-pooler",
  deadlineMs: PAUSE_TIMEOUT_MS_MAX + 5_000,
  request: trusted<DrainRequest>,
  answer: trusted<readonly PooledTransaction[]>,
  answerField: "running",
});

/** Takes a pause back. */
export const RESUME_POOLER = hostCall({
  method: "resume-pooler",
  deadlineMs: 2_000,
  request: trusted<Pick<PauseRequest, "id">>,
  answer: trusted<object>,
});

/** What the host's supervisor has said of its pooler lately; its pools can be two seconds old, unless `isFresh` is set. Null: nothing. */
export const DESCRIBE_POOLER = hostCall({
  method: "describe-pooler",
  deadlineMs: 1_000,
  request: trusted<{ readonly isFresh?: true }>,
  answer: trusted<PoolerReport | null>,
  answerField: "report",
});

/** How roles stand with the poolers, by the called member's PostgreSQL. */
export const JUDGE_ROLES = hostCall({
  method: "judge-roles",
  deadlineMs: 5_000,
  request: trusted<RolesQuestion>,
  answer: trusted<readonly JudgedChange[]>,
  answerField: "roles",
});

/** Has a host's pooler replace its server connections to a database. Null: to all. */
export const RECONNECT_POOLER = hostCall({
  method: "reconnect-pooler",
  deadlineMs: ENDING_MS_MAX + 3_000,
  request: trusted<{ readonly database: string | null }>,
  answer: trusted<Ended>,
});

/** Ends the clients that some roles have on a host's pooler. */
export const END_POOLED_CLIENTS = hostCall({
  method: "end-pooled-clients",
  deadlineMs: ENDING_MS_MAX + 3_000,
  request: trusted<{ readonly roles: readonly string[] }>,
  answer: trusted<Ended>,
});
