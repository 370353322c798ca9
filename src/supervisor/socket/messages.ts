/**
 * Declares every message that can be sent to the supervisor, keyed by its `kind`.
 * `cluster/messages/message.ts` explains the form of a declaration.
 *
 * Every successful response contains the supervisor's report (`SupervisorReport`), in addition to the fields
 * that `answer` declares. A member and its supervisor may be of different releases, so kinds and fields keep
 * their released spelling.
 */

import { DESCRIBE_HOST } from "../../cluster/adopt/calls.ts";
import type { ExistingServer } from "../../cluster/adopt/existing-server.ts";
import type { HostFacts } from "../../cluster/adopt/host.ts";
import type {
  ArchiveAttemptResult,
  ArchiveComparison,
  InheritedWalFile,
  UnarchivedWal,
} from "../../cluster/backup/archive.ts";
import type { BackupReport } from "../../cluster/backup/backup.ts";
import { BACKUP_TYPES, type RepositoryStanza, STANZA_STEPS } from "../../cluster/backup/backup-tool.ts";
import type { RemovalStepResult, StorageReport } from "../../cluster/backup/expiry.ts";
import type { RestoreReport } from "../../cluster/backup/restore.ts";
import type { RestoreTestReport } from "../../cluster/backup/restore-test.ts";
import type { SearchOrCopyReport } from "../../cluster/backup/search-or-copy.ts";
import type { StorageFinding } from "../../cluster/backup/storage-finding.ts";
import type { DivergedWal } from "../../cluster/failover/diverged-wal.ts";
import type { AccessTestResult } from "../../cluster/hba/access-test-result.ts";
import { parseUnchecked } from "../../cluster/host-call.ts";
import { MACHINE_MESSAGES, PROGRESSING_STOP_MS_MAX, WAL_DISK_FIELD } from "../../cluster/machine-request.ts";
import type { PiecePosition } from "../../cluster/major-upgrade/calls.ts";
import { UPGRADE_STEPS } from "../../cluster/major-upgrade/major-upgrade.ts";
import type { HostShutdownProgress } from "../../cluster/members/host-shutdown.ts";
import {
  accessLines,
  ancestors,
  clusterId,
  customTls,
  duration,
  epoch,
  flag,
  listOf,
  lsn,
  multilineText,
  nullable,
  object,
  oneOf,
  optional,
  orNull,
  parameters,
  position,
  text,
  texts,
  timelineId,
  upstream,
  walFile,
  wholeNumber,
} from "../../cluster/messages/fields.ts";
import { message } from "../../cluster/messages/message.ts";
import type { MachineFacts } from "../../cluster/parameters/machine-facts.ts";
import type { LibraryAnswer } from "../../cluster/parameters/server-settings.ts";
import { OTHER_POOLERS_STATES } from "../../cluster/pooler/listening.ts";
import { DRAIN_MS_MIN, type PooledTransaction, type PoolerReport } from "../../cluster/pooler/pooler.ts";
import { DISCONNECT_WAIT_MS_MAX, type DisconnectResult } from "../../cluster/pooler/renewal.ts";
import type { ObservedFileRange } from "../../cluster/replication/hot-blocks.ts";
import type { WalDiskSpace } from "../../cluster/replication/retained-wal.ts";
import type { LocalBreakGlassRecord } from "../../cluster/roles/local-access.ts";
import { STORAGE_TEST_STEPS, type StorageTestResult } from "../../cluster/site/readiness-results.ts";
import {
  SOURCE_PROBE_MS_MAX,
  type SourceFacts,
  type SourceProbeResult,
} from "../../cluster/site/source-facts.ts";
import type { WalComparisonResult } from "../../cluster/site/standby-cluster.ts";
import type { ReceiverProblem } from "../../cluster/status/obstacles.ts";
import { WATCHED_WORK } from "../../cluster/status/progress-report.ts";
import type { StandbyLimits } from "../../postgres/parameters/standby-limits.ts";
import { pooledServer, poolerPause, poolerSettings } from "../pooler/pooler-fields.ts";
import {
  backupTool,
  breakGlassGrant,
  copyRequest,
  databaseFilePath,
  healthAddresses,
  knownArchive,
  pgBackRest,
  relationPath,
  removalStep,
  restoreRequest,
  restoreTestRequest,
  sealedState,
  searchRequest,
  standaloneRecoveryPlan,
} from "./message-fields.ts";

/**
 * The deadline for a request that accesses the WAL archive or the backup storage, which may be remote and
 * slow.
 */
const ARCHIVE_DEADLINE_MS = 130_000;
/**
 * The deadline for a request that archives a WAL file, which may run up to five archive or restore commands.
 */
