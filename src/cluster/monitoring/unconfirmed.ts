/** Facts that stay a warning until an `admin` confirms them. They are in the cluster state, so they outlast restarts and failovers. */
import type { FailedDeallocate } from "../pooler/failed-deallocate.ts";
import type { LeftSlot } from "../replication/subscriptions.ts";
import type { Unlinked } from "../site/link.ts";

/** Their ends are recorded by `backup/protections.ts`. */
export const PROTECTIONS = [
  "archive",
  "restore-command",
  "backup-schedule",
  "rehearsal-schedule",
  "retention",
  "backup-keys",
] as const;
export type Protection = (typeof PROTECTIONS)[number];

/** The names that `guacamole confirm` takes. A cluster from a backup begins with the last two (`members/recover-group.ts`). */
export const SUBJECTS = [
  ...PROTECTIONS,
  "lost-commits",
  "left-slots",
  "unlinked-site",
  "damaged-pages",
  "recovered-tokens",
  "recovered-retention",
] as const;
export type Subject = (typeof SUBJECTS)[number];

export interface Unconfirmed {
  /** Damaged pages are recorded with their member (`status/damage.ts`). */
  readonly subject: Exclude<Subject, "damaged-pages">;
  /** Of the command that has caused it. */
  readonly atMs: number;
  readonly by: string;
  /** Only of `lost-commits`, which is there once for each role. */
  readonly deallocate?: FailedDeallocate;
  /** Only of `left-slots`, which is there once for each slot. */
  readonly leftSlot?: LeftSlot;
  /** Only of `unlinked-site`, which is there once for each link, and is a warning only while that site accepts writes. */
  readonly unlinked?: Unlinked;
}
