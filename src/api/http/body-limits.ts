/** What a body may cost. The limits follow from the caller's rights, so they are known before a byte of it is read. */
import { type Caller, mayDo } from "./access.ts";
import type { ApiProblem } from "./problem.ts";

export interface BodyLimits {
  readonly bytes: number;
  /** Fields and items, at all levels. One takes two bytes of text, and hundreds of bytes of memory while it is checked. */
  readonly entries: number;
  /** The answer to a larger body, if its size shows that the caller may not send it. Absent: 413. */
  readonly refusal?: Pick<ApiProblem["parts"], "status" | "code" | "hint">;
}

/** Without a token. Only requests to join arrive like that, and they need less than a quarter of it. */
export const STRANGER_LIMITS: BodyLimits = { bytes: 32 * 1024, entries: 10_000 };
/** With a token. */
export const USUAL_LIMITS: BodyLimits = { bytes: 1024 * 1024, entries: 10_000 };
/** Room for the largest change that fits into one entry of the log. */
export const BULK_LIMITS: BodyLimits = { bytes: 1024 * 1024, entries: 200_000 };

/** Only roles, databases and rules for connections come in thousands. */
export function maySendBulk({ scopes }: Caller): boolean {
  return mayDo(scopes, "access");
}
