/** Declares the calls between hosts that concern backups, the WAL archive and restores. */

import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import type { Ancestor } from "../safety/timelines.ts";
import type { ArchiveAttemptResult } from "./archive.ts";
import type { ArchiveSetting, PgBackRestInvocation } from "./archive-setting.ts";
import type { BackupReport, WalEnd, WalPreparation } from "./backup.ts";
import type { BackupType } from "./backup-tool.ts";
import type { Retention } from "./backups-spec.ts";
import type { ExpiryReport, HostStorage, RemovalStep, RemovalStepResult } from "./expiry.ts";
import type { RestoreQuestion, RestoreReport } from "./restore.ts";
import type { RestoreTestQuestion, RestoreTestReport } from "./restore-test.ts";
import type { SearchOrCopyQuestion, SearchOrCopyReport } from "./search-or-copy.ts";

/**
 * Lists the backups that a member sees. With `isNew`, the member also starts a new backup. The answer is null
 * if its host has no storage for backups.
 */
export const BACKUPS = hostCall({
  method: "backups",
  deadlineMs: 10_000,
  request: parseUnchecked<{
    readonly isNew: boolean;
    readonly type?: BackupType;
    /** The names of damaged backups that the new backup must not build on. */
    readonly unsound?: readonly string[];
    readonly operationId?: string;
  }>,
  answer: parseUnchecked<BackupReport | null>,
  answerField: "backups",
});

/**
 * Tests whether a host could archive WAL to a directory or a stanza. `problem` is null if the host can.
 * `pgbackrest` is absent unless the host's file names that tool.
 */
export const TRY_ARCHIVE = hostCall({
  method: "try-archive",
  deadlineMs: 15_000,
  request: parseUnchecked<
    ArchiveSetting & {
      /** The cluster's system identifier. Absent until the cluster has one. */
      readonly system?: string;
      /**
       * Makes the host create a marker in the directory, so that the directory is an archive and is not
       * reported as empty.
       */
      readonly marks?: true;
      /** Makes the host remove the marker that `marks` has created. */
      readonly unmarks?: true;
      /** The number of a dry run. The marker belongs to that dry run, and other requests ignore it. */
      readonly trial?: number;
    }
  >,
  answer: parseUnchecked<{
    readonly problem: string | null;
    readonly isEmpty?: true;
    readonly pgbackrest?: PgBackRestInvocation;
  }>,
});

/** Asks why a host's backup tool cannot take backups. The answer is null if no problem is known. */
export const TRY_BACKUP_TOOL = hostCall({
  method: "try-backup-tool",
  deadlineMs: 3_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<string | null>,
  answerField: "why",
});

/**
 * Asks a member for what the retention must know: the backups that it sees, the work that it is doing, and
 * the WAL that it needs.
 */
export const BACKUP_STORAGE = hostCall({
  method: "storage",
  deadlineMs: 15_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<HostStorage>,
});

/**
 * Makes a member run one step of the removal with the id `expiryId`. The id is null for a step that only
 * checks and removes nothing.
 */
export const REMOVE_EXPIRED = hostCall({
  method: "remove-old",
  deadlineMs: 20_000,
  request: parseUnchecked<{ readonly step: RemovalStep; readonly expiryId: string | null }>,
  answer: parseUnchecked<RemovalStepResult>,
});

/**
 * Asks the leader which backups the retention keeps. Unless `isDryRun` is set, the leader removes the other
 * backups first. If `retention` is given, it is evaluated in place of the spec's retention.
 */
export const EXPIRE_BACKUPS = hostCall({
  method: "expire",
  deadlineMs: 55_000,
  request: parseUnchecked<{ readonly isDryRun: boolean; readonly retention?: Retention }>,
  answer: parseUnchecked<ExpiryReport>,
});

/**
 * Makes the primary write the WAL that a backup or a restore needs. `point` names a restore point that
 * `close-wal` creates first. The answer is null if there was nothing to do.
 */
export const PREPARE_WAL = hostCall({
  method: "prepare",
  deadlineMs: 25_000,
  request: parseUnchecked<{ readonly what: WalPreparation; readonly point?: string }>,
  answer: parseUnchecked<WalEnd | null>,
  answerField: "written",
});

/**
 * Makes a member archive a WAL file again. `ancestors` identifies the timeline history to which the file
 * belongs. The member acts only if the archive on its host returns one of the files in `probes`.
 */
export const REARCHIVE_WAL = hostCall({
  method: "offer-wal",
  deadlineMs: 320_000,
  request: parseUnchecked<{
    readonly wal: string;
    readonly ancestors: readonly Ancestor[];
    readonly probes: readonly string[];
  }>,
  answer: parseUnchecked<ArchiveAttemptResult>,
  answerField: "offered",
});

/**
 * Makes a member start a restore test, or report on its last one. The answer is null if the member has run no
 * restore test.
 */
export const RESTORE_TEST = hostCall({
  method: "rehearsal",
  deadlineMs: 20_000,
  request: parseUnchecked<RestoreTestQuestion>,
  answer: parseUnchecked<RestoreTestReport | null>,
  answerField: "rehearsal",
});

/**
 * Makes a member recover a backup, or report on the recovery. The answer is null if the member has restored
 * nothing.
 */
export const RESTORE = hostCall({
  method: "restore",
  deadlineMs: 60_000,
  request: parseUnchecked<RestoreQuestion>,
  answer: parseUnchecked<RestoreReport | null>,
  answerField: "restore",
});

/**
 * Makes a member search the WAL, open or close a temporary copy, or report on its last search or copy. The
 * answer is null if the member has done neither.
 */
export const SEARCH_OR_COPY = hostCall({
  method: "look-back",
  deadlineMs: 55_000,
  request: parseUnchecked<SearchOrCopyQuestion>,
  answer: parseUnchecked<SearchOrCopyReport | null>,
  answerField: "report",
});
