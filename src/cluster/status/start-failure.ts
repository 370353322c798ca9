/**
 * Why PostgreSQL ends at each start, by its last words. Only they can show that other data would help: whatever else they say
 * may be a fault of the host, which a clone would meet again hours later. They are English by then (`READABLE_LOG` in `desired-settings.ts`).
 */

/** Begins the `startProblem` of a server that has read its data. */
export const ENDS_AT_START = "PostgreSQL ends at each start";

/** Ends the `startProblem` of a server that has started once the changed parameters were left out. */
export const RUNS_AS_BEFORE = "it runs with the old parameters; the configured ones need a restart";

/** The messages of the C library, and of a tablespace without its directory. */
const OF_HOST =
  /No such file|does not exist|No space|quota|Permission denied|not permitted|Input\/output|Read-only file|Too many open|allocate memory|Stale file/;

/** What a recovery says where WAL, pages and control file contradict each other. A PANIC alone may be a full disk, in any language. */
const OF_DATA =
  /invalid page|invalid (?:lp|max offset)|failed to add|unknown op code|checkpoint record|redo location|timeline|WAL ends before|incorrect checksum|invalid data|invalid magic|corrupt|read (?:only )?\d+ of|read too few bytes/;

/** @param fatal the line of PostgreSQL's log that says why it ended. */
export function showsDamage(fatal: string): boolean {
  return OF_DATA.test(fatal) && !OF_HOST.test(fatal);
}

/** Names in lower case, each with the beginning of its value. Null: that may hold a secret. */
export type AlteredValues = readonly (readonly [name: string, value: string | null])[];

/** Part of a member's status. */
export interface StartReport {
  /** Why PostgreSQL does not start, or not with the configured parameters. Absent: it starts, or has not tried. */
  readonly startProblem?: string;
  /** Why PostgreSQL rejects the data directory's `postgresql.conf`, and what follows. Absent: it does not, or an older release. */
  readonly configProblem?: string;
  /** What ALTER SYSTEM has set there. Absent: an older release. */
  readonly altered?: AlteredValues;
  /** Debian's packaging would delete the data, and guacamole cannot change that. Absent: it would not, or an older release. */
  readonly debiansReach?: { readonly what: string; readonly remedy: string };
}
