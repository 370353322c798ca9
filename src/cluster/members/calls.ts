import { hostCall, nothing, trusted } from "../host-call.ts";
import type { DataOrigin } from "./data-origin.ts";

/** The call that makes a member's PostgreSQL reload its configuration. */
export const RELOAD = hostCall({
  method: "reload",
  deadlineMs: 5_000,
  request: nothing,
  answer: trusted<object>,
});

/** The call that reads the `initdb` options of a member's data. Releases before 0.5.0 do not answer it. */
export const READ_ORIGIN = hostCall({
  method: "read-origin",
  deadlineMs: 4_000,
  request: nothing,
  answer: trusted<DataOrigin>,
});
