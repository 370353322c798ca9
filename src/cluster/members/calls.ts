import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { DataOrigin } from "./data-origin.ts";

/** The call that makes a member's PostgreSQL reload its configuration. */
export const RELOAD = hostCall({
  method: "reload",
  deadlineMs: 5_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<object>,
});

/** The call that reads the `initdb` options of a member's data. */
export const READ_INITDB_OPTIONS = hostCall({
  method: "read-origin",
  deadlineMs: 4_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<DataOrigin>,
});