const ARCHIVE_WRITE_DEADLINE_MS = 310_000;
/**
 * The deadline for the steps of a restore. Remote storage is slow to list, and a large copy is slow to
 * remove.
 */
const RESTORE_DEADLINE_MS = 600_000;

/**
 * `isPatient` selects a longer deadline. It is for a caller that cannot simply ask again in the next
 * iteration of a loop.
 */
const LONG_DEADLINE_FIELD = { isPatient: flag };
/**
 * The fields of a `look` request, which fetches the supervisor's report. Most fields request an optional part
 * of that report.
 */
const REPORT_REQUEST_FIELDS = {
  ...LONG_DEADLINE_FIELD,
  /**
   * Makes the supervisor reread the control file although PostgreSQL is running, because SQL cannot report
   * the file's content yet.
   */
  isStarting: flag,
  /** Requests `walUntilLsn` in the report. The member sets this flag for a standby that receives no WAL. */
  wantsWal: flag,
  /** Requests `reach` in the report even though PostgreSQL is running. */
  wantsReach: flag,
  /**
   * Requests `wholeLsn` in the report: the end of the last complete WAL record up to this position, which is
   * the end of a page.
   */
  wholeUpTo: optional(position),
  /**
   * Requests `walEnd` in the report. The value is an LSN before which the running standby is known to have
   * all WAL, or 0 if nothing is known.
   */
  endFrom: optional(lsn),
  /** Requests `walBeyondGap` in the report, for a running standby whose WAL seems to end at this position. */
  beyond: optional(position),
  /** Requests `obstacle` in the report, for a running standby that has reached these positions. */
  standsAt: optional(object({ timeline: timelineId, replayedLsn: lsn, receivedLsn: lsn })),
  /**
   * Requests the progress of this kind of work as `headway` in the report. It takes two such requests to
   * detect progress.
   */
  watches: optional(oneOf(WATCHED_WORK)),
  /**
   * The `revision` of the report that the caller already has, or 0 if it has none. If that report is still
   * valid, the answer has `isUnchanged`, and contains only a `VolatileReport`.
   */
  since: optional(duration),
};
const STOP_FIELDS = {
  mode: oneOf(["fast", "immediate"]),
  deadlineMs: wholeNumber,
  whileAdvancing: flag,
  /**
   * With `whileAdvancing`, the time that PostgreSQL gets to write its shutdown checkpoint even if it shows no
   * progress. See `StopLimit`.
   */
  cleanWithinMs: optional(wholeNumber),
  /** Whether the stop waits for logical consumers to confirm their changes (see `StopLimit`). */
  awaitsConsumers: flag,
};
const SOURCE_HOSTS_FIELDS = { hosts: listOf(upstream), wantsFacts: flag };
const DRAIN_POOLER_FIELDS = { server: pooledServer, withinMs: wholeNumber, pauseId: optional(text) };
/**
 * The `rehearsal-dir` in which a temporary copy is created, and the name of the member. See `RestoreTestLocation`.
 */
const COPY_LOCATION_FIELD = { place: optional(object({ directory: text, member: text })) };
const FINISH_POOLER_FIELDS = { withinMs: wholeNumber };

const shutdownAnswer = parseUnchecked<{ readonly ending: HostShutdownProgress | null }>;
const sharedPortsAnswer = parseUnchecked<{ readonly sharedPorts: readonly number[] }>;
const backupsAnswer = parseUnchecked<{ readonly backups: BackupReport }>;
const restoreAnswer = parseUnchecked<{ readonly restore: RestoreReport | null }>;
const restoreTestAnswer = parseUnchecked<{ readonly rehearsal: RestoreTestReport | null }>;
const temporaryCopyAnswer = parseUnchecked<{ readonly report: SearchOrCopyReport | null }>;
const connectionsAnswer = parseUnchecked<{ readonly connections: DisconnectResult }>;
const poolerAnswer = parseUnchecked<{ readonly pooler: PoolerReport }>;

