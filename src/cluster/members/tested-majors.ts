/** The major versions of PostgreSQL that guacamole is tested with. */

/** Older versions lack necessary features (a reload of `primary_conninfo`, `pg_rewind --config-file`, …). */
export const OLDEST_MAJOR = 15;

/** Each major renames columns, wait events or messages that guacamole reads. Raise it when the tests pass on the next. */
export const NEWEST_TESTED_MAJOR = 19;

/** The newest first. The packages accept these servers. */
export const TESTED_MAJORS = Array.from(
  { length: NEWEST_TESTED_MAJOR - OLDEST_MAJOR + 1 },
  (_, back) => NEWEST_TESTED_MAJOR - back,
);

/** As a sentence without its full stop. Null: it is tested. */
export function whyUntested(major: number): string | null {
  return major > NEWEST_TESTED_MAJOR
    ? `this release of guacamole is tested with PostgreSQL ${OLDEST_MAJOR} to ${NEWEST_TESTED_MAJOR}, not with ${major}`
    : null;
}

export const UNTESTED_HINT =
  "Install a release of guacamole that is tested with it. Until then, try a failover and a restore before you rely on them.";
