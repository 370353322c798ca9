/** Declares the calls between hosts that collect status information on request. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { HostSurvey, ServerUsage } from "./host-survey.ts";

/**
 * Asks a host for its disks, and for the members that it can reach. A user waits for the answer, so the
 * deadline for a frozen host is short.
 */
export const SURVEY_HOST = hostCall({
  method: "survey-host",
  deadlineMs: 1_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<HostSurvey>,
});

/** Asks a member for the connection count and the size of its PostgreSQL. */
export const READ_USAGE = hostCall({
  method: "read-usage",
  deadlineMs: 3_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<ServerUsage>,
});