export const MESSAGES = {
  ...MACHINE_MESSAGES,

  look: message({
    request: REPORT_REQUEST_FIELDS,
    answer: parseUnchecked<{
      readonly revision?: number;
      readonly isUnchanged?: true;
    }>,
    deadlineMs: ({ isPatient }) => (isPatient ? 5_000 : 2_000),
    lane: "interruptible",
  }),
  /**
   * Stops PostgreSQL. The mode `fast` escalates to `immediate` after the request's `deadlineMs`. With
   * `whileAdvancing`, that time is measured from the last progress. The response comes once the postmaster
   * has exited, and a hanging disk responds again.
   */
  stop: message({
    request: STOP_FIELDS,
    deadlineMs: (stop) =>
      stop.whileAdvancing ? PROGRESSING_STOP_MS_MAX : Math.max(60_000, stop.deadlineMs + 20_000),
  }),
  /**
   * Allows PostgreSQL to run as the primary of `epoch` until `stampMs + durationMs` on this host's clock.
   * `stampMs` comes from an earlier report of this supervisor. An older timestamp never shortens the current
   * lease, and an extension that has already expired has no effect.
   */
  "extend-lease": message({ request: { epoch, stampMs: duration, durationMs: duration }, deadlineMs: 1_000 }),
  /** Terminates either the WAL receiver, so that PostgreSQL reconnects, or the running clone or rewind. */
  "hang-up": message({ request: { what: oneOf(["receiver", "copy"]) }, deadlineMs: 2_000 }),
  /**
   * Closes the connections of the given sessions without terminating their processes, and answers with those
   * for which the host does not allow that. A supervisor of 0.9.0 terminates such a session instead.
   */
  "disconnect-clients": message({
    request: { pids: listOf(wholeNumber) },
    answer: parseUnchecked<{ readonly connectedPids?: readonly number[] }>,
    deadlineMs: 1_000,
  }),
  /** Terminates the sessions and logins of a closed server, as `SessionsToEnd` describes. */
  "end-sessions": message({
    request: { sparedPids: listOf(wholeNumber), lockHolderPid: nullable(wholeNumber) },
    deadlineMs: 5_000,
  }),
  /** Terminates the connections that have stalled during their login. */
  "end-stalled-logins": message({
    answer: parseUnchecked<{ readonly endedLogins: number }>,
    deadlineMs: 2_000,
  }),

  /**
   * Identifies the member's process, so that the supervisor can replace a frozen or exited member while a
   * lease is held. This works only if both run on the same host. `storeKey` lets the replacement open the
   * member's database. Without it, the replacement finds the key by itself.
   */
  hello: message({
    request: { pid: wholeNumber, startTicks: wholeNumber, storeKey: optional(text) },
    deadlineMs: 5_000,
  }),
  /**
   * Installs the TLS certificates and key for PostgreSQL and its replication connections. The key never
   * leaves the state directory.
   */
  "install-certificates": message({
    request: {
      caPem: multilineText,
      certificatePem: multilineText,
      privateKeyPem: multilineText,
      /** The certificate revocation lists, one for each CA in `caPem`. Null if there are none. */
      revocationsPem: nullable(multilineText),
      /** The certificates that the operator supplies. If absent, the installed ones stay unchanged. */
      own: optional(customTls),
    },
    deadlineMs: 5_000,
  }),
  /**
   * Sends all break-glass grants with their expiry times, which the supervisor enforces even without the
   * member. When the response arrives, PostgreSQL has the rules for these grants.
   */
  "guard-break-glass": message({ request: { grants: listOf(breakGlassGrant) }, deadlineMs: 5_000 }),
  /**
   * Lists the ports on which this supervisor answers load balancers. A member asks before it listens on them.
   */
  "list-shared-ports": message({
    answer: sharedPortsAnswer,
    deadlineMs: 2_000,
    lane: "front",
    isOpenToOldMember: true,
  }),
  /**
   * Sends the addresses on which the member answers load balancers. The supervisor answers there whenever the
   * member does not. If `place` is null, the supervisor closes these ports.
   */
  "share-health": message({
    // If `calmMs` is set, the member's `look` requests serve as its heartbeat, and arrive at that interval.
    request: { place: nullable(healthAddresses), calmMs: optional(duration) },
    answer: parseUnchecked<{ readonly sharedPorts: readonly number[] }>,
    deadlineMs: 5_000,
    lane: "front",
    isOpenToOldMember: true,
  }),
  /**
   * A new supervisor asks to replace this one (`replace-supervisor.ts`). If this supervisor agrees, it stops answering
   * and releases its lock, but it resumes if the new one does not start. It refuses while work is in
   * progress. `dropsWatchdog` means that the new supervisor will not feed this one's watchdog device.
   */
  "hand-over": message({
    request: { dropsWatchdog: flag },
    deadlineMs: 5_000,
    lane: "interruptible",
    isOpenToOldMember: true,
  }),

  /**
   * Returns the status of the host's orderly shutdown (`host-shutdown.ts`). With `begin`, it also starts that
   * shutdown, unless one is in progress.
   */
  "end-host": message({
    request: {
      begin: optional(object({ withinMs: wholeNumber, drainMs: optional(wholeNumber), isFinal: flag })),
    },
    answer: shutdownAnswer,
    deadlineMs: 5_000,
    lane: "front",
  }),
  "cancel-end": message({
    answer: parseUnchecked<{ readonly wasEnding: boolean }>,
    deadlineMs: 5_000,
    lane: "front",
  }),
  /**
   * The member asks how far the orderly shutdown has come. In `word`, it reports what a step of the shutdown
   * must wait for.
   */
  "follow-end": message({
    request: {
      word: optional(object({ step: text, awaited: optional(text), whyNoHandOver: optional(text) })),
    },
    answer: parseUnchecked<{
      readonly ending: HostShutdownProgress | null;
      readonly isHostStopping: boolean;
    }>,
    deadlineMs: 2_000,
    lane: "front",
  }),

  /** Lists the diverged WAL that was saved before each `pg_rewind`. */
  "list-forks": message({
    answer: parseUnchecked<{ readonly forks: readonly DivergedWal[] }>,
    deadlineMs: 8_000,
    isOpenToOldMember: true,
  }),
  /**
   * Has PostgreSQL validate `pg_hba.conf` and `pg_ident.conf` rules, separately from the running server. The
   * rules do not take effect.
   */
  "try-access": message({
    request: { lines: accessLines },
    answer: parseUnchecked<{ readonly trial: AccessTestResult }>,
    deadlineMs: 25_000,
    isOpenToOldMember: true,
  }),
  /**
   * Checks whether PostgreSQL would start with the operator's certificates. If not, the request is refused
   * with `program-failed` and PostgreSQL's message.
   */
  "try-own-tls": message({ request: { own: customTls }, deadlineMs: 5_000, isOpenToOldMember: true }),
  /**
   * Tests a connection to a server as a WAL receiver would make it, without receiving any WAL. The attempt
   * takes at most half of the deadline. If it succeeds, and this host's standby still does not stream from
   * that server, the answer has `receiverProblem`.
   */
  "try-upstream": message({
    request: { source: upstream },
    answer: parseUnchecked<{ readonly upstreamProblem?: string; readonly receiverProblem?: ReceiverProblem }>,
    deadlineMs: 10_000,
    isOpenToOldMember: true,
  }),
  /**
   * Asks servers outside the cluster which of them accepts writes. The answer has `sourceFacts` if
   * `wantsFacts` is set and one of the servers accepts writes.
   */
  "look-at-source": message({
    request: SOURCE_HOSTS_FIELDS,
    answer: parseUnchecked<{ readonly sourceLook: SourceProbeResult; readonly sourceFacts?: SourceFacts }>,
    deadlineMs: ({ wantsFacts }) => SOURCE_PROBE_MS_MAX + (wantsFacts ? 5_000 : 2_000),
    isOpenToOldMember: true,
  }),
  /**
   * Checks whether the source server, which has the given timeline history, contains the WAL that ends at
   * `lsn` on this host.
   */
  "compare-with-source": message({
    request: { source: upstream, timeline: timelineId, ancestors, lsn },
    answer: parseUnchecked<{ readonly likeness: WalComparisonResult }>,
    deadlineMs: SOURCE_PROBE_MS_MAX + 2_000,
    isOpenToOldMember: true,
  }),
  /** Checks whether the WAL record that ends at the given position is a shutdown checkpoint. */
  "read-last-record": message({
    request: { timeline: timelineId, lsn },
    answer: parseUnchecked<{ readonly isShutdown: boolean }>,
    deadlineMs: 4_000,
    isOpenToOldMember: true,
  }),
  /**
   * Finds which blocks of the given file parts are in the kernel's page cache, and how much memory is
   * available for that cache.
   */
  "find-cached": message({
    request: { parts: listOf(object({ path: relationPath, offset: wholeNumber, blockBytes: wholeNumber })) },
    answer: parseUnchecked<{ readonly found: readonly ObservedFileRange[]; readonly roomBytes: number }>,
    deadlineMs: 60_000,
    lane: "interruptible",
  }),
  /** Reads blocks of one file into the kernel's page cache. */
  "read-blocks": message({
    request: { path: relationPath, runs: listOf(object({ offset: wholeNumber, bytes: wholeNumber })) },
    deadlineMs: 60_000,
    lane: "interruptible",
  }),
  /** Reads the standby limits, such as `max_connections`, from the configuration files. */
  "read-limits": message({
    answer: parseUnchecked<{ readonly limits: StandbyLimits | null }>,
    deadlineMs: 5_000,
  }),
  /** Describes the host's hardware. */
  "describe-machine": message({
    answer: parseUnchecked<{ readonly machine: MachineFacts }>,
    deadlineMs: 5_000,
    isOpenToOldMember: true,
  }),
  /** Describes the PostgreSQL server that ran on this host before guacamole. */
  "describe-existing": message({
    answer: parseUnchecked<{ readonly existing: ExistingServer }>,
    deadlineMs: 8_000,
    isOpenToOldMember: true,
  }),
  /** Returns everything that the plan of an adoption needs to know about this host. */
  "describe-host": message({
    request: { major: orNull(wholeNumber), directories: texts, skipsDatabases: flag },
    answer: parseUnchecked<{ readonly host: HostFacts }>,
    deadlineMs: DESCRIBE_HOST.deadlineMs,
    isOpenToOldMember: true,
  }),
  /**
   * Lists the uses of local break-glass access on this host. `told` has the ids of the uses that are already
   * recorded in the cluster state.
   */
  "list-local-access": message({
    request: { told: texts },
    answer: parseUnchecked<{ readonly localAccess: readonly LocalBreakGlassRecord[] }>,
    deadlineMs: 5_000,
    isOpenToOldMember: true,
  }),
  /**
   * Checks whether PostgreSQL would start with the given parameters instead of its current ones. If not, the
   * request is refused with `program-failed` and PostgreSQL's message.
   */
  "try-parameters": message({
    request: { major: optional(nullable(wholeNumber)), parameters, names: optional(texts) },
    answer: parseUnchecked<{ readonly libraries?: LibraryAnswer }>,
    deadlineMs: 25_000,
  }),
  /**
   * Checks whether this host could run a copy of its data with the given major version. If not, the request
   * is refused with `program-failed` and a description of what is missing.
   */
  "check-major": message({ request: { major: wholeNumber, parameters }, deadlineMs: 45_000 }),
  /**
   * Disables the methods by which PostgreSQL was started before its data was adopted. This also works while
   * the server is running. If a method cannot be disabled, the refusal names it.
   */
  "close-former-ways": message({ deadlineMs: 20_000, lane: "queue" }),

  /** Describes the space on the file system of `pg_wal`. */
  "describe-wal-room": message({
    answer: parseUnchecked<{ readonly walRoom: WalDiskSpace }>,
    deadlineMs: 5_000,
  }),
  /**
   * Raises `wal_keep_size` with a reload, to retain WAL for other members. A `megabytes` of null restores the
   * configured value.
   */
  "keep-wal": message({ request: { megabytes: nullable(wholeNumber) }, deadlineMs: 10_000 }),
  /**
   * Removes up to `mostBytes` of the oldest WAL before `beforeLsn`, except for WAL that PostgreSQL needs. If
   * `beforeLsn` is null, the limit is the start of the WAL that the `wal_keep_size` in the configuration
   * files retains. Otherwise it must not lie after a position in a running server's `pg_replication_slots`.
   */
  "trim-wal": message({ request: { beforeLsn: nullable(lsn), mostBytes: wholeNumber }, deadlineMs: 60_000 }),

  /** Informs the supervisor how far the WAL archive is complete. `archive` is null if there is no archive. */
  "note-archive": message({ request: { archive: nullable(knownArchive) }, deadlineMs: 2_000 }),
  /**
   * Lists the inherited WAL files, which belong to earlier timelines and may be missing from the archive, and
   * returns what is known about the archive. Only a primary has such files.
   */
  "list-inherited-wal": message({
    answer: parseUnchecked<{
      readonly inheritedWal: {
        readonly files: readonly InheritedWalFile[];
        readonly fromWal: string | null;
        /** The `lastWal` of the latest `note-archive` message, or null if none was recorded. */
        readonly lastWal: string | null;
      };
    }>,
    deadlineMs: 2_000,
  }),
  /**
   * Sets the archive status of an inherited WAL file (`inherited-wal.ts`). With `offered`, PostgreSQL
   * archives the file. With `kept`, the file is retained but not archived. With `archived`, the file may be
   * removed.
   */
  "mark-wal": message({
    request: { as: oneOf(["offered", "kept", "archived"]), wal: walFile },
    deadlineMs: 2_000,
  }),
  /**
   * Compares an inherited WAL file with the file of the same name in the archive. `isCutShort` means that the
   * archived file is only the beginning of the local one.
   */
  "ask-archive": message({
    request: { wal: walFile, restoreCommand: text },
    answer: parseUnchecked<{ readonly archived: ArchiveComparison; readonly isCutShort?: true }>,
    deadlineMs: ARCHIVE_DEADLINE_MS,
  }),
  /**
   * Archives a file from `pg_wal` again. First, one of the files in `probes` must be fetched successfully, to
   * prove that the archive is reachable. `probes` is absent if the archive has just responded on this host.
   */
  "offer-wal": message({
    request: {
      wal: walFile,
      archiveCommand: text,
      restoreCommand: text,
      ancestors,
      probes: optional(listOf(walFile)),
    },
    answer: parseUnchecked<{ readonly offered: ArchiveAttemptResult }>,
    deadlineMs: ARCHIVE_WRITE_DEADLINE_MS,
  }),
  /**
   * Fetches a WAL file from the archive, and checks it against the timeline history in `ancestors`.
   * `walProblem` is null if the file is this cluster's file of that name. A problem never quotes the command
   * or its output.
   */
  "check-wal": message({
    request: { wal: walFile, restoreCommand: text, ancestors },
    answer: parseUnchecked<{ readonly walProblem: string | null }>,
    deadlineMs: ARCHIVE_DEADLINE_MS,
  }),
  /**
   * Checks whether PostgreSQL could run `guacamole wal archive` into the given directory. `archiveProblem` is
   * the reason why not, or null if it could. `marks` and `unmarks` create and remove the marker that
   * distinguishes the archive from an empty mount point.
   */
  "try-archive": message({
    request: {
      directory: text,
      system: optional(text),
      marks: flag,
      unmarks: flag,
      trial: optional(wholeNumber),
    },
    answer: parseUnchecked<{ readonly archiveProblem: string | null; readonly isEmpty?: boolean }>,
    deadlineMs: 15_000,
  }),
  /**
   * Checks that a copy of a cluster could store its backups inside `parent`, apart from the directories in
   * `originals`. Then it makes the directories of `creates`, if that is given.
   */
  "prepare-copy-storage": message({
    request: { parent: text, originals: texts, creates: optional(backupTool) },
    deadlineMs: ARCHIVE_DEADLINE_MS,
  }),
  /**
   * Runs one step of a test of the storage that this host would use as primary. `archiveCommand` is empty if
   * the host has no such command.
   */
  "try-storage": message({
    request: {
      step: oneOf(STORAGE_TEST_STEPS),
      ids: texts,
      nonce: text,
      archiveCommand: text,
      tool: nullable(backupTool),
      system: optional(text),
    },
    answer: parseUnchecked<{ readonly storageTrial: StorageTestResult }>,
    deadlineMs: 45_000,
  }),
  /** Lists the WAL files that this member had not archived when it was last the primary. */
  "list-unarchived-wal": message({
    answer: parseUnchecked<{ readonly unarchivedWal: UnarchivedWal }>,
    deadlineMs: 2_000,
  }),
  /** Archives one of the files that `list-unarchived-wal` lists, unless the archive already has it. */
  "archive-wal": message({
    request: { wal: walFile, archiveCommand: text, restoreCommand: text },
    answer: parseUnchecked<{ readonly archived: ArchiveComparison }>,
    deadlineMs: ARCHIVE_WRITE_DEADLINE_MS,
  }),
  /** Releases one of the files that `list-unarchived-wal` lists, because the file is no longer needed. */
  "forget-wal": message({ request: { wal: walFile }, deadlineMs: 2_000 }),

  /** Starts a backup. The response comes as soon as the backup has started. */
  "make-backup": message({
    request: {
      tool: backupTool,
      state: optional(sealedState),
      member: text,
      type: optional(oneOf(BACKUP_TYPES)),
      unsound: optional(texts),
      operationId: optional(text),
    },
    answer: backupsAnswer,
    deadlineMs: 10_000,
  }),
  /**
   * Lists the backups, and reports the progress of a running one. With `onlyProgress`, the storage is not
   * accessed, and no backup is listed.
   */
  "list-backups": message({
    request: { tool: backupTool, ...LONG_DEADLINE_FIELD, onlyProgress: flag },
    answer: backupsAnswer,
    deadlineMs: ({ isPatient, onlyProgress }) => {
      if (onlyProgress) return 5_000;
      return isPatient ? RESTORE_DEADLINE_MS : ARCHIVE_DEADLINE_MS;
    },
  }),
  /**
   * Checks whether the backup tool, as installed on this host, can create backups. `toolProblem` is null if
   * no problem was found. The storage is not accessed.
   */
  "try-backup-tool": message({
    request: { tool: backupTool },
    answer: parseUnchecked<{ readonly toolProblem: string | null }>,
    deadlineMs: 2_500,
  }),
  /** Describes what each pgBackRest repository contains under the stanza's name. */
  "describe-stanza": message({
    request: { tool: pgBackRest },
    answer: parseUnchecked<{ readonly repositories: readonly RepositoryStanza[] }>,
    deadlineMs: ARCHIVE_DEADLINE_MS,
  }),
  /** Finds what an earlier cluster has left in the given directories and stanzas. */
  "find-former-data": message({
    request: { directories: texts, stanzas: listOf(pgBackRest) },
    answer: parseUnchecked<{ readonly findings: readonly StorageFinding[] }>,
    deadlineMs: RESTORE_DEADLINE_MS,
    isOpenToOldMember: true,
  }),
  /**
   * Creates or upgrades the pgBackRest stanza, provided that this host's data has the system identifier
   * `system`.
   */
  "change-stanza": message({
    request: { tool: pgBackRest, step: oneOf(STANZA_STEPS), system: text },
    deadlineMs: ARCHIVE_DEADLINE_MS,
  }),
  /**
   * Describes the backup storage for the retention policy. The deadlines of this message and `remove-old` are
   * one second shorter than those of the host calls that relay them, so that the answers still arrive.
   */
  "describe-storage": message({
    request: { tool: nullable(backupTool), systemIdentifier: text },
    answer: parseUnchecked<{ readonly storage: StorageReport }>,
    deadlineMs: 14_000,
  }),
  /** Runs one step of removing old backups or WAL. */
  "remove-old": message({
    request: { tool: backupTool, systemIdentifier: text, step: removalStep },
    answer: parseUnchecked<{ readonly removal: RemovalStepResult }>,
    deadlineMs: 19_000,
  }),

  // Starts a restore next to the data directory. `RestoreQuestion` documents this message,
  // `describe-restore`, `adopt-restored` and `forget-restore`.
  "begin-restore": message({
    request: { restore: restoreRequest, ...WAL_DISK_FIELD },
    answer: restoreAnswer,
    deadlineMs: RESTORE_DEADLINE_MS,
  }),
  "describe-restore": message({
    request: { ...LONG_DEADLINE_FIELD, withOutput: flag },
    answer: restoreAnswer,
    deadlineMs: ({ isPatient }) => (isPatient ? RESTORE_DEADLINE_MS : 5_000),
  }),
  "adopt-restored": message({
    request: {
      epoch,
      doubt: optional(text),
      dataId: optional(text),
      clusterId: optional(clusterId),
      isGivenUp: flag,
      takenTimeline: optional(timelineId),
    },
    answer: restoreAnswer,
    deadlineMs: 60_000,
    // No start, clone or rewind may run while the data directories are swapped.
    lane: "queue",
  }),
  "forget-restore": message({ answer: restoreAnswer, deadlineMs: RESTORE_DEADLINE_MS }),
  /**
   * Returns the encrypted cluster state from the backup of a restore that has `loneBackup`. `sealedState` is
   * null while the backup is still being copied.
   */
  "read-sealed-state": message({
    answer: parseUnchecked<{ readonly sealedState: string | null }>,
    deadlineMs: RESTORE_DEADLINE_MS,
  }),
  /**
   * Lets a restore that has `loneBackup` continue from the copy to the replay of WAL, according to `plan`.
   */
  "recover-lone": message({ request: { plan: standaloneRecoveryPlan }, deadlineMs: RESTORE_DEADLINE_MS }),

  /**
   * Cancels the work of the given operation, if it runs on this host. The report of that work shows when it
   * has stopped.
   */
  "cancel-work": message({ request: { operationId: text }, deadlineMs: 5_000 }),

  // Starts a restore test. `RestoreTestQuestion` documents this message and `describe-rehearsal`.
  "begin-rehearsal": message({
    request: { rehearsal: restoreTestRequest, ...COPY_LOCATION_FIELD },
    answer: restoreTestAnswer,
    deadlineMs: 20_000,
  }),
  "describe-rehearsal": message({ answer: restoreTestAnswer, deadlineMs: 20_000 }),

  // Starts a search in the archived WAL, or the restore of a temporary copy. `SearchOrCopyQuestion` has the types
  // of this message, `describe-look-back` and `close-look-back`.
  "begin-look-back": message({
    request: {
      operationId: text,
      search: optional(searchRequest),
      copy: optional(copyRequest),
      ...COPY_LOCATION_FIELD,
    },
    answer: temporaryCopyAnswer,
    deadlineMs: 20_000,
  }),
  "describe-look-back": message({ answer: temporaryCopyAnswer, deadlineMs: 5_000 }),
  /**
   * Closes the temporary copy. The response comes once the copy is removed, and is a refusal if its files
   * remain.
   */
  "close-look-back": message({ answer: temporaryCopyAnswer, deadlineMs: RESTORE_DEADLINE_MS }),

  // Starts one step of a major upgrade, whose result appears in later reports. `Action` documents this
  // message, `switch-upgrade` and `discard-upgrade`.
  "begin-upgrade-step": message({
    request: {
      operationId: text,
      epoch,
      step: oneOf(UPGRADE_STEPS),
      to: wholeNumber,
      isUpgrader: flag,
      isRollback: flag,
      archiveCommand: optional(text),
      restoreCommand: optional(text),
      endLsn: optional(lsn),
      made: optional(object({ systemIdentifier: text, bundleHash: text, tookMs: wholeNumber })),
      tool: optional(backupTool),
    },
    deadlineMs: 10_000,
  }),
  "switch-upgrade": message({ request: { operationId: text, epoch }, deadlineMs: 10_000, lane: "queue" }),
  "discard-upgrade": message({
    request: { operationId: text, isRollback: flag },
    deadlineMs: 3_600_000,
    lane: "queue",
  }),
  /** Reads a piece of the upgraded data on the primary's host, and returns it in base64. */
  "read-upgraded": message({
    request: { operationId: text, path: databaseFilePath, offset: wholeNumber },
    answer: parseUnchecked<{ readonly piece: string }>,
    deadlineMs: 10_000,
  }),
  /**
   * Gives a standby a piece of the upgraded data from the primary's host. The answer names the next piece
   * that the standby needs, if there is one.
   */
  "take-piece": message({
    request: { operationId: text, piece: optional(object({ path: text, offset: wholeNumber, data: text })) },
    answer: parseUnchecked<{ readonly wantedPiece?: PiecePosition }>,
    deadlineMs: 10_000,
  }),

  /**
   * Sends the desired state of the pooler. A request without `settings` is ignored unless the supervisor
   * already has the settings of `settingsId`.
   */
  "keep-pooler": message({
    request: {
      settingsId: text,
      settings: optional(poolerSettings),
      pause: nullable(poolerPause),
      /** The state of the other hosts' poolers. */
      others: oneOf(OTHER_POOLERS_STATES),
      /** Set if this host's primary accepts no writes because it is cut off from the cluster. */
      isFenced: flag,
      /** Set if this host has reached neither a Raft leader nor another host's primary for the heartbeat timeout. */
      isCutOff: flag,
    },
    answer: poolerAnswer,
    deadlineMs: 1_000,
  }),
  "describe-pooler": message({ request: { isFresh: flag }, answer: poolerAnswer, deadlineMs: 1_000 }),
  /**
   * Waits until the pooler no longer uses a server. With `pauseId`, the pooler must be in that pause.
   * Otherwise it must have switched to another standby. The answer lists the transactions that still run
   * after `withinMs`.
   */
  "drain-pooler": message({
    request: DRAIN_POOLER_FIELDS,
    answer: parseUnchecked<{ readonly running: readonly PooledTransaction[] }>,
    deadlineMs: ({ withinMs }) => Math.max(withinMs, DRAIN_MS_MIN) + 1_000,
  }),
  /** Replaces the pooler's server connections to a database, or to all databases if `database` is null. */
  "reconnect-pooler": message({
    request: { database: nullable(text) },
    answer: connectionsAnswer,
    deadlineMs: DISCONNECT_WAIT_MS_MAX + 2_000,
  }),
  "end-pooled-clients": message({
    request: { roles: texts },
    answer: connectionsAnswer,
    deadlineMs: DISCONNECT_WAIT_MS_MAX + 2_000,
  }),
  /**
   * Makes the pooler report that it is not serving, although it continues to accept clients. `isOver`
   * reverses that.
   */
  "withdraw-pooler": message({
    request: { isOver: flag },
    answer: parseUnchecked<{ readonly isRunning: boolean }>,
    deadlineMs: 1_000,
  }),
  /**
   * Shuts the pooler down gracefully. Its port closes, each client is disconnected between two transactions,
   * and the pooler is not restarted.
   */
  "finish-pooler": message({
    request: FINISH_POOLER_FIELDS,
    deadlineMs: ({ withinMs }) => withinMs + 20_000,
  }),
  "end-pooler": message({ deadlineMs: 20_000 }),
  /**
   * Erases the secrets of a removed member: the pooler's files, and the passwords and keys in access rules,
   * parameters and the upstream. `fromFiles` names the settings that are secret because their values came
   * from files.
   */
  "erase-secrets": message({ request: { fromFiles: optional(listOf(text)) }, deadlineMs: 20_000 }),
};

export type MessageKind = keyof typeof MESSAGES;

/** Returns how long a member waits for the response to a request. */
export function deadlineMsOf(request: { readonly kind: MessageKind }): number {
  const { deadlineMs } = MESSAGES[request.kind];
  // The cast is needed because the compiler cannot see that the request and the function belong to the same
  // message.
  return typeof deadlineMs === "number" ? deadlineMs : deadlineMs(request as never);
}
