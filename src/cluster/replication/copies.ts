/** What members and supervisors tell of clones and rewinds, which are both called copies here. */

/** Phases in which the source works, and PostgreSQL shows no progress. */
export const AWAITS_CHECKPOINT = "waiting for a checkpoint";
export const AWAITS_FILE_LIST = "listing the source's files";

/** The supervisor refuses a rewind with these words, and the member recognizes the refusal by them. */
export const NO_ROOM_FOR_REWIND = "there is not enough space for the rewind";

/** The latest failure of one kind of copy from one source. */
export interface FailedCopy {
  readonly kind: "clone" | "rewind";
  /** host:port. */
  readonly source: string;
  /** One line. */
  readonly why: string;
  /** How often in a row with this cause, and with any. */
  readonly sameCount: number;
  readonly count: number;
  readonly agoMs: number;
}

/** Why a member's copies fail, or do not help. */
export interface CopyTrouble {
  /** A clause. */
  readonly why: string;
  /** Every source has failed since this `member reinit` began. Absent: not yet, or nobody has asked for the copy. */
  readonly failsOperationId?: string;
}

/** The way out of this trouble, in sentences. */
export function copyWayOut(why: string, name: string): string {
  const again = `'guacamole member reinit ${name}'`;
  if (/checksum/.test(why))
    return `The source has damaged pages. If it is the primary, promote a healthy standby with 'guacamole switchover'. Then run ${again} for this member, and reinitialize the damaged one too.`;
  if (why.includes(NO_ROOM_FOR_REWIND))
    return `Enlarge that disk of ${name}, or free space on it: pg_rewind then starts automatically. Otherwise ${name} is cloned again within about ten minutes; ${again} does that now.`;
  if (/needs WAL from/.test(why))
    return "The primary removes WAL before the new clone has fetched it. Give its pg_wal more disk space, or set up WAL archiving.";
  return `Fix the cause of this error, on the source server or on ${name}. Then run ${again} to retry immediately.`;
}
