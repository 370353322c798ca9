/** Readers for the fields that only one or two messages have. */
import { parseIpNetwork } from "../../base/ip-network.ts";
import type { RecordedArchive } from "../../cluster/backup/archive.ts";
import type { BackupTool, PgBackRest } from "../../cluster/backup/backup-tool.ts";
import type { RemovalStep } from "../../cluster/backup/expiry.ts";
import type { RestoreRequest, StandaloneRecoveryPlan } from "../../cluster/backup/restore.ts";
import type { RestoreTestRequest } from "../../cluster/backup/restore-test.ts";
import {
  CHANGE_KINDS,
  type TemporaryCopyRequest,
  type WalSearchRequest,
} from "../../cluster/backup/search-or-copy.ts";
import { type EncryptedClusterState, keyIdsOfFile, stateFileName } from "../../cluster/backup/state-keys.ts";
import {
  ancestors,
  duration,
  flag,
  isTrue,
  kindAndValue,
  listOf,
  lsn,
  multilineText,
  nullable,
  object,
  oneOf,
  optional,
  orNull,
  parameters,
  type Reader,
  record,
  text,
  texts,
  timelineId,
  walFile,
  wholeNumber,
} from "../../cluster/messages/fields.ts";
import { BREAK_GLASS_PREFIX, type SupervisedGrant } from "../../cluster/roles/break-glass.ts";
import type { HealthEndpoints } from "../../cluster/status/health-notice.ts";

const ENDPOINT_FIELDS = { hostname: text, port: wholeNumber };
const portCertificate = object({ cert: multilineText, key: multilineText, serverName: optional(text) });

export const healthAddresses: Reader<HealthEndpoints> = object({
  secure: nullable(object({ ...ENDPOINT_FIELDS, certificates: listOf(portCertificate) })),
  plain: nullable(object(ENDPOINT_FIELDS)),
  program: text,
});

/**
 * Reads a break-glass grant. The role and the address are checked strictly, because both become lines of
 * `pg_hba.conf`, and the role is inserted into SQL statements.
 */
export const breakGlassGrant: Reader<SupervisedGrant> = object({
  id: text,
  role: breakGlassRole,
  address: network,
  durationMs: duration,
  expiresAtMs: duration,
  isOver: isTrue,
  knownMs: duration,
});

function breakGlassRole(value: unknown, name: string): string {
  const role = text(value, name);
  if (!role.startsWith(BREAK_GLASS_PREFIX) || !/^[a-z0-9_]{1,63}$/.test(role))
    throw new Error(`${name}: '${role}' is no role for break-glass access`);
  return role;
}

function network(value: unknown, name: string): string {
  const address = text(value, name);
  const parsed = parseIpNetwork(address);
  if (!parsed.ok) throw new Error(`${name}: ${parsed.error}`);
  return address;
}

/**
 * Makes the compiler require a reader for every field of a request. A field without a reader is dropped, and
 * for an optional field nobody would notice.
 */
type AllFieldsOf<Request> = Record<keyof Request, unknown>;

/**
 * The fields that a restore and a restore test share. Their values become program arguments and a shell
 * command, which a caller with the scope `admin` is allowed to supply.
 */
const RECOVERY_FIELDS = {
  source: kindAndValue(["directory", "command"]),
  restoreCommand: text,
  history: optional(object({ timeline: timelineId, ancestors })),
  takenTimeline: optional(timelineId),
  givenUpTimeline: optional(timelineId),
  systemIdentifier: optional(text),
};

const RESTORE_FIELDS = {
  ...RECOVERY_FIELDS,
  target: kindAndValue(["latest", "time", "lsn", "name"]),
  lastWal: optional(nullable(walFile)),
  isEndUnknown: flag,
  atMs: optional(wholeNumber),
  endLsn: optional(lsn),
  replacedAtMs: optional(wholeNumber),
  operationId: optional(text),
  acceptsShorter: flag,
  skipsVerify: flag,
  loneBackup: optional(text),
} satisfies AllFieldsOf<RestoreRequest>;

export const restoreRequest = object(RESTORE_FIELDS);

const TEMPORARY_COPY_FIELDS = {
  bytes: wholeNumber,
  forMs: wholeNumber,
  database: text,
  table: nullable(text),
  addresses: texts,
};

