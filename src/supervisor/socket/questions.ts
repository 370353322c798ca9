/**
 * Questions to the supervisor: each kind with the readers of its fields, from which its type and its parser follow. `answer-question.ts`
 * has the handlers. The requests that give PostgreSQL its role are in `protocol.ts`.
 */

import type {
  ArchiveAnswer,
  InheritedFile,
  NotedArchive,
  UnarchivedWal,
} from "../../cluster/backup/archive.ts";
import type { BackupReport } from "../../cluster/backup/backup.ts";
import { BACKUP_TYPES, type BackupTool, type BackupType } from "../../cluster/backup/backup-tool.ts";
import type { RehearsalCheck } from "../../cluster/backup/backups-spec.ts";
import type { RemovalStep, StepResult, StorageReport } from "../../cluster/backup/expiry.ts";
import type { RehearsalReport } from "../../cluster/backup/rehearsal.ts";
import type { RestoreReport } from "../../cluster/backup/restore.ts";
import { keyIdsOfFile, type SealedState, stateFileName } from "../../cluster/backup/state-keys.ts";
import type { Fork } from "../../cluster/failover/fork.ts";
import type { AccessTrial } from "../../cluster/hba/access-trial.ts";
import type { PiecePlace } from "../../cluster/major/calls.ts";
import { UPGRADE_STEPS, type UpgradeStep } from "../../cluster/major/major-upgrade.ts";
import type { MachineFacts } from "../../cluster/parameters/machine-facts.ts";
import type { PooledTransaction, PoolerReport } from "../../cluster/pooler/pooler.ts";
import type { LocalAccess } from "../../cluster/roles/local-access.ts";
import type { Likeness } from "../../cluster/site/following.ts";
import type { SourceFacts, SourceLook } from "../../cluster/site/source-facts.ts";
import type { ExistingServer } from "../../cluster/takeover/existing-server.ts";
import type { HostFacts } from "../../cluster/takeover/host.ts";
import { pooledServer, poolerPause, poolerSettings } from "../pooler/pooler-fields.ts";
import {
  accessLines,
  ancestors,
  clusterId,
  epoch,
  type Fields,
  flag,
  lsn,
  nullable,
  type ObjectOf,
  object,
  optional,
  orNull,
  ownTls,
  parameters,
  record,
  type Shape,
  text,
  texts,
  timelineId,
  upstream,
  upstreams,
  walFile,
  whole,
} from "./fields.ts";

/** They change nothing of PostgreSQL, so a member process that has a successor gets an answer, too. */
const ABOUT_HOST = {
  /** The WAL that was kept before rewinds: the answer has `forks`. */
  "list-forks": {},
  /** Has PostgreSQL read rules for connections, beside the running server: the answer has `trial`. Nothing comes into force. */
  "try-access": { lines: accessLines },
  /** Whether PostgreSQL would start with these: `program-failed`, with its message, if not. */
  "try-own-tls": { own: ownTls },
  /** Connects to a server as a WAL receiver does, and receives nothing: the answer has `upstreamProblem` if that fails. */
  "try-upstream": { source: upstream },
  /** Asks servers outside the cluster which of them accepts writes: the answer has `sourceLook`, and `sourceFacts` if they are wanted. */
  "look-at-source": { hosts: upstreams, wantsFacts: flag },
  /** Whether a server with this history has the WAL that ends here at `lsn`: the answer has `likeness`. */
  "compare-with-source": { source: upstream, timeline: timelineId, ancestors, lsn },
  /** Whether the record that ends at this position is the checkpoint of a shutdown: the answer has `isShutdown`. */
  "read-last-record": { timeline: timelineId, lsn },
  /** The hardware: the answer has `machine`. */
  "describe-machine": {},
  /** The PostgreSQL that ran here before guacamole: the answer has `existing`. */
  "describe-existing": {},
  /** All that the plan of a takeover needs to know of this host: the answer has `host`. */
  "describe-host": { major: orNull(whole), directories: texts },
  /** Uses of local access on this host: the answer has `localAccess`. `told` names those that are recorded already. */
  "list-local-access": { told: texts },
} satisfies Record<string, Shape>;

