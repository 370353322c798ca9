/**
 * Implements the offline subcommands of `guacamole recover`, which work on the data directory of a stopped
 * member. They inspect the member's Raft store, force a new Raft group with this member as its only voter, or
 * create such a group from a backup of the cluster state.
 */

import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import type {
  Inspection,
  MemberPaths,
  NewGroup,
  NewGroupPlan,
  NewGroupRequest,
  RestoreRequest,
} from "../cli/members/recover-ports.ts";
import { apply } from "../cluster/apply.ts";
import type { Command } from "../cluster/command.ts";
import { encodeCommand } from "../cluster/command-codec.ts";
import { commonNameOf } from "../cluster/identity/common-name.ts";
import { recoveryChange } from "../cluster/members/recover-group.ts";
import { delayOf } from "../cluster/replication/delays.ts";
import { type ClusterState, memberById, memberByName, memberName } from "../cluster/state.ts";
import { deleteReplacementRecord } from "../consensus/removal-record.ts";
import { catchStorageErrors, withDataLock } from "../host/data-lock.ts";
import { migratedForRecovery } from "../migration/phases.ts";
import { requireSupportedLevel } from "../migration/supported-store.ts";
import { createKeyAndRequest, signMemberRequest } from "../peer/certificates.ts";
import { storePaths } from "../store/marker.ts";
import { writeMemberTls } from "../store/member-files.ts";
import { inspectStore, type RecoveryRules, recoverGroup, restoreGroup } from "../store/recover.ts";
import { systemClock } from "../system/system-clock.ts";
import { newId } from "../system/system-random.ts";
import { openStateFile } from "./open-state-file.ts";
import { newGroupPlanOf } from "./recovery-plan.ts";
import { inspectSurvivingData, type SurvivingData, walOfSurvivor } from "./surviving-data.ts";

export const RECOVERY_RULES: RecoveryRules = {
  apply,
  migrate: (state) => migratedForRecovery(state, { id: newId(), atMs: systemClock.wallMs() }),
};

/** Reads and checks the member's Raft store and PostgreSQL data, without changing anything. */
export async function inspect(location: MemberPaths): Promise<Result<Inspection, string>> {
  const { dataDir } = location;
  return catchStorageErrors(async () => {
    const { database } = storePaths(dataDir);
    const { identity, state, hard, last, floor, applied, config, flaws } = inspectStore(database);
    if (identity === null) return err(whyUnreadable(database, flaws));
    const namesOf = (ids: readonly MemberId[]) =>
      ids.map((id) => (state === null ? id : memberName(state, id))).sort();
    const reign = state?.reign ?? null;
    // PostgreSQL's data may belong to a log entry that is not applied yet, as after a major upgrade. The data
    // is therefore compared with the state that the whole log produces.
    const latestState =
      state === null || flaws.length > 0 ? state : applyWholeLogOnCopy(database, newId() as ClusterId).state;
    return ok({
      dataDir,
      clusterId: identity.clusterId,
      clusterName: state?.name ?? "",
      recoveryEpoch: identity.recoveryEpoch,
      memberId: identity.memberId,
      memberName: state === null ? identity.memberId : memberName(state, identity.memberId),
      ...(latestState === null
        ? {}
        : await describeSurvivingCommits(location, latestState, identity.memberId)),
      term: hard?.term ?? 0,
      lastTerm: last?.term ?? 0,
      lastIndex: last?.index ?? 0,
      commitIndex: hard?.commit ?? 0,
      appliedIndex: applied ?? 0,
      floorIndex: floor?.index ?? 0,
      voters: namesOf(config?.config.voters ?? []),
      learners: namesOf(config?.config.learners ?? []),
      members: namesOf(state?.members.map(({ id }) => id) ?? []),
      primary: state === null || reign === null ? null : memberName(state, reign.primaryId),
      epoch: reign?.epoch ?? null,
      featureLevel: state === null ? 0 : state.featureLevel,
      flaws,
    });
  });
}

/**
 * Describes which commits the member's PostgreSQL has, so that the operator can compare this member with
 * other survivors.
 */
async function describeSurvivingCommits(
  location: MemberPaths,
  state: ClusterState,
  id: MemberId,
): Promise<Pick<Inspection, "lacks" | "wal" | "whyNoWal">> {
  const member = memberById(state, id);
  if (member?.kind === "witness") return { lacks: "witness" };
  const data = inspectSurvivingData(location, systemIdentifierOn(state, id));
  if (data?.problem != null) return { lacks: "data", whyNoWal: data.problem };
  const isDelayed = member !== undefined && delayOf(state.spec, member.name) !== null;
  const wal =
    data === null
      ? err("PostgreSQL's data was not found: name the member's guacamole.toml with --config")
      : await walOfSurvivor(data, state);
  return {
    ...(isDelayed ? { lacks: "delayed" } : {}),
    ...(wal.ok ? { wal: wal.value } : { whyNoWal: wal.error }),
  };
}

