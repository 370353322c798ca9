import { hostCall, nothing, trusted } from "../host-call.ts";
import type { DeclaredReport } from "./catalog.ts";

/** Whether a member has the declared roles and databases. */
export const DECLARED_REPORT = hostCall({
  method: "declared-report",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<DeclaredReport>,
});
