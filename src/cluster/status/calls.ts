import { hostCall, nothing, trusted } from "../host-call.ts";
import type { HostSurvey } from "./host-survey.ts";

/** A host's disks, and whom it hears. A screen waits for it, so a host that is frozen is given up soon. */
export const SURVEY_HOST = hostCall({
  method: "survey-host",
  deadlineMs: 1_000,
  request: nothing,
  answer: trusted<HostSurvey>,
});
