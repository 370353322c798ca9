/** The major versions of PostgreSQL that guacamole is tested with. */

/**
 * The oldest supported major version. Older ones lack necessary features, such as reloading
 * `primary_conninfo` and `pg_rewind --config-file`.
 */
export const OLDEST_MAJOR = 15;

/**
 * The newest major version that is tested. Each major version renames columns, wait events or messages that
 * guacamole reads, so raise this number only when the tests pass on the next one.
 */
export const NEWEST_TESTED_MAJOR = 19;

/** All tested major versions, the newest first. guacamole's packages accept these versions of the server. */
export const TESTED_MAJORS = Array.from(
  { length: NEWEST_TESTED_MAJOR - OLDEST_MAJOR + 1 },
  (_, offset) => NEWEST_TESTED_MAJOR - offset,
);

/**
 * Returns a sentence without its full stop if the major version is newer than the tested ones. Otherwise
 * returns null.
 */
export function whyUntested(major: number): string | null {
  return major > NEWEST_TESTED_MAJOR
    ? `this release of guacamole is tested with PostgreSQL ${OLDEST_MAJOR} to ${NEWEST_TESTED_MAJOR}, not with ${major}`
    : null;
}

export const UNTESTED_HINT =
  "Install a release of guacamole that is tested with it. Until then, try a failover and a restore before you rely on them.";
