/** Every message to the supervisor, by the `kind` of its line. `cluster/messages/message.ts` explains the form. */

import type { ExistingServer } from "../../cluster/adopt/existing-server.ts";
import type { HostFacts } from "../../cluster/adopt/host.ts";
import type {
  ArchiveAnswer,
  InheritedFile,
  OfferResult,
  UnarchivedWal,
} from "../../cluster/backup/archive.ts";
import type { BackupReport } from "../../cluster/backup/backup.ts";
import { BACKUP_TYPES, type RepositoryStanza, STANZA_STEPS } from "../../cluster/backup/backup-tool.ts";
import type { StepResult, StorageReport } from "../../cluster/backup/expiry.ts";
import type { LookBackReport } from "../../cluster/backup/look-back.ts";
import type { RehearsalReport } from "../../cluster/backup/rehearsal.ts";
import type { RestoreReport } from "../../cluster/backup/restore.ts";
import type { StorageFinding } from "../../cluster/backup/storage-finding.ts";
import type { Fork } from "../../cluster/failover/fork.ts";
import type { AccessTrial } from "../../cluster/hba/access-trial.ts";
import { trusted } from "../../cluster/host-call.ts";
import { ADVANCING_MS, MACHINE_MESSAGES } from "../../cluster/machine-request.ts";
import type { PiecePlace } from "../../cluster/major-upgrade/calls.ts";
import { UPGRADE_STEPS } from "../../cluster/major-upgrade/major-upgrade.ts";
import type { Ending } from "../../cluster/members/ending.ts";
import {
  accessLines,
  ancestors,
  clusterId,
  defaulted,
  duration,
  epoch,
  flag,
  lines,
  listOf,
  lsn,
  nullable,
  object,
  oneOf,
  optional,
  orNull,
  ownTls,
  parameters,
  position,
  text,
  texts,
  timelineId,
  upstream,
  walFile,
  whole,
} from "../../cluster/messages/fields.ts";
import { message } from "../../cluster/messages/message.ts";
import type { MachineFacts } from "../../cluster/parameters/machine-facts.ts";
import type { LibraryAnswer } from "../../cluster/parameters/server-settings.ts";
import { OTHER_POOLERS } from "../../cluster/pooler/listening.ts";
import { LEAVE_MS_MIN, type PooledTransaction, type PoolerReport } from "../../cluster/pooler/pooler.ts";
import { ENDING_MS_MAX, type Ended } from "../../cluster/pooler/renewal.ts";
import type { SeenPart } from "../../cluster/replication/hot-blocks.ts";
import type { WalRoom } from "../../cluster/replication/kept-wal.ts";
import type { LocalAccess } from "../../cluster/roles/local-access.ts";
import type { Likeness } from "../../cluster/site/following.ts";
import { SOURCE_LOOK_MS_MAX, type SourceFacts, type SourceLook } from "../../cluster/site/source-facts.ts";
import { type StorageTrial, TRIAL_STEPS } from "../../cluster/site/trials.ts";
import { WATCHED_WORK } from "../../cluster/status/headway.ts";
import { pooledServer, poolerPause, poolerSettings } from "../pooler/pooler-fields.ts";
import {
  backupTool,
  copyRequest,
  guardedGrant,
  healthPlace,
  insidePath,
  lonePlan,
  notedArchive,
  pgBackRest,
  rehearsalRequest,
  relationPath,
  removalStep,
  restoreRequest,
  sealedState,
  searchRequest,
} from "./message-fields.ts";

/** The archive, or the storage for backups, may be far away. */
const ARCHIVE_MS = 130_000;
/** Up to five such commands. */
const OFFER_MS = 310_000;
/** Remote storage is slow to list, and a large copy slow to remove. */
const RESTORE_MS = 600_000;

