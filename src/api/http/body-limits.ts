/**
 * The limits on the size of a request's body. They follow from the caller's scopes, so they are known before
 * any of the body is read.
 */
import { type Caller, includesScope } from "./access.ts";
import type { ApiProblem } from "./problem.ts";

export interface BodyLimits {
  readonly bytes: number;
  /**
   * The limit on object fields and array items, summed over all levels. One entry can take as little as two
   * bytes of text, but hundreds of bytes of memory during validation.
   */
  readonly entries: number;
  /**
   * The answer to a larger body, if that size shows that the caller lacks the scope for the request. If
   * absent, the answer is 413.
   */
  readonly refusal?: Pick<ApiProblem["parts"], "status" | "code" | "hint">;
}

/**
 * The limits for a caller without a token. Only requests to join arrive without one, and they need less than
 * a quarter of the limits.
 */
export const UNAUTHENTICATED_LIMITS: BodyLimits = { bytes: 32 * 1024, entries: 10_000 };
/** The default limits for a caller with a token. */
export const DEFAULT_BODY_LIMITS: BodyLimits = { bytes: 1024 * 1024, entries: 10_000 };
/** The limits that allow the largest change that fits into one Raft log entry. */
export const BULK_LIMITS: BodyLimits = { bytes: 1024 * 1024, entries: 200_000 };

/**
 * Checks whether the caller gets `BULK_LIMITS`. Only roles, databases and `pg_hba.conf` rules come in
 * thousands, and they need the scope `access`.
 */
export function maySendBulk({ scopes }: Caller): boolean {
  return includesScope(scopes, "access");
}
