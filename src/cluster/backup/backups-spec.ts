/** When backups are made and rehearsed, and how long they are kept (`roadmap/0022-backups.md`). */
import type { BackupType } from "./backup-tool.ts";

export interface BackupsSpec {
  /** Texts of `base/schedule.ts`. Absent: backups are made only on request. */
  readonly schedule?: Readonly<Partial<Record<BackupType, string>>>;
  /** Of all schedules in this section. Absent: UTC. */
  readonly timeZone?: string;
  /** Absent: guacamole removes nothing. */
  readonly retention?: Retention;
  readonly rehearsal?: RehearsalSpec;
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
