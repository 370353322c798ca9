import { hostCall, nothing, trusted } from "../host-call.ts";
import type { Parameters } from "../parameters/parameters.ts";

/** A place in the bundle, or in a file of the new data. */
export interface PiecePlace {
  /** Relative to the data directory. Empty: the bundle. */
  readonly path: string;
  readonly offset: number;
}

/** Reads from the data that `pg_upgrade` has made, in base64. Empty: the file ends there. */
export const READ_UPGRADED = hostCall({
  method: "read-upgraded",
  deadlineMs: 10_000,
  request: trusted<PiecePlace & { readonly operationId: string }>,
  answer: trusted<string>,
});

/** The roles whose code `pg_upgrade` may run as the superuser. */
export const CODE_AUTHORS = hostCall({
  method: "code-authors",
  deadlineMs: 8_000,
  request: nothing,
  answer: trusted<readonly string[]>,
});

/** Fails, with what it lacks, unless the host could run a copy of its data at that major. */
export const CHECK_MAJOR = hostCall({
  method: "check-major",
  deadlineMs: 50_000,
  request: trusted<{ readonly major: number; readonly parameters: Parameters }>,
  answer: nothing,
});
