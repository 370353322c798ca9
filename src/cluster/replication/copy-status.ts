/**
 * What members and supervisors report about clones and rewinds. The code calls both a clone and a rewind a
 * *copy*.
 */

/** The two phases of a copy in which the source server is working but PostgreSQL reports no progress. */
export const PHASE_AWAITING_CHECKPOINT = "waiting for a checkpoint";
export const PHASE_LISTING_FILES = "listing the source's files";

/**
 * The supervisor refuses a rewind for lack of disk space with this text, and the member recognizes the
 * refusal by the text.
 */
export const NO_SPACE_FOR_REWIND = "there is not enough space for the rewind";

/** The opening words of a rewind's failure if the primary has no connection for it, or is starting or stopping. */
export const REWIND_REFUSED = "the primary refuses the connection of pg_rewind";

/** The latest failure of a clone or of a rewind from one source server. */
export interface FailedCopy {
  readonly kind: "clone" | "rewind";
  /** The source server, as `host:port`. */
  readonly source: string;
  /** The cause of the failure, in one line. */
  readonly why: string;
  /**
   * The number of consecutive failures with the same cause. `count` is the number of consecutive failures
   * with any cause.
   */
  readonly sameCount: number;
  readonly count: number;
  /** The time since the latest failure. */
  readonly agoMs: number;
}

/** Why a member's clones or rewinds fail, or do not get the member to stream again. */
export interface CopyProblem {
  /** The cause, as a clause. */
  readonly why: string;
  /**
   * The id of the running `member reinit` operation that must fail, because every source has failed since the
   * operation started. Absent if a source is left to try, or if no operator has requested the copy.
   */
  readonly failsOperationId?: string;
  /** True if the primary refuses the member's rewind, and the clone that was to replace it has failed too. */
  readonly needsConnection?: true;
}

/**
 * Returns the remedy for a failed clone or rewind, in whole sentences.
 * @param why the cause of the failure.
 * @param name the member's name.
 */
export function copyRemedyOf(why: string, name: string): string {
  const reinitCommand = `'guacamole member reinit ${name}'`;
  if (/checksum/.test(why))
    return `The source has damaged pages. If it is the primary, promote a healthy standby with 'guacamole switchover'. Then run ${reinitCommand} for this member, and reinitialize the damaged one too.`;
  if (why.includes(NO_SPACE_FOR_REWIND))
    return `Enlarge that disk of ${name}, or free space on it: pg_rewind then starts automatically. Otherwise ${name} is cloned again within about ten minutes; ${reinitCommand} does that now.`;
  if (why.includes(REWIND_REFUSED))
    return `Wait: ${name} is cloned instead, and keeps its data until the clone is complete. If its disk has no space for both, the rewind is tried again; while commits wait for it, guacamole first ends the applications' sessions.`;
  if (/needs WAL from/.test(why))
    return "The primary removes WAL before the new clone has fetched it. Give its pg_wal more disk space, or set up WAL archiving.";
  return `Fix the cause of this error, on the source server or on ${name}. Then run ${reinitCommand} to retry immediately.`;
}