/** See `ToolFields`. */
const TOOL = { tool: optional(backupTool), directory: optional(text) };

const QUESTIONS = {
  ...ABOUT_HOST,
  /** Whether PostgreSQL would start with these parameters instead of its present ones: `program-failed`, with its message, if not. */
  "try-parameters": { major: optional(nullable(whole)), parameters },
  /** Closes the former ways to start data that is the cluster's, also beside a running server. Refused with what stays open. */
  "close-former-ways": {},

  /** How far the archive has all WAL. Null: there is no archive. */
  "note-archive": { archive: nullable(notedArchive) },
  /** WAL of earlier timelines that may not be in the archive: the answer has `inheritedWal`. Of a primary. */
  "list-inherited-wal": {},
  /** Sets the archive mark of such a file (`inherited-wal.ts`). */
  "mark-wal": { as: walMark, wal: walFile },
  /** Compares such a file with the archive's: the answer has `archived`. */
  "ask-archive": { wal: walFile, restoreCommand: text },
  /** Fetches a file of the history with these ancestors, and checks it: the answer has `walProblem`. */
  "check-wal": { wal: walFile, restoreCommand: text, ancestors },
  /** WAL that this member had not archived when it was primary last: the answer has `unarchivedWal`. */
  "list-unarchived-wal": {},
  /** Archives such a file, if the archive does not have it: the answer has `archived`. */
  "archive-wal": { wal: walFile, archiveCommand: text, restoreCommand: text },
  /** Such a file is not needed any more. */
  "forget-wal": { wal: walFile },

  // The answers have `backups`.
  "make-backup": {
    ...TOOL,
    state: optional(sealedState),
    member: text,
    type: optional(backupType),
    unsound: optional(texts),
    operationId: optional(text),
  },
  /** With `onlyProgress` the storage is not asked, and no backup is listed. */
  "list-backups": { ...TOOL, onlyProgress: flag },

  /** For the retention: the answer has `storage`. */
  "describe-storage": { tool: nullable(backupTool), systemIdentifier: text },
  /** One step of a removal: the answer has `removal`. */
  "remove-old": { tool: backupTool, systemIdentifier: text, step: removalStep },

  // `RestoreQuestion` describes these. The answers have `restore`.
  "begin-restore": {
    // Its values become arguments and a shell command, which the scope `admin` may give.
    restore: object({
      target: kindAndValue(["latest", "time", "lsn", "name"]),
      source: kindAndValue(["directory", "command"]),
      restoreCommand: text,
      lastWal: optional(nullable(walFile)),
      history: optional(object({ timeline: timelineId, ancestors })),
      takenTimeline: optional(timelineId),
      givenUpTimeline: optional(timelineId),
      systemIdentifier: optional(text),
      isEndUnknown: flag,
      atMs: optional(whole),
      endLsn: optional(lsn),
      replacedAtMs: optional(whole),
      operationId: optional(text),
      acceptsShorter: flag,
      skipsVerify: flag,
      loneBackup: optional(text),
    }),
  },
  /** Of a restore with `loneBackup`: the answer has `sealedState`. */
  "read-sealed-state": {},
  /** Lets such a restore recover its copy. */
  "recover-lone": {
    plan: object({
      tool: backupTool,
      restoreCommand: text,
      parameters,
      systemIdentifier: text,
      takenTimeline: timelineId,
      timeline: optional(timelineId),
      stateAtMs: whole,
    }),
  },
  "describe-restore": { withOutput: flag },
  "adopt-restored": {
    epoch,
    doubt: optional(text),
    dataId: optional(text),
    clusterId: optional(clusterId),
    isGivenUp: flag,
    takenTimeline: optional(timelineId),
  },
  "forget-restore": {},

  /** Stops the work of this operation, if it runs here. Its report says when that is over. */
  "cancel-work": { operationId: text },

  // `RehearsalQuestion` describes these. The answers have `rehearsal`.
  "begin-rehearsal": {
    rehearsal: object({
      operationId: text,
      backup: object({ name: text, bytes: whole, startWal: walFile, endedAtMs: whole }),
      source: kindAndValue(["directory", "command"]),
      restoreCommand: text,
      point: object({ name: text, timeline: timelineId, lsn }),
      checks: rehearsalChecks,
      history: optional(object({ timeline: timelineId, ancestors })),
      takenTimeline: optional(timelineId),
      givenUpTimeline: optional(timelineId),
      systemIdentifier: optional(text),
    }),
    place: optional(object({ directory: text, member: text })),
  },
  "describe-rehearsal": {},

  // The first, the second and the last are as in `Action`. Looks show the result.
  "begin-upgrade-step": {
    operationId: text,
    epoch,
    step: upgradeStep,
    to: whole,
    isUpgrader: flag,
    isRollback: flag,
    archiveCommand: optional(text),
    restoreCommand: optional(text),
    endLsn: optional(lsn),
    made: optional(object({ systemIdentifier: text, bundleHash: text, tookMs: whole })),
    tool: optional(backupTool),
  },
  "switch-upgrade": { operationId: text, epoch },
  /** The answer has `piece`. */
  "read-upgraded": { operationId: text, path: insidePath, offset: whole },
  /** Takes a piece from the primary's host, in base64: the answer has `wantedPiece` if another one is wanted. */
  "take-piece": { operationId: text, piece: optional(object({ path: text, offset: whole, data: text })) },
  "discard-upgrade": { operationId: text, isRollback: flag },

  /** Without `settings` it counts only if those of `settingsId` are known. The answer has `pooler`. */
  "keep-pooler": { settingsId: text, settings: optional(poolerSettings), pause: nullable(poolerPause) },
  /** The answer has `pooler`. */
  "describe-pooler": {},
  /** Waits until the pooler has left a server: by that pause, or else for another standby. The answer has `running`. */
  "drain-pooler": { server: pooledServer, withinMs: whole, pauseId: optional(text) },
  "end-pooler": {},
} satisfies Record<string, Shape>;

