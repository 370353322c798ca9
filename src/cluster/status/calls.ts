import { hostCall, nothing, trusted } from "../host-call.ts";
import type { HostSurvey, ServerUsage } from "./host-survey.ts";

/** A host's disks, and whom it hears. A screen waits for it, so a host that is frozen is given up soon. */
export const SURVEY_HOST = hostCall({
  method: "survey-host",
  deadlineMs: 1_000,
  request: nothing,
  answer: trusted<HostSurvey>,
});

/** The connections and the size of a member's PostgreSQL. Releases before 0.6.0 do not answer. */
export const READ_USAGE = hostCall({
  method: "read-usage",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<ServerUsage>,
});