/** See `ToolFields`. */
const TOOL = { tool: optional(backupTool), directory: optional(text) };
/** The asker cannot just ask again in its next turn, so the deadline is longer. */
const PATIENCE = { isPatient: flag };
const LOOK = {
  ...PATIENCE,
  /** The control file is read anew although PostgreSQL runs: SQL cannot report its content yet. */
  isStarting: flag,
  /** The report has `walUntilLsn`: of a standby that gets nothing. */
  wantsWal: flag,
  /** The report has `reach` although PostgreSQL runs. */
  wantsReach: flag,
  /** The report has `wholeLsn`: the end of the last whole record up to this end of a page. */
  wholeUpTo: optional(position),
  /** The report has `walEnd`. The running standby is known to have all WAL before this position; 0 if nothing is known. */
  endFrom: optional(lsn),
  /** The report has the `obstacle` of the running standby that has come this far. Releases before 0.6.0 ignore it. */
  standsAt: optional(object({ timeline: timelineId, replayedLsn: lsn, receivedLsn: lsn })),
  /** The answer has `understands`: the kinds of all messages. Releases before 0.5.0 do not tell them. */
  wantsKinds: flag,
  /** The report has the `headway` of this work. It takes two such looks to see an advance. */
  watches: optional(oneOf(WATCHED_WORK)),
  /**
   * The asker has the report that was answered with this `revision`; 0: none. If that still holds, the answer has `isUnchanged`, and its
   * report is only a `MovingReport`. Releases before 0.5.0 ignore it.
   */
  since: optional(duration),
};
const STOP = {
  mode: oneOf(["fast", "immediate"]),
  deadlineMs: whole,
  whileAdvancing: flag,
  /** As in `StopLimit`. */
  cleanWithinMs: optional(whole),
  /** As in `StopLimit`. Releases before 0.6.0 ignore it, and always wait. */
  awaitsConsumers: flag,
};
const SOURCE_HOSTS = { hosts: listOf(upstream), wantsFacts: flag };
const DRAIN = { server: pooledServer, withinMs: whole, pauseId: optional(text) };
/** See `RehearsalPlace`. */
const PLACE = { place: optional(object({ directory: text, member: text })) };
const FINISH = { withinMs: whole };

const ending = trusted<{ readonly ending: Ending | null }>;
const ports = trusted<{ readonly sharedPorts: readonly number[] }>;
const backups = trusted<{ readonly backups: BackupReport }>;
const restore = trusted<{ readonly restore: RestoreReport | null }>;
const rehearsal = trusted<{ readonly rehearsal: RehearsalReport | null }>;
const lookBack = trusted<{ readonly report: LookBackReport | null }>;
const connections = trusted<{ readonly connections: Ended }>;
const pooler = trusted<{ readonly pooler: PoolerReport }>;

