/** When backups are made and rehearsed, and how long they are kept (`roadmap/0022-backups.md`). */

import { DEFAULT_TIME_ZONE, nextDue, type Schedule } from "../../base/schedule.ts";
import type { CloneFrom } from "../member.ts";
import { BACKUP_TYPES, type BackupType } from "./backup-tool.ts";
import type { Job } from "./job-records.ts";

export interface BackupsSpec {
  /** Texts of `base/schedule.ts`. Absent: backups are made only on request. */
  readonly schedule?: Readonly<Partial<Record<BackupType, string>>>;
  /** Of all schedules in this section. Absent: UTC. */
  readonly timeZone?: string;
  /** Absent: guacamole removes nothing. */
  readonly retention?: Retention;
  readonly rehearsal?: RehearsalSpec;
  /** Absent: `primary`. */
  readonly cloneFrom?: CloneFrom;
  /** Each backup has the cluster state, encrypted for these (`state-keys.ts`). Absent: it has none. */
  readonly publicKeys?: readonly string[];
}

/** It has at least one field. A backup stays while either needs it. */
export interface Retention {
  /** Every moment of this time before now stays restorable. */
  readonly windowMs?: number;
  /** So many of the newest full backups stay, with those that build on them. */
  readonly fullBackups?: number;
}

export interface RehearsalSpec {
  /** Absent: only on request. */
  readonly schedule?: string;
  /** Absent: the recovery and `pg_amcheck` decide alone. */
  readonly checks?: readonly RehearsalCheck[];
}

/** A query that must return one row with one column that is true. */
export interface RehearsalCheck {
  readonly database: string;
  readonly sql: string;
}

/** One line of a job's schedule. `type` is absent for a rehearsal. */
export interface JobSchedule extends Schedule {
  readonly type?: BackupType;
}

/** For backups the largest type comes first. Empty: the job runs only on request. */
export function schedulesOf(spec: BackupsSpec | undefined, job: Job): readonly JobSchedule[] {
  const timeZone = spec?.timeZone ?? DEFAULT_TIME_ZONE;
  const rehearsal = spec?.rehearsal?.schedule;
  if (job === "rehearsal") return rehearsal === undefined ? [] : [{ text: rehearsal, timeZone }];
  return BACKUP_TYPES.flatMap((type) => {
    const text = spec?.schedule?.[type];
    return text === undefined ? [] : [{ text, timeZone, type }];
  });
}

/** Infinite without a schedule. */
export function nextOf(schedules: readonly Schedule[], afterMs: number): number {
  return Math.min(...schedules.map((each) => nextDue(each, afterMs)));
}