/**
 * Returns the system identifier that a member's data should have. During the rollback window of a major
 * upgrade, one standby still has the data from before the upgrade.
 */
function systemIdentifierOn(state: ClusterState, id: MemberId): string | null {
  return (state.wayBack?.memberId === id ? state.wayBack : state).systemIdentifier;
}

export function whyUnreadable(database: string, flaws: readonly string[]): string {
  return flaws.length === 0
    ? `${database} belongs to no member: name the data-dir of a member that has joined a cluster`
    : `${database} cannot be read: ${flaws.join("; ")}`;
}

/** Returns what `forceNewGroup` would do, by running the recovery on a copy of the store. */
export async function plan(request: NewGroupRequest): Promise<Result<NewGroupPlan, string>> {
  return catchStorageErrors(() => {
    const dryRun = dryRunRecovery(request, newId() as ClusterId);
    return dryRun.ok ? ok(dryRun.value.plan) : dryRun;
  });
}

/** Makes the stopped member of the given directory the only member of a new Raft group. */
export async function forceNewGroup(
  request: NewGroupRequest,
  onChange?: () => void,
): Promise<Result<NewGroup, string>> {
  return withDataLock(request.dataDir, async () => {
    const clusterId = newId() as ClusterId;
    const dryRun = dryRunRecovery(request, clusterId);
    if (!dryRun.ok) return dryRun;
    const { plan: planned, state, memberId, entries } = dryRun.value;
    // The certificate is written before the identity changes, as when a member joins. A member that has the
    // new identity can therefore always prove it.
    const certified = await issueMemberCertificate(request.dataDir, state, memberId, clusterId);
    if (!certified.ok) return certified;
    onChange?.();
    const databasePath = storePaths(request.dataDir).database;
    recoverGroup({
      databasePath,
      clusterId,
      followUp: () => entries,
      rules: RECOVERY_RULES,
      isDryRun: false,
    });
    deleteReplacementRecord(databasePath);
    return ok({ ...planned, newClusterId: clusterId });
  });
}

/** Creates a new single-member Raft group in an empty directory, from a backup of the cluster state. */
export async function restore(
  request: RestoreRequest,
  onChange?: () => void,
): Promise<Result<NewGroup, string>> {
  return withDataLock(request.dataDir, async () => {
    const { database, marker } = storePaths(request.dataDir);
    if (existsSync(database) || existsSync(marker)) {
      return err(`${request.dataDir} already has data: name an empty directory, or recover from that data`);
    }
    const snapshot = await openStateFile(request.file, request.keys ?? []);
    if (!snapshot.ok) return snapshot;
    const read = await catchStorageErrors(() => ok(readStateSnapshot(request.dataDir, snapshot.value)));
    // The user does not know about the temporary file, so the message names the backup.
    if (!read.ok) return err(read.error.replaceAll(snapshotPathIn(request.dataDir), () => request.file));
    const backupState = read.value;
    if (backupState === null) return err(`${request.file} has no cluster state: use another backup`);
    const member = memberByName(backupState, request.memberName);
    if (member === undefined) {
      const names = backupState.members.map(({ name }) => name).join(", ");
      return err(`the backup has no member '${request.memberName}': its members are ${names}`);
    }
    const clusterId = newId() as ClusterId;
    const dryRun = applyRecoveryInMemory(backupState, request, member.id, clusterId);
    if (!dryRun.ok) return dryRun;
    const { state, entries, data } = dryRun.value;
    const certified = await issueMemberCertificate(request.dataDir, state, member.id, clusterId);
    if (!certified.ok) return certified;
    onChange?.();
    const restored = withSnapshotFile(request.dataDir, snapshot.value, (snapshotPath) =>
      restoreGroup({
        snapshotPath,
        databasePath: database,
        clusterId,
        memberId: member.id,
        followUp: () => entries,
        rules: RECOVERY_RULES,
      }),
    );
    const planned = newGroupPlanOf({
      before: backupState,
      after: state,
      data,
      memberId: member.id,
      last: restored.lastBefore,
      adoptedCount: 0,
    });
    return ok({ ...planned, newClusterId: clusterId });
  });
}

/** The computed result of a recovery, before anything is written. */
interface RecoveryResult {
  readonly state: ClusterState;
  /** The first log entries of the new Raft group. */
  readonly entries: readonly Uint8Array[];
  /** The PostgreSQL data on this host. Null if its location is not known. */
  readonly data: SurvivingData | null;
}

interface RecoveryDryRun extends RecoveryResult {
  readonly plan: NewGroupPlan;
  readonly memberId: MemberId;
}

/**
 * Applies all log entries on a copy of the store, including the entries that were not known to be committed.
 */
function applyWholeLogOnCopy(databasePath: string, clusterId: ClusterId) {
  return recoverGroup({
    databasePath,
    clusterId,
    followUp: () => [],
    rules: RECOVERY_RULES,
    isDryRun: true,
  });
}