export const MESSAGES = {
  ...MACHINE_MESSAGES,

  look: message({
    request: LOOK,
    answer: trusted<{
      readonly understands?: readonly string[];
      readonly revision?: number;
      readonly isUnchanged?: true;
    }>,
    deadlineMs: ({ isPatient }) => (isPatient ? 5_000 : 2_000),
    lane: "interruptible",
  }),
  /**
   * `fast` escalates to `immediate` after the request's `deadlineMs`, which `whileAdvancing` counts from the last advance (releases before 0.5.0
   * ignore that). Answered once the postmaster is gone, and a disk that hangs is back.
   */
  stop: message({
    request: STOP,
    deadlineMs: (stop) => (stop.whileAdvancing ? ADVANCING_MS : Math.max(60_000, stop.deadlineMs + 20_000)),
  }),
  /**
   * PostgreSQL may reign under `epoch` until `stampMs + durationMs` by this host's own time, which a look reported as `stampMs`. An
   * older stamp never shortens what stands, and one that is over by now extends nothing.
   */
  "extend-lease": message({ request: { epoch, stampMs: duration, durationMs: duration }, deadlineMs: 1_000 }),
  /** Ends the WAL receiver, so that PostgreSQL connects anew, or the clone or rewind that runs. Releases before 0.5.0 refuse it. */
  "hang-up": message({ request: { what: oneOf(["receiver", "copy"]) }, deadlineMs: 2_000 }),
  /**
   * Closes the connections of these sessions, and lets their processes live. Where the host does not allow that, the session is ended.
   * Releases before 0.6.0 refuse it.
   */
  "disconnect-clients": message({ request: { pids: listOf(whole) }, deadlineMs: 1_000 }),
  /** Ends the connections that have stalled in their login. Releases before 0.6.0 refuse it. */
  "end-stalled-logins": message({ answer: trusted<{ readonly endedLogins: number }>, deadlineMs: 2_000 }),

  /**
   * The member's process: while a lease is held, one that is frozen or gone is replaced. Only from the same host. `storeKey` opens its
   * database for the member that is started in its place; without it, that one finds the key by itself.
   */
  hello: message({ request: { pid: whole, startTicks: whole, storeKey: optional(text) }, deadlineMs: 5_000 }),
  /** TLS material for PostgreSQL and for its replication connections; the key never leaves the state directory. */
  "install-certificates": message({
    request: {
      caPem: lines,
      certificatePem: lines,
      privateKeyPem: lines,
      /** Lists of revoked certificates, one of each authority in `caPem`. Null, or of an older member absent: there are none. */
      revocationsPem: defaulted<string | null>(lines, null),
      /** Absent: it stays as it is. */
      own: optional(ownTls),
    },
    deadlineMs: 5_000,
  }),
  /**
   * All break-glass grants, with their ends, which the supervisor enforces even without the member. When it is answered, PostgreSQL has
   * their rules.
   */
  "guard-break-glass": message({ request: { grants: listOf(guardedGrant) }, deadlineMs: 5_000 }),
  /** Where this supervisor answers load balancers, for a member that is about to listen there. */
  "list-shared-ports": message({ answer: ports, deadlineMs: 2_000, lane: "front", isOpenToOldMember: true }),
  /** The member answers load balancers there; the supervisor does when the member does not. Null: it lets go of the ports. */
  "share-health": message({
    // With `calmMs` the member's looks are its word of life, and come this often. Releases before 0.5.0 ignore it, and lack `hearsLooks`.
    request: { place: nullable(healthPlace), calmMs: optional(duration) },
    answer: trusted<{ readonly sharedPorts: readonly number[]; readonly hearsLooks?: true }>,
    deadlineMs: 5_000,
    lane: "front",
    isOpenToOldMember: true,
  }),
  /**
   * The next supervisor asks for this one's place (`successor.ts`). Granted, this one answers nobody any more, and lets go of the
   * lock; should the next one not come up, it goes on. Refused while something is under way.
   * `dropsWatchdog`: the next one does not feed this one's watchdog device.
   */
  "hand-over": message({
    request: { dropsWatchdog: flag },
    deadlineMs: 5_000,
    lane: "interruptible",
    isOpenToOldMember: true,
  }),

  /** Tells of the orderly end (`orderly-end.ts`), and begins it unless it is under way. Releases before 0.5.0 refuse it, and the next two. */
  "end-host": message({
    request: { begin: optional(object({ withinMs: whole, drainMs: optional(whole), isFinal: flag })) },
    answer: ending,
    deadlineMs: 5_000,
    lane: "front",
  }),
  "cancel-end": message({
    answer: trusted<{ readonly wasEnding: boolean }>,
    deadlineMs: 5_000,
    lane: "front",
  }),
  /** The member asks how far the end is, and says what a step of it is to wait for. */
  "follow-end": message({
    request: {
      word: optional(object({ step: text, awaited: optional(text), whyNoHandOver: optional(text) })),
    },
    answer: trusted<{ readonly ending: Ending | null; readonly isHostStopping: boolean }>,
    deadlineMs: 2_000,
    lane: "front",
  }),

  /** The WAL that was kept before rewinds. */
  "list-forks": message({
    answer: trusted<{ readonly forks: readonly Fork[] }>,
    deadlineMs: 8_000,
    isOpenToOldMember: true,
  }),
  /** Has PostgreSQL read rules for connections, beside the running server. Nothing comes into force. */
  "try-access": message({
    request: { lines: accessLines },
    answer: trusted<{ readonly trial: AccessTrial }>,
    deadlineMs: 25_000,
    isOpenToOldMember: true,
  }),
  /** Whether PostgreSQL would start with these: `program-failed`, with its message, if not. */
  "try-own-tls": message({ request: { own: ownTls }, deadlineMs: 5_000, isOpenToOldMember: true }),
  /** Connects to a server as a WAL receiver does, for half the deadline at most, and receives nothing. */
  "try-upstream": message({
    request: { source: upstream },
    answer: trusted<{ readonly upstreamProblem?: string }>,
    deadlineMs: 10_000,
    isOpenToOldMember: true,
  }),
  /** Asks servers outside the cluster which of them accepts writes. Facts come if they are wanted, and one does. */
  "look-at-source": message({
    request: SOURCE_HOSTS,
    answer: trusted<{ readonly sourceLook: SourceLook; readonly sourceFacts?: SourceFacts }>,
    deadlineMs: ({ wantsFacts }) => SOURCE_LOOK_MS_MAX + (wantsFacts ? 5_000 : 2_000),
    isOpenToOldMember: true,
  }),
  /** Whether a server with this history has the WAL that ends here at `lsn`. */
  "compare-with-source": message({
    request: { source: upstream, timeline: timelineId, ancestors, lsn },
    answer: trusted<{ readonly likeness: Likeness }>,
    deadlineMs: SOURCE_LOOK_MS_MAX + 2_000,
    isOpenToOldMember: true,
  }),
  /** Whether the record that ends at this position is the checkpoint of a shutdown. */
  "read-last-record": message({
    request: { timeline: timelineId, lsn },
    answer: trusted<{ readonly isShutdown: boolean }>,
    deadlineMs: 4_000,
    isOpenToOldMember: true,
  }),
  /** Which blocks of these parts the kernel has cached, and how much memory there is for files. */
  "find-cached": message({
    request: { parts: listOf(object({ path: relationPath, offset: whole, blockBytes: whole })) },
    answer: trusted<{ readonly found: readonly SeenPart[]; readonly roomBytes: number }>,
    deadlineMs: 60_000,
    lane: "interruptible",
  }),
  /** Reads blocks of one file into the kernel's cache. */
  "read-blocks": message({
    request: { path: relationPath, runs: listOf(object({ offset: whole, bytes: whole })) },
    deadlineMs: 60_000,
    lane: "interruptible",
  }),
  /** The hardware. */
  "describe-machine": message({
    answer: trusted<{ readonly machine: MachineFacts }>,
    deadlineMs: 5_000,
    isOpenToOldMember: true,
  }),
  /** The PostgreSQL that ran here before guacamole. */
  "describe-existing": message({
    answer: trusted<{ readonly existing: ExistingServer }>,
    deadlineMs: 8_000,
    isOpenToOldMember: true,
  }),
  /** All that the plan of a takeover needs to know of this host. */
  "describe-host": message({
    request: { major: orNull(whole), directories: texts },
    answer: trusted<{ readonly host: HostFacts }>,
    deadlineMs: 20_000,
    isOpenToOldMember: true,
  }),
  /** Uses of local access on this host. `told` names those that are recorded already. */
  "list-local-access": message({
    request: { told: texts },
    answer: trusted<{ readonly localAccess: readonly LocalAccess[] }>,
    deadlineMs: 5_000,
    isOpenToOldMember: true,
  }),
  /** Whether PostgreSQL would start with these parameters instead of its present ones: `program-failed`, with its message, if not. */
  "try-parameters": message({
    request: { major: optional(nullable(whole)), parameters, names: optional(texts) },
    answer: trusted<{ readonly libraries?: LibraryAnswer }>,
    deadlineMs: 25_000,
  }),
  /** Whether this host could run a copy of its data at that major: `program-failed`, with what it lacks, if not. From release 0.5.0 on. */
  "check-major": message({ request: { major: whole, parameters }, deadlineMs: 45_000 }),
  /** Closes the former ways to start data that is the cluster's, also beside a running server. Refused with what stays open. */
  "close-former-ways": message({ deadlineMs: 20_000, lane: "queue" }),

  /** The file system of `pg_wal`. Releases before 0.5.0 refuse it, and the next one. */
  "describe-wal-room": message({ answer: trusted<{ readonly walRoom: WalRoom }>, deadlineMs: 5_000 }),
  /** Raises `wal_keep_size` for other members, by a reload. Null: it is as configured again. */
  "keep-wal": message({ request: { megabytes: nullable(whole) }, deadlineMs: 10_000 }),
  /**
   * Removes up to `mostBytes` of the oldest WAL before `beforeLsn`, as far as PostgreSQL does not need it. Null: before what the `wal_keep_size` in
   * the files keeps. Releases before 0.6.0 refuse it.
   */
  "trim-wal": message({ request: { beforeLsn: nullable(lsn), mostBytes: whole }, deadlineMs: 60_000 }),

  /** How far the archive has all WAL. Null: there is no archive. */
  "note-archive": message({ request: { archive: nullable(notedArchive) }, deadlineMs: 2_000 }),
  /** WAL of earlier timelines that may not be in the archive, and what is known of the archive. The files are those of a primary. */
  "list-inherited-wal": message({
    answer: trusted<{
      readonly inheritedWal: {
        readonly files: readonly InheritedFile[];
        readonly fromWal: string | null;
        /** As it was noted last. Null: none was. Absent: a supervisor of 0.4.0 or before. */
        readonly lastWal?: string | null;
      };
    }>,
    deadlineMs: 2_000,
  }),
  /** Sets the archive mark of such a file (`inherited-wal.ts`). */
  "mark-wal": message({
    request: { as: oneOf(["offered", "kept", "archived"]), wal: walFile },
    deadlineMs: 2_000,
  }),
  /** Compares such a file with the archive's. `isCutShort`: the other file is only the beginning of this one. */
  "ask-archive": message({
    request: { wal: walFile, restoreCommand: text },
    answer: trusted<{ readonly archived: ArchiveAnswer; readonly isCutShort?: true }>,
    deadlineMs: ARCHIVE_MS,
  }),
  /** Archives a file of `pg_wal` again. One of `probes` must come back from the archive first. Absent: it has just answered on this host. */
  "offer-wal": message({
    request: {
      wal: walFile,
      archiveCommand: text,
      restoreCommand: text,
      ancestors,
      probes: optional(listOf(walFile)),
    },
    answer: trusted<{ readonly offered: OfferResult }>,
    deadlineMs: OFFER_MS,
  }),
  /** Fetches a file of the history with these ancestors. Null: it is that file of this cluster. A problem has nothing of the command or its output. */
  "check-wal": message({
    request: { wal: walFile, restoreCommand: text, ancestors },
    answer: trusted<{ readonly walProblem: string | null }>,
    deadlineMs: ARCHIVE_MS,
  }),
  /** Why PostgreSQL could not run `guacamole wal archive` into this directory. Null: it can. */
  "try-archive": message({
    request: { directory: text, system: optional(text), marks: flag, unmarks: flag, trial: optional(whole) },
    answer: trusted<{ readonly archiveProblem: string | null; readonly isEmpty?: boolean }>,
    deadlineMs: 15_000,
  }),
  /** One step of a trial of the storage that this host would use as primary. `archiveCommand` is empty if it has none. */
  "try-storage": message({
    request: {
      step: oneOf(TRIAL_STEPS),
      ids: texts,
      nonce: text,
      archiveCommand: text,
      tool: nullable(backupTool),
      system: optional(text),
    },
    answer: trusted<{ readonly storageTrial: StorageTrial }>,
    deadlineMs: 45_000,
  }),
  /** WAL that this member had not archived when it was primary last. */
  "list-unarchived-wal": message({
    answer: trusted<{ readonly unarchivedWal: UnarchivedWal }>,
    deadlineMs: 2_000,
  }),
  /** Archives such a file, if the archive does not have it. */
  "archive-wal": message({
    request: { wal: walFile, archiveCommand: text, restoreCommand: text },
    answer: trusted<{ readonly archived: ArchiveAnswer }>,
    deadlineMs: OFFER_MS,
  }),
  /** Such a file is not needed any more. */
  "forget-wal": message({ request: { wal: walFile }, deadlineMs: 2_000 }),

  /** Answered once the backup has begun. */
  "make-backup": message({
    request: {
      ...TOOL,
      state: optional(sealedState),
      member: text,
      type: optional(oneOf(BACKUP_TYPES)),
      unsound: optional(texts),
      operationId: optional(text),
    },
    answer: backups,
    deadlineMs: 10_000,
  }),
  /** With `onlyProgress` the storage is not asked, and no backup is listed. */
  "list-backups": message({
    request: { ...TOOL, ...PATIENCE, onlyProgress: flag },
    answer: backups,
    deadlineMs: ({ isPatient, onlyProgress }) => {
      if (onlyProgress) return 5_000;
      return isPatient ? RESTORE_MS : ARCHIVE_MS;
    },
  }),
  /** Why the tool, as this host has it, makes no backups. Null: nothing is known against it. The storage is not asked. */
  "try-backup-tool": message({
    request: { tool: backupTool },
    answer: trusted<{ readonly toolProblem: string | null }>,
    deadlineMs: 2_500,
  }),
  /** What each of pgBackRest's repositories has under the stanza's name. Releases before 0.5.0 refuse it, and the next one. */
  "describe-stanza": message({
    request: { tool: pgBackRest },
    answer: trusted<{ readonly repositories: readonly RepositoryStanza[] }>,
    deadlineMs: ARCHIVE_MS,
  }),
  /** What an earlier cluster has left in these places. Releases before 0.5.0 refuse it. */
  "find-former-data": message({
    request: { directories: texts, stanzas: listOf(pgBackRest) },
    answer: trusted<{ readonly findings: readonly StorageFinding[] }>,
    deadlineMs: RESTORE_MS,
    isOpenToOldMember: true,
  }),
  /** Creates or upgrades the stanza, if the data here has this system identifier. */
  "change-stanza": message({
    request: { tool: pgBackRest, step: oneOf(STANZA_STEPS), system: text },
    deadlineMs: ARCHIVE_MS,
  }),
  /** For the retention. It and the next end a second before the calls that pass them on, so that their answers still arrive. */
  "describe-storage": message({
    request: { tool: nullable(backupTool), systemIdentifier: text },
    answer: trusted<{ readonly storage: StorageReport }>,
    deadlineMs: 14_000,
  }),
  /** One step of a removal. */
  "remove-old": message({
    request: { tool: backupTool, systemIdentifier: text, step: removalStep },
    answer: trusted<{ readonly removal: StepResult }>,
    deadlineMs: 19_000,
  }),

  // `RestoreQuestion` describes these four.
  "begin-restore": message({ request: { restore: restoreRequest }, answer: restore, deadlineMs: RESTORE_MS }),
  "describe-restore": message({
    request: { ...PATIENCE, withOutput: flag },
    answer: restore,
    deadlineMs: ({ isPatient }) => (isPatient ? RESTORE_MS : 5_000),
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
    answer: restore,
    deadlineMs: 60_000,
    // Nothing may start, clone or rewind while the data changes places.
    lane: "queue",
  }),
  "forget-restore": message({ answer: restore, deadlineMs: RESTORE_MS }),
  /** Of a restore with `loneBackup`. Null: the backup is still being copied. */
  "read-sealed-state": message({
    answer: trusted<{ readonly sealedState: string | null }>,
    deadlineMs: RESTORE_MS,
  }),
  /** Lets such a restore recover its copy. */
  "recover-lone": message({ request: { plan: lonePlan }, deadlineMs: RESTORE_MS }),

  /** Stops the work of this operation, if it runs here. Its report says when that is over. */
  "cancel-work": message({ request: { operationId: text }, deadlineMs: 5_000 }),

  // `RehearsalQuestion` describes these.
  "begin-rehearsal": message({
    request: { rehearsal: rehearsalRequest, ...PLACE },
    answer: rehearsal,
    deadlineMs: 20_000,
  }),
  "describe-rehearsal": message({ answer: rehearsal, deadlineMs: 20_000 }),

  // `LookBackQuestion` describes these.
  "begin-look-back": message({
    request: { operationId: text, search: optional(searchRequest), copy: optional(copyRequest), ...PLACE },
    answer: lookBack,
    deadlineMs: 20_000,
  }),
  "describe-look-back": message({ answer: lookBack, deadlineMs: 5_000 }),
  /** It is answered once the copy is gone, and refused if its files stay. */
  "close-look-back": message({ answer: lookBack, deadlineMs: RESTORE_MS }),

  // `Action` describes these three. Looks show the result.
  "begin-upgrade-step": message({
    request: {
      operationId: text,
      epoch,
      step: oneOf(UPGRADE_STEPS),
      to: whole,
      isUpgrader: flag,
      isRollback: flag,
      archiveCommand: optional(text),
      restoreCommand: optional(text),
      endLsn: optional(lsn),
      made: optional(object({ systemIdentifier: text, bundleHash: text, tookMs: whole })),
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
  /** A piece of the upgraded data, in base64. */
  "read-upgraded": message({
    request: { operationId: text, path: insidePath, offset: whole },
    answer: trusted<{ readonly piece: string }>,
    deadlineMs: 10_000,
  }),
  /** Takes such a piece from the primary's host, and says if another one is wanted. */
  "take-piece": message({
    request: { operationId: text, piece: optional(object({ path: text, offset: whole, data: text })) },
    answer: trusted<{ readonly wantedPiece?: PiecePlace }>,
    deadlineMs: 10_000,
  }),

  /** Without `settings` it counts only if those of `settingsId` are known. */
  "keep-pooler": message({
    request: {
      settingsId: text,
      settings: optional(poolerSettings),
      pause: nullable(poolerPause),
      /** Absent: an older release. */
      others: optional(oneOf(OTHER_POOLERS)),
      /** This host's primary takes no writes, because it is cut off. */
      isFenced: flag,
    },
    answer: pooler,
    deadlineMs: 1_000,
  }),
  "describe-pooler": message({ request: { isFresh: flag }, answer: pooler, deadlineMs: 1_000 }),
  /** Waits until the pooler has left a server: by that pause, or else for another standby. */
  "drain-pooler": message({
    request: DRAIN,
    answer: trusted<{ readonly running: readonly PooledTransaction[] }>,
    deadlineMs: ({ withinMs }) => Math.max(withinMs, LEAVE_MS_MIN) + 1_000,
  }),
  /** Replaces the server connections to a database. Null: to all. */
  "reconnect-pooler": message({
    request: { database: nullable(text) },
    answer: connections,
    deadlineMs: ENDING_MS_MAX + 2_000,
  }),
  "end-pooled-clients": message({
    request: { roles: texts },
    answer: connections,
    deadlineMs: ENDING_MS_MAX + 2_000,
  }),
  /** The pooler no longer counts as serving, and goes on accepting clients. `isOver`: it serves again. */
  "withdraw-pooler": message({
    request: { isOver: flag },
    answer: trusted<{ readonly isRunning: boolean }>,
    deadlineMs: 1_000,
  }),
  /** Its port closes, each client is disconnected between two transactions, and it is not started again. */
  "finish-pooler": message({ request: FINISH, deadlineMs: ({ withinMs }) => withinMs + 20_000 }),
  "end-pooler": message({ deadlineMs: 20_000 }),
  /** The member was removed: the pooler's files go, and the passwords and keys in rules, parameters and the upstream. */
  "erase-secrets": message({ request: { fromFiles: optional(listOf(text)) }, deadlineMs: 20_000 }),
};

export type MessageKind = keyof typeof MESSAGES;

/** How long a member waits for the answer to this request. */
export function deadlineMsOf(request: { readonly kind: MessageKind }): number {
  const { deadlineMs } = MESSAGES[request.kind];
  // The compiler does not see that the request and the function are of the same message.
  return typeof deadlineMs === "number" ? deadlineMs : deadlineMs(request as never);
}
