/** The calls between hosts that a major upgrade uses. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { Parameters } from "../parameters/parameters.ts";

/**
 * A position in a file of the upgraded data, or in the bundle, which is the file from which standbys rebuild
 * the result of `pg_upgrade`.
 */
export interface PiecePosition {
  /** The file's path, relative to the data directory. An empty path means the bundle. */
  readonly path: string;
  readonly offset: number;
}

/**
 * Reads a piece of the data that `pg_upgrade` has created, encoded in base64. An empty answer means that the
 * file ends at that offset.
 */
export const READ_UPGRADED_DATA = hostCall({
  method: "read-upgraded",
  deadlineMs: 10_000,
  request: parseUnchecked<PiecePosition & { readonly operationId: string }>,
  answer: parseUnchecked<string>,
});

/** Lists the roles whose code `pg_upgrade` may run as the superuser. It logs in to every database. */
export const LIST_CODE_AUTHORS = hostCall({
  method: "code-authors",
  deadlineMs: 140_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<readonly string[]>,
});

/**
 * Checks whether the host could run a copy of its data under the given major version. Otherwise the call
 * fails with a message that says what the host lacks.
 */
export const CHECK_MAJOR_VERSION = hostCall({
  method: "check-major",
  deadlineMs: 50_000,
  request: parseUnchecked<{ readonly major: number; readonly parameters: Parameters }>,
  answer: parseEmptyRequest,
});
