/**
 * Facts that stay a warning until a user with the scope `admin` confirms them. They are in the cluster state,
 * so they survive restarts and failovers.
 */
import type { FailedDeallocate } from "../pooler/failed-deallocate.ts";
import type { LeftoverSlot } from "../replication/subscriptions.ts";
import type { ReturnedAccess } from "../roles/corrections.ts";
import type { RemovedLink } from "../site/link.ts";

/**
 * The settings that protect the data, and that raise a warning when they are turned off.
 * `backup/protections.ts` records that.
 */
export const PROTECTIONS = [
  "archive",
  "restore-command",
  "backup-schedule",
  "rehearsal-schedule",
  "retention",
  "backup-keys",
] as const;
export type Protection = (typeof PROTECTIONS)[number];

/**
 * The names that `guacamole confirm` accepts. A cluster that was recovered from a backup starts with
 * `recovered-tokens` and `recovered-retention` unconfirmed (`members/recover-group.ts`).
 */
export const CONFIRMABLE_SUBJECTS = [
  ...PROTECTIONS,
  "lost-commits",
  "left-slots",
  "unlinked-site",
  "damaged-pages",
  "recovered-tokens",
  "recovered-retention",
  "returned-access",
] as const;
export type ConfirmableSubject = (typeof CONFIRMABLE_SUBJECTS)[number];

export interface UnconfirmedWarning {
  /** Damaged pages are not in this list, because they are recorded with their member (`status/damage.ts`). */
  readonly subject: Exclude<ConfirmableSubject, "damaged-pages">;
  /** The time of the command that caused the warning. `by` is that command's author. */
  readonly atMs: number;
  readonly by: string;
  /** Present only for `lost-commits`, which has one entry for each role. */
  readonly deallocate?: FailedDeallocate;
  /** Present only for `left-slots`, which has one entry for each slot. */
  readonly leftSlot?: LeftoverSlot;
  /**
   * Present only for `unlinked-site`, which has one entry for each link. The entry is a warning only while
   * the unlinked site accepts writes.
   */
  readonly unlinked?: RemovedLink;
  /** Present only for `returned-access`, which has one entry for each role and part. */
  readonly returned?: ReturnedAccess;
}
