import type { Ancestor } from "../failover/timelines.ts";
import { hostCall, nothing, trusted } from "../host-call.ts";
import type { OfferResult } from "./archive.ts";
import type { ArchiveSetting, PgBackRestCall } from "./archive-setting.ts";
import type { BackupReport, Preparation, WalEnd } from "./backup.ts";
import type { BackupType } from "./backup-tool.ts";
import type { Retention } from "./backups-spec.ts";
import type { ExpiryReport, HostStorage, RemovalStep, StepResult } from "./expiry.ts";
import type { LookBackQuestion, LookBackReport } from "./look-back.ts";
import type { RehearsalQuestion, RehearsalReport } from "./rehearsal.ts";
import type { RestoreQuestion, RestoreReport } from "./restore.ts";

/** The backups that a member sees; with `isNew` it begins another. Null: its host has no directory for any. */
export const BACKUPS = hostCall({
  method: "backups",
  deadlineMs: 10_000,
  request: trusted<{
    readonly isNew: boolean;
    readonly type?: BackupType;
    /** Backups that the new one must not build on. */
    readonly unsound?: readonly string[];
    readonly operationId?: string;
  }>,
  answer: trusted<BackupReport | null>,
  answerField: "backups",
});

/** Why a host could not archive there; null: it can. `pgbackrest` is absent unless the host's file names that tool. */
export const TRY_ARCHIVE = hostCall({
  method: "try-archive",
  deadlineMs: 15_000,
  request: trusted<
    ArchiveSetting & {
      /** The cluster's system identifier, once it has one. */
      readonly system?: string;
      /** The host makes an archive of the directory, which is not empty then. */
      readonly marks?: true;
      /** It takes that mark away again. */
      readonly unmarks?: true;
      /** The mark is that of the dry run with this number, and counts for no other request. */
      readonly trial?: number;
    }
  >,
  answer: trusted<{
    readonly problem: string | null;
    readonly isEmpty?: true;
    readonly pgbackrest?: PgBackRestCall;
  }>,
});

/** Why a host's tool makes no backups. Null: nothing is known against it. */
export const TRY_BACKUP_TOOL = hostCall({
  method: "try-backup-tool",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<string | null>,
  answerField: "why",
});

/** The backups that a member sees, and what it does and needs, for the retention. */
export const STORAGE = hostCall({
  method: "storage",
  deadlineMs: 15_000,
  request: nothing,
  answer: trusted<HostStorage>,
});

/** One step of the removal with this id. Null: the step only looks. */
export const REMOVE_OLD = hostCall({
  method: "remove-old",
  deadlineMs: 20_000,
  request: trusted<{ readonly step: RemovalStep; readonly expiryId: string | null }>,
  answer: trusted<StepResult>,
});

/** The leader says what the retention keeps. Unless `isDryRun`, it removes the rest first. `retention` is tried in place of the spec's. */
export const EXPIRE = hostCall({
  method: "expire",
  deadlineMs: 55_000,
  request: trusted<{ readonly isDryRun: boolean; readonly retention?: Retention }>,
  answer: trusted<ExpiryReport>,
});

/** The primary writes WAL that a backup or a restore needs. `point` names a restore point that `close-wal` makes first. Null: there was nothing to do. */
export const PREPARE = hostCall({
  method: "prepare",
  deadlineMs: 25_000,
  request: trusted<{ readonly what: Preparation; readonly point?: string }>,
  answer: trusted<WalEnd | null>,
  answerField: "written",
});

/** Has a member archive a file of the history with these ancestors again, if one of `probes` comes back from the archive on its host. */
export const OFFER_WAL = hostCall({
  method: "offer-wal",
  deadlineMs: 320_000,
  request: trusted<{
    readonly wal: string;
    readonly ancestors: readonly Ancestor[];
    readonly probes: readonly string[];
  }>,
  answer: trusted<OfferResult>,
  answerField: "offered",
});

/** Has a member restore a backup for a test, or report how that went. Null: it has made no rehearsal. */
export const REHEARSAL = hostCall({
  method: "rehearsal",
  deadlineMs: 20_000,
  request: trusted<RehearsalQuestion>,
  answer: trusted<RehearsalReport | null>,
  answerField: "rehearsal",
});

/** Has a member recover a backup, or report how that went. Null: it restored nothing. */
export const RESTORE = hostCall({
  method: "restore",
  deadlineMs: 60_000,
  request: trusted<RestoreQuestion>,
  answer: trusted<RestoreReport | null>,
  answerField: "restore",
});

/** Has a member search the WAL, open or close a temporary copy, or report on either. Null: it has never done that. */
export const LOOK_BACK = hostCall({
  method: "look-back",
  deadlineMs: 55_000,
  request: trusted<LookBackQuestion>,
  answer: trusted<LookBackReport | null>,
  answerField: "report",
});