/** The fields that questions add to the supervisor's response. */
export interface Answers {
  readonly forks?: readonly Fork[];
  readonly trial?: AccessTrial;
  readonly upstreamProblem?: string;
  readonly sourceLook?: SourceLook;
  /** Absent: no host accepts writes. */
  readonly sourceFacts?: SourceFacts;
  readonly likeness?: Likeness;
  readonly isShutdown?: boolean;
  readonly machine?: MachineFacts;
  readonly existing?: ExistingServer;
  readonly host?: HostFacts;
  readonly localAccess?: readonly LocalAccess[];
  readonly inheritedWal?: { readonly files: readonly InheritedFile[]; readonly fromWal: string | null };
  readonly unarchivedWal?: UnarchivedWal;
  readonly archived?: ArchiveAnswer;
  /** Null: the command returned that file of this cluster. It has nothing of the command or its output. */
  readonly walProblem?: string | null;
  readonly backups?: BackupReport;
  readonly storage?: StorageReport;
  readonly removal?: StepResult;
  readonly restore?: RestoreReport | null;
  readonly rehearsal?: RehearsalReport | null;
  readonly piece?: string;
  readonly wantedPiece?: PiecePlace;
  readonly pooler?: PoolerReport;
  readonly running?: readonly PooledTransaction[];
  /** Null: the backup is still being copied. */
  readonly sealedState?: string | null;
}

export type QuestionKind = keyof typeof QUESTIONS;

export type Question<Kind extends QuestionKind = QuestionKind> = {
  [Each in Kind]: { readonly kind: Each } & ObjectOf<(typeof QUESTIONS)[Each]>;
}[Kind];

/** False: another request, or none. */
export function isQuestionKind(kind: string): kind is QuestionKind {
  return Object.hasOwn(QUESTIONS, kind);
}

