import { hostCall, nothing, trusted } from "../host-call.ts";

/** A member's PostgreSQL reads its settings again. */
export const RELOAD = hostCall({
  method: "reload",
  deadlineMs: 5_000,
  request: nothing,
  answer: trusted<object>,
});
