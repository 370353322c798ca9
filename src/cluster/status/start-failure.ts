/**
 * Classifies why PostgreSQL exits at each start, by the last error in its log. Only that message can show
 * that a fresh clone would help. Any other failure may be a fault of the host, which a clone would meet again
 * hours later. The log is in English by then (`READABLE_LOG_LOCALE` in `desired-settings.ts`).
 */

/** The beginning of the `startProblem` of a server that exits after it has read its data. */
export const EXITS_AT_START_PREFIX = "PostgreSQL ends at each start";

/** The end of the `startProblem` of a server that started only after the changed parameters were left out. */
export const OLD_PARAMETERS_SUFFIX = "it runs with the old parameters; the configured ones need a restart";

/**
 * Matches faults of the host: the error messages of the C library, and the message for a tablespace without
 * its directory.
 */
const HOST_FAULT_PATTERN =
  /No such file|does not exist|No space|quota|Permission denied|not permitted|Input\/output|Read-only file|Too many open|allocate memory|Stale file/;

/**
 * Matches the errors of a recovery in which the WAL, the pages and the control file contradict each other. A
 * PANIC by itself proves no damage, because it may report a full disk, in any language.
 */
const DATA_DAMAGE_PATTERN =
  /invalid page|invalid (?:lp|max offset)|failed to add|unknown op code|checkpoint record|redo location|timeline|WAL ends before|incorrect checksum|invalid data|invalid magic|corrupt|read (?:only )?\d+ of|read too few bytes/;

/**
 * Checks whether an error shows damaged data, and no fault of the host.
 * @param fatalLine the line of PostgreSQL's log that gives the reason for its exit.
 */
export function showsDamage(fatalLine: string): boolean {
  return DATA_DAMAGE_PATTERN.test(fatalLine) && !HOST_FAULT_PATTERN.test(fatalLine);
}

/**
 * The parameters that `ALTER SYSTEM` has set: each name in lower case, with the beginning of its value. The
 * value is null if it may hold a secret.
 */
export type AlterSystemValues = readonly (readonly [name: string, value: string | null])[];

/** The part of a member's status that concerns PostgreSQL's start and configuration files. */
export interface StartReport {
  /**
   * Why PostgreSQL does not start, or does not start with the configured parameters. Absent if it starts, or
   * if no start was attempted.
   */
  readonly startProblem?: string;
  /**
   * Why PostgreSQL rejects the data directory's `postgresql.conf`, and the consequence. Absent if it accepts
   * the file.
   */
  readonly configProblem?: string;
  /** What `ALTER SYSTEM` has set on this server. Absent if that is unknown. */
  readonly altered?: AlterSystemValues;
  /** Set if Debian's packaging would delete the data, and guacamole cannot prevent that. */
  readonly debiansReach?: { readonly what: string; readonly remedy: string };
}
