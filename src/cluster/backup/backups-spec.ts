/**
 * The spec's section `backups`, which says when backups and restore tests run, and how long backups are
 * retained (`roadmap/0022-backups.md`).
 */

import { DEFAULT_TIME_ZONE, nextDue, type Schedule } from "../../base/schedule.ts";
import type { CloneFrom } from "../member.ts";
import { BACKUP_TYPES, type BackupType } from "./backup-tool.ts";
import type { Job } from "./job-records.ts";

export interface BackupsSpec {
  /**
   * The schedule for each type of backup, in the syntax of `base/schedule.ts`. If absent, backups are taken
   * only on request.
   */
  readonly schedule?: Readonly<Partial<Record<BackupType, string>>>;
  /** The time zone of all schedules in this section. If absent, it is UTC. */
  readonly timeZone?: string;
  /** If absent, guacamole removes no backups and no WAL. */
  readonly retention?: Retention;
  /** The schedule and the queries of restore tests. */
  readonly rehearsal?: RestoreTestSpec;
  /** The source from which standbys are cloned. If absent, it is `primary`. */
  readonly cloneFrom?: CloneFrom;
  /**
   * The public keys for which the cluster state in each backup is encrypted (`state-keys.ts`). If absent,
   * backups contain no cluster state.
   */
  readonly publicKeys?: readonly string[];
}

/**
 * The policy for removing old backups. At least one field is set, and a backup is retained while either field
 * needs it.
 */
export interface Retention {
  /** The length of the recovery window. Every moment within this time before now stays restorable. */
  readonly windowMs?: number;
  /** How many of the newest full backups are retained, together with the backups that build on them. */
  readonly fullBackups?: number;
}

export interface RestoreTestSpec {
  /** If absent, restore tests run only on request. */
  readonly schedule?: string;
  /**
   * The user's queries that the restored data must pass. If absent, only the recovery and the built-in checks
   * such as `pg_amcheck` decide the result.
   */
  readonly checks?: readonly RestoreTestCheck[];
}

/** A user's query for restore tests. It must return one row with one column whose value is true. */
export interface RestoreTestCheck {
  readonly database: string;
  readonly sql: string;
}

/** One entry of a job's schedule. `type` is absent for a restore test. */
export interface JobSchedule extends Schedule {
  readonly type?: BackupType;
}

/**
 * Lists a job's schedules. For backups the order is full, differential, incremental. The list is empty if the
 * job runs only on request.
 */
export function schedulesOf(spec: BackupsSpec | undefined, job: Job): readonly JobSchedule[] {
  const timeZone = spec?.timeZone ?? DEFAULT_TIME_ZONE;
  const restoreTestSchedule = spec?.rehearsal?.schedule;
  if (job === "rehearsal")
    return restoreTestSchedule === undefined ? [] : [{ text: restoreTestSchedule, timeZone }];
  return BACKUP_TYPES.flatMap((type) => {
    const text = spec?.schedule?.[type];
    return text === undefined ? [] : [{ text, timeZone, type }];
  });
}

/**
 * Returns the first time after `afterMs` at which any of the schedules is due, or `Infinity` if there is no
 * schedule.
 */
export function nextDueOfAny(schedules: readonly Schedule[], afterMs: number): number {
  return Math.min(...schedules.map((each) => nextDue(each, afterMs)));
}