/** Whether `answerQuestion` handles a request. */
export function isQuestion(request: { readonly kind: string }): request is Question {
  return isQuestionKind(request.kind);
}

/** Whether a member process that has a successor may still ask it. */
export function isAboutHost({ kind }: { readonly kind: string }): boolean {
  return Object.hasOwn(ABOUT_HOST, kind);
}

/** @throws {Error} that names the first wrong field. */
export function parseQuestion<Kind extends QuestionKind>(kind: Kind, fields: Fields): Question<Kind> {
  return { kind, ...object(QUESTIONS[kind])(fields, "request") };
}

function notedArchive(value: unknown, name: string): NotedArchive {
  const file = orNull(walFile);
  const { filledBefore, ...noted } = object({
    filledBefore: file,
    lastWal: file,
    fromWal: file,
    lastAncestors: optional(ancestors),
  })(value, name);
  return filledBefore === null ? noted : { ...noted, filledBefore };
}

function backupTool(value: unknown, name: string): BackupTool {
  const { kind } = record(value, name);
  if (kind === "pg_basebackup")
    return { kind, ...object({ directory: text, walDirectory: orNull(text) })(value, name) };
  if (kind !== "pgbackrest") throw new Error(`${name} is of no known kind`);
  const fields = { program: text, stanza: text, configFile: orNull(text), repository: orNull(whole) };
  return { kind, ...object(fields)(value, name) };
}

function sealedState(value: unknown, name: string): SealedState {
  const state = object({ keyIds: texts, text })(value, name);
  if (keyIdsOfFile(stateFileName(state.keyIds)) === null) throw new Error(`${name} has no ids of keys`);
  return state;
}

function upgradeStep(value: unknown, name: string): UpgradeStep {
  const step = UPGRADE_STEPS.find((each) => each === value);
  if (step === undefined) throw new Error(`${name} must be one of ${UPGRADE_STEPS.join(", ")}`);
  return step;
}

/** Of a relation's file in a data directory, or empty. */
function insidePath(value: unknown, name: string): string {
  const path = text(value, name);
  if (!/^(?:(?:base|pg_tblspc)(?:\/\w+)+(?:\.\d+)?)?$/.test(path))
    throw new Error(`${name}: '${path}' is no relation's file`);
  return path;
}

function backupType(value: unknown, name: string): BackupType {
  const type = BACKUP_TYPES.find((each) => each === value);
  if (type === undefined) throw new Error(`${name} must be one of ${BACKUP_TYPES.join(", ")}`);
  return type;
}

function removalStep(value: unknown, name: string): RemovalStep {
  const { kind } = record(value, name);
  if (kind === "remove-backups") return { kind, ...object({ names: texts })(value, name) };
  if (kind !== "look-at-wal" && kind !== "remove-wal") throw new Error(`${name} is of no known kind`);
  const cut = object({ before: walFile, timeline: timelineId, evidence: walFile });
  return { kind, ...object({ cut })(value, name) };
}

/** A query may have several lines. */
function rehearsalChecks(value: unknown, name: string): readonly RehearsalCheck[] {
  if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
  return value.map((each) => {
    const { database, sql } = record(each, name);
    if (typeof sql !== "string") throw new Error(`${name}.sql must be a string`);
    return { database: text(database, `${name}.database`), sql };
  });
}

function walMark(value: unknown, name: string): "offered" | "kept" | "archived" {
  if (value === "offered" || value === "kept" || value === "archived") return value;
  throw new Error(`${name} must be 'offered', 'kept' or 'archived'`);
}

/** Reads a target or a source of a restore. */
export function kindAndValue<Kind extends string>(kinds: readonly Kind[]) {
  return (value: unknown, name: string): { readonly kind: Kind; readonly value: string } => {
    const fields = record(value, name);
    const kind = kinds.find((each) => each === fields["kind"]);
    if (kind === undefined) throw new Error("restore: its target or its source is of no known kind");
    return { kind, value: text(fields["value"], `${name}.value`) };
  };
}