export const copyRequest = object({
  ...RESTORE_FIELDS,
  ...TEMPORARY_COPY_FIELDS,
} satisfies AllFieldsOf<TemporaryCopyRequest>);

export const searchRequest = object({
  restoreCommand: text,
  history: object({ timeline: timelineId, ancestors }),
  oldestWal: nullable(walFile),
  sinceMs: wholeNumber,
  untilMs: wholeNumber,
  minRows: wholeNumber,
  table: optional(text),
  kind: optional(oneOf(CHANGE_KINDS)),
} satisfies AllFieldsOf<WalSearchRequest>);

/** Reads the plan for recovering a backup on a host that belongs to no cluster. */
export const standaloneRecoveryPlan = object({
  tool: backupTool,
  restoreCommand: text,
  parameters,
  systemIdentifier: text,
  takenTimeline: timelineId,
  timeline: optional(timelineId),
  stateAtMs: wholeNumber,
  isDrill: flag,
} satisfies AllFieldsOf<StandaloneRecoveryPlan>);

export const restoreTestRequest = object({
  ...RECOVERY_FIELDS,
  operationId: text,
  backup: object({ name: text, bytes: wholeNumber, startWal: walFile, endedAtMs: wholeNumber }),
  point: object({ name: text, timeline: timelineId, lsn }),
  checks: listOf(object({ database: text, sql: multilineText })),
} satisfies AllFieldsOf<RestoreTestRequest>);

/** Reads what the member knows about the WAL archive. A `filledBefore` of null is treated as absent. */
export function knownArchive(value: unknown, name: string): RecordedArchive {
  const file = orNull(walFile);
  const { filledBefore, ...otherFields } = object({
    filledBefore: file,
    lastWal: file,
    fromWal: file,
    lastAncestors: optional(ancestors),
  })(value, name);
  return filledBefore === null ? otherFields : { ...otherFields, filledBefore };
}

/** Reads the configuration of a backup tool. Each kind of tool has its own fields. */
export function backupTool(value: unknown, name: string): BackupTool {
  const { kind } = record(value, name);
  if (kind === "pg_basebackup")
    return { kind, ...object({ directory: text, walDirectory: orNull(text) })(value, name) };
  return pgBackRest(value, name);
}

/** Reads the configuration of pgBackRest, which is the only backup tool that has stanzas. */
export function pgBackRest(value: unknown, name: string): PgBackRest {
  const { kind } = record(value, name);
  if (kind !== "pgbackrest") throw new Error(`${name} is of no known kind`);
  const fields = { program: text, stanza: text, configFile: orNull(text), repository: orNull(wholeNumber) };
  return { kind, ...object(fields)(value, name) };
}

/**
 * Reads the encrypted cluster state for a backup. The key ids are checked, because they become part of a file
 * name.
 */
export function sealedState(value: unknown, name: string): EncryptedClusterState {
  const state = object({ keyIds: texts, text })(value, name);
  if (keyIdsOfFile(stateFileName(state.keyIds)) === null) throw new Error(`${name} has no ids of keys`);
  return state;
}

/** Reads one step of removing old backups or WAL. Each kind of step has its own fields. */
export function removalStep(value: unknown, name: string): RemovalStep {
  const { kind } = record(value, name);
  if (kind === "remove-backups") return { kind, ...object({ names: texts })(value, name) };
  if (kind !== "look-at-wal" && kind !== "remove-wal") throw new Error(`${name} is of no known kind`);
  const cut = object({ before: walFile, timeline: timelineId, evidence: walFile });
  return { kind, ...object({ cut })(value, name) };
}

/** Reads the path of a relation's file relative to the data directory. The path may also be empty. */
export function databaseFilePath(value: unknown, name: string): string {
  const path = text(value, name);
  if (!/^(?:(?:base|pg_tblspc)(?:\/\w+)+(?:\.\d+)?)?$/.test(path))
    throw new Error(`${name}: '${path}' is no relation's file`);
  return path;
}

/**
 * Reads the path of a relation's file relative to the data directory. Unlike `databaseFilePath`, this reader
 * also accepts the files of shared catalogs.
 */
export function relationPath(value: unknown, name: string): string {
  const path = text(value, name);
  return /^global\/\d\w*(?:\.\d+)?$/.test(path) ? path : databaseFilePath(path, name);
}
