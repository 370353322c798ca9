import { hostCall, trusted } from "../host-call.ts";
import type { BackupReport, Preparation, WalEnd } from "./backup.ts";
import type { BackupType } from "./backup-tool.ts";
import type { RestoreQuestion, RestoreReport } from "./restore.ts";

/** The backups that a member sees; with `isNew` it begins another. Null: its host has no directory for any. */
export const BACKUPS = hostCall({
  method: "backups",
  deadlineMs: 10_000,
  request: trusted<{ readonly isNew: boolean; readonly type?: BackupType; readonly operationId?: string }>,
  answer: trusted<BackupReport | null>,
  answerField: "backups",
});

/** The primary writes WAL that a backup or a restore needs. Null: there was nothing to do. */
export const PREPARE = hostCall({
  method: "prepare",
  deadlineMs: 25_000,
  request: trusted<{ readonly what: Preparation }>,
  answer: trusted<WalEnd | null>,
  answerField: "written",
});

/** Has a member recover a backup, or report how that went. Null: it restored nothing. */
export const RESTORE = hostCall({
  method: "restore",
  deadlineMs: 60_000,
  request: trusted<RestoreQuestion>,
  answer: trusted<RestoreReport | null>,
  answerField: "restore",
});
