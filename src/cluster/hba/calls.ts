import { hostCall, parseUnchecked } from "../host-call.ts";
import type { AccessLines } from "../managed-settings.ts";
import type { AccessTestResult } from "./access-test-result.ts";

/** Lets a member's PostgreSQL validate `pg_hba.conf` and `pg_ident.conf` lines, without applying them. */
export const TRY_ACCESS = hostCall({
  method: "try-access",
  // PostgreSQL reads the rules in a tenth of a second. But a test may have to wait for another test, and on a
  // host without data for an `initdb`.
  deadlineMs: 25_000,
  request: parseUnchecked<{ readonly lines: AccessLines }>,
  answer: parseUnchecked<AccessTestResult>,
  answerField: "trial",
});