function dryRunRecovery(request: NewGroupRequest, clusterId: ClusterId): Result<RecoveryDryRun, string> {
  const { database } = storePaths(request.dataDir);
  const { identity, state, flaws } = inspectStore(database);
  if (identity === null || flaws.length > 0) return err(whyUnreadable(database, flaws));
  requireSupportedLevel(state?.featureLevel ?? null, request.dataDir);
  const { memberId } = identity;
  const { state: before, lastBefore: last, adoptedCount } = applyWholeLogOnCopy(database, clusterId);
  if (before === null) return err(`${database} has no cluster state to continue with`);
  const dryRun = applyRecoveryInMemory(before, request, memberId, clusterId, { logIndex: last.index });
  if (!dryRun.ok) return dryRun;
  const { state: after, data } = dryRun.value;
  return ok({
    ...dryRun.value,
    memberId,
    plan: newGroupPlanOf({ before, after, data, memberId, last, adoptedCount }),
  });
}

/**
 * Applies the recovery's command to the state in memory, so that a refusal is detected before anything is
 * written.
 */
function applyRecoveryInMemory(
  before: ClusterState,
  request: NewGroupRequest,
  memberId: MemberId,
  clusterId: ClusterId,
  former: { readonly logIndex?: LogIndex } = {},
): Result<RecoveryResult, string> {
  const { makePrimary } = request;
  const data = inspectSurvivingData(request, systemIdentifierOn(before, memberId));
  const atMs = systemClock.wallMs();
  const promisedEpoch = data?.promises.newestEpoch ?? 0;
  const change = recoveryChange(before, {
    clusterId,
    memberId,
    makePrimary,
    wallMs: atMs,
    promisedEpoch,
    former,
  });
  const command: Command = { id: newId(), atMs, by: "offline", change };
  const { state, outcome, error } = apply(before, command);
  if (error !== undefined) throw error;
  if (!outcome.ok && (outcome.code === "following" || outcome.code === "site-ceded"))
    return err(
      "a primary elsewhere may accept writes. Nothing was changed. Recover without --make-primary, start guacamole, and run 'guacamole site promote', which says what would be lost",
    );
  if (!outcome.ok || state === null)
    return err("this member cannot become primary: it has no PostgreSQL, or there was no primary yet");
  if (makePrimary && data?.problem != null) {
    return err(
      `this member cannot become primary: ${data.problem}. Nothing was changed. Recover on another host. Or restore a backup of PostgreSQL's data here, run this command again, start guacamole, and run 'guacamole restore adopt NAME'`,
    );
  }
  return ok({ state, entries: [encodeCommand(command)], data });
}

/**
 * Reads the cluster state from a snapshot.
 * @throws {Error} if the snapshot is damaged, or was written by a later release.
 */
export function readStateSnapshot(dataDir: string, snapshot: Uint8Array): ClusterState | null {
  return withSnapshotFile(dataDir, snapshot, readBackup);
}

/**
 * Writes the snapshot to a temporary file, and calls `read` with the file's path. The snapshot contains the
 * CA's key, so the file is created only in the member's own directory, and is removed immediately.
 */
export function withSnapshotFile<T>(dataDir: string, snapshot: Uint8Array, read: (file: string) => T): T {
  const file = snapshotPathIn(dataDir);
  try {
    writeFileSync(file, snapshot, { mode: 0o600 });
    return read(file);
  } finally {
    rmSync(file, { force: true });
  }
}

function snapshotPathIn(dataDir: string): string {
  return join(dataDir, "from-backup.state");
}

/**
 * Returns the cluster state in a backup file. The file is read through a temporary store, which is removed
 * afterwards.
 */
export function readBackup(file: string): ClusterState | null {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-restore-"));
  try {
    const { state } = restoreGroup({
      snapshotPath: file,
      databasePath: storePaths(directory).database,
      clusterId: newId() as ClusterId,
      memberId: newId() as MemberId,
      followUp: () => [],
      rules: RECOVERY_RULES,
    });
    return state;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Issues and writes the member's certificate for the new cluster. The CA in the cluster state signs it. */
async function issueMemberCertificate(
  dataDir: string,
  state: ClusterState,
  memberId: MemberId,
  clusterId: ClusterId,
): Promise<Result<null, string>> {
  const member = memberById(state, memberId);
  if (member === undefined) return err("this member is not in its own cluster state");
  const key = await createKeyAndRequest(commonNameOf(memberId));
  const hosts = [member.apiAddress, member.peerAddress, member.postgresAddress].map((address) =>
    address.slice(0, address.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1"),
  );
  const subject = { memberId, name: member.name, hosts: [...new Set(hosts)], clusterId };
  const signed = await signMemberRequest(state.authority, key.csrPem, subject, systemClock.wallMs());
  if (!signed.ok) return signed;
  writeMemberTls(dataDir, {
    caPem: state.authority.certificatePem,
    certificatePem: signed.value,
    privateKeyPem: key.privateKeyPem,
    revocationsPem: null,
  });
  return ok(null);
}
