/**
 * The first half of creating a new cluster from a backup: all steps before this host becomes a member of that
 * cluster. A failure leaves the host empty. `from-backup.ts` does the second half.
 */

import { posix } from "node:path";
import { decryptState } from "../api/backup/encrypted-state.ts";
import type { FromBackupBody } from "../api/backup/from-backup-documents.ts";
import { certificateFingerprint } from "../api/http/credential.ts";
import type { ClusterId, TimelineId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import {
  backupToolForCommand,
  directoryArchiveCommands,
  directoryInCommand,
  withoutMajorSubdirectory,
  withWalDirectoryFromCommand,
} from "../cluster/backup/archive-setting.ts";
import { restoreSourceOf } from "../cluster/backup/backup.ts";
import type { BackupTool } from "../cluster/backup/backup-tool.ts";
import { highestTimeline } from "../cluster/backup/histories.ts";
import type { RestoreReport } from "../cluster/backup/restore.ts";
import type { ParsedTarget } from "../cluster/backup/restore-plan.ts";
import { FEATURE_LEVEL } from "../cluster/feature-level.ts";
import { restoreCommandOf } from "../cluster/parameters/parameters.ts";
import type { ClusterSpec } from "../cluster/spec/spec.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { MemberConfig } from "../config/config.ts";
import { parseHostPort } from "../config/host-port.ts";
import { howToStartSupervisor, linkSupervisor } from "../host/local-postgres.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import type { Membership } from "../host/members/membership.ts";
import type { SupervisorLink } from "../host/supervisor-link.ts";
import type { MessageKind } from "../supervisor/socket/messages.ts";
import type { RequestOfKind } from "../supervisor/socket/protocol.ts";
import { http } from "../system/http.ts";
import { newId } from "../system/system-random.ts";
import { chooseLostClusterBackup } from "./choose-lost-backup.ts";
import { describeOldClusterArchiving } from "./describe-new-cluster.ts";
import { type CopyPlan, prepareRecoveredMembership } from "./lost-state.ts";
import {
  chooseCopyName,
  isDirectoryPlace,
  ownDirectories,
  ownStanza,
  whyStanzaIsNotFree,
} from "./plan-copy.ts";
import { readStateSnapshot } from "./recover-command.ts";

const POLL_MS = 200;

const PROBE_TIMEOUT_MS = 5_000;

/** The error for a recovery that cannot continue. */
export class RecoveryError extends Error {
  readonly hint: string | null;
  /** The output of a command that failed. The output may contain a key, so it is not logged. */
  readonly output: string;

  constructor(message: string, hint: string | null = null, output = "") {
    super(message);
    this.hint = hint;
    this.output = output;
  }
}

export interface LostClusterRequest {
  readonly body: FromBackupBody;
  readonly target: ParsedTarget;
  readonly onProgress: (clause: string) => void;
  /**
   * Asks the operator a question, and resolves with the request that answers it. Null if nobody can be asked.
   */
  readonly ask: ((question: string) => Promise<FromBackupBody>) | null;
}

/**
 * Sends a request to the supervisor, and returns the answer.
 * @throws {RecoveryError} if the supervisor refuses.
 */
export async function askSupervisor<Kind extends MessageKind>(
  supervisor: SupervisorLink,
  request: RequestOfKind<Kind>,
) {
  const answer = await supervisor.request<Kind>(request);
  if (!answer.ok) throw new RecoveryError(`${answer.message}.`);
  return answer;
}

/**
 * Restores the backup into a directory next to PostgreSQL's data directory, and returns this host's
 * membership in the new cluster.
 * @throws {Error} if the recovery fails.
 */
export async function recoverLostCluster(
  options: MemberProcessOptions,
  request: LostClusterRequest,
): Promise<Membership<null>> {
  const { postgres } = options.config;
  const tool = configuredTool(options.config);
  if (postgres === null || tool === null)
    throw new RecoveryError(
      "This host's guacamole.toml does not say where the backups are.",
      "It needs [postgres] with backup-dir, or [backup] with tool and stanza, for the place that the lost cluster used. Then restart guacamole.",
    );
  const supervisor = linkSupervisor(options, postgres, howToStartSupervisor(options, postgres));
  const ask = <Kind extends MessageKind>(message: RequestOfKind<Kind>) =>
    askSupervisor<Kind>(supervisor, message);
  try {
    await supervisor.connectWithoutCluster();
    const { look, restore: earlierRestore } = await ask({ kind: "describe-restore", isPatient: true });
    const occupiedDirectory =
      look.dataDirectory.kind === "absent" ? retainedDataOf(earlierRestore) : postgres.dataDir;
    if (occupiedDirectory !== null)
      throw new RecoveryError(
        `${occupiedDirectory} is not empty.`,
        "Use a host without PostgreSQL's data, or move that directory away.",
      );
    const { backups: report } = await ask({
      kind: "list-backups",
      tool,
      isPatient: true,
    });
    const chosen = chooseLostClusterBackup(report, request.body, request.target);
    if (!chosen.ok) throw new RecoveryError(chosen.error);
    const { backup, key } = chosen.value;
    // The place is checked now, because the recovery may take hours.
    await prepareOwnStorage(supervisor, request.body, tool, null);
    const { kind, value, atMs } = request.target;
    // This removes whatever remains from an interrupted run.
    await ask({ kind: "forget-restore" });
    await ask({
      kind: "begin-restore",
      restore: {
        target: { kind, value },
        source: restoreSourceOf(report, backup),
        restoreCommand: "",
        loneBackup: backup.name,
        ...(request.body.skipVerify === true ? { skipsVerify: true } : {}),
        ...(atMs === undefined ? {} : { atMs }),
        ...(request.body.acceptShorter === true ? { acceptsShorter: true } : {}),
      },
    });
    const recovered = await continueRecovery(options, supervisor, request, key, tool).catch(
      async (error: unknown) => {
        await ask({ kind: "forget-restore" }).catch((why: unknown) =>
          options.log.warn("recover.copy-not-removed", { why: messageOf(why) }),
        );
        throw error;
      },
    );
    return await prepareRecoveredMembership(options, {
      ...recovered,
      promisedEpoch: look.promises.newestEpoch,
    });
  } finally {
    supervisor.close();
  }
}

/**
 * Returns the backup tool that the host's configuration names. The spec may also name the stanza, but the
 * spec is itself inside the backups.
 */
function configuredTool({ postgres }: MemberProcessOptions["config"]) {
  return backupToolForCommand(postgres?.backupTool ?? null, "");
}

/**
 * Returns the directory in which another kind of restore has retained data on this host, or null. That data
 * may be the only copy of something.
 */
function retainedDataOf(report: RestoreReport | null): string | null {
  return report?.keptIn ?? (report?.lone === undefined ? report?.copyIn : undefined) ?? null;
}

async function continueRecovery(
  options: MemberProcessOptions,
  supervisor: SupervisorLink,
  { body, onProgress, ask }: LostClusterRequest,
  key: string,
  hostTool: BackupTool,
) {
  const { config, clock } = options;
  const pollRestore = async <T>(extract: (report: RestoreReport) => Promise<T | null>): Promise<T> => {
    while (true) {
      const { restore } = await askSupervisor(supervisor, {
        kind: "describe-restore",
        withOutput: true,
        isPatient: true,
      });
      if (restore == null || restore.phase === "failed")
        throw new RecoveryError(
          `The backup could not be recovered: ${restore?.problem ?? "it was removed"}.`,
          null,
          restore?.output,
        );
      const extracted = await extract(restore);
      if (extracted !== null) return extracted;
      onProgress(`${restore.phase} ${restore.lone?.backup}: ${restore.progress}`);
      await clock.sleep(POLL_MS);
    }
  };
  const encryptedState = await pollRestore(
    async () => (await askSupervisor(supervisor, { kind: "read-sealed-state" })).sealedState,
  );
  const decrypted = await decryptState(encryptedState, key);
  if (!decrypted.ok)
    throw new RecoveryError(
      `The cluster state in the backup is damaged: ${decrypted.error}.`,
      "Name another backup with --backup.",
    );
  const { snapshot, sealedAtMs: stateAtMs } = decrypted.value;
  const state = requireRecoverableState(options, readStateSnapshot(config.dataDir, snapshot));
  requireNewClusterName(config, state, body);
  const restoreCommand = restoreCommandFor(state.spec, body);
  if (restoreCommand === "")
    throw new RecoveryError(
      "The spec in the backup has no restore_command, so the WAL after the backup cannot be fetched.",
      "Name the archive with --archive-dir or --restore-command. Without an archive, --restore-command false --accept-shorter gives the data of the backup.",
    );
  onProgress("checking whether any former member is still running");
  await requireClusterLost(state, body);
  const plan = {
    tool: withWalDirectoryFromCommand(hostTool, restoreCommand),
    restoreCommand,
    stateAtMs,
    parameters: state.spec.postgres?.parameters?.cluster ?? {},
    systemIdentifier: state.systemIdentifier ?? "",
    takenTimeline: highestTimeline(state),
    ...(body.timeline === undefined ? {} : { timeline: body.timeline as TimelineId }),
    ...(body.drill === true ? ({ isDrill: true } as const) : {}),
  };
  await askSupervisor(supervisor, { kind: "recover-lone", plan });
  const { history, newWal } = await pollRestore(async ({ lone }) => lone?.found ?? null);
  // The check is repeated, because the recovery may have taken hours.
  await requireClusterLost(state, body);
  const shouldAsk = newWal !== undefined && body.drill !== true && ask !== null;
  const answered = shouldAsk ? await ask(describeOldClusterArchiving(newWal)) : body;
  const recovered = { snapshot, state, history, isConfirmed: answered.confirm === true };
  if (answered.drill !== true) return { ...recovered, copy: null };
  const copy = { clusterId: newId() as ClusterId, name: requireNewClusterName(config, state, answered) };
  const storageField = await prepareOwnStorage(supervisor, answered, plan.tool, copy);
  return { ...recovered, copy: { ...copy, ...storageField } };
}

/**
 * Checks the place that the request names for the copy's own backups, and creates it if `copy` is given. A
 * stanza is created later, by the copy's primary.
 * @param original is the tool with which this host reads the original's backups.
 * @throws {RecoveryError} if the place belongs to another cluster, or cannot be used.
 */
async function prepareOwnStorage(
  supervisor: SupervisorLink,
  { ownBackups: place, archiveDirectory }: FromBackupBody,
  original: BackupTool,
  copy: CopyPlan | null,
): Promise<Pick<CopyPlan, "ownStorage">> {
  if (place === undefined) return {};
  if (!isDirectoryPlace(place)) {
    const tool = ownStanza(place, original);
    const { repositories } = await askSupervisor(supervisor, { kind: "describe-stanza", tool });
    const problem = whyStanzaIsNotFree(place, repositories);
    if (problem !== null) throw new RecoveryError(problem);
    return { ownStorage: tool };
  }
  const directories = original.kind === "pg_basebackup" ? [original.directory, original.walDirectory] : [];
  const originals = [...directories, archiveDirectory].filter((each) => each != null);
  const request = { kind: "prepare-copy-storage", parent: place, originals } as const;
  const ownStorage = copy === null ? null : ownDirectories(place, copy);
  await askSupervisor(supervisor, ownStorage === null ? request : { ...request, creates: ownStorage });
  return ownStorage === null ? {} : { ownStorage };
}

/**
 * Returns the `restore_command` that fetches the WAL for this recovery, or an empty string if there is none.
 */
export function restoreCommandFor(
  spec: ClusterSpec,
  { restoreCommand, archiveDirectory }: FromBackupBody,
): string {
  if (archiveDirectory === undefined) return restoreCommand ?? restoreCommandOf(spec);
  // After a major upgrade, the WAL is in a subdirectory of the configured archive directory.
  const specDirectory = directoryInCommand(restoreCommandOf(spec)) ?? "";
  const majorSubdirectory = specDirectory.slice(withoutMajorSubdirectory(specDirectory).length);
  return directoryArchiveCommands(
    `${withoutMajorSubdirectory(posix.resolve(archiveDirectory))}${majorSubdirectory}`,
  ).restore_command;
}

function requireRecoverableState(
  { version }: MemberProcessOptions,
  state: ClusterState | null,
): ClusterState {
  if (state?.reign == null)
    throw new RecoveryError(
      "The cluster state in the backup is from before PostgreSQL was initialized.",
      "Name another backup with --backup.",
    );
  if (state.featureLevel > FEATURE_LEVEL)
    throw new RecoveryError(
      `The backup is from a later release of guacamole than ${version}.`,
      "Install the release that the lost hosts ran.",
    );
  return state;
}

/** Returns the new cluster's name. @throws {RecoveryError} if it does not fit this host's configuration. */
function requireNewClusterName(
  { founding }: MemberConfig,
  state: ClusterState,
  body: FromBackupBody,
): string {
  if (body.drill === true) {
    const name = chooseCopyName(state.name, body.name, founding?.clusterName);
    if (!name.ok) throw new RecoveryError(name.error);
    return name.value;
  }
  const configuredName = founding?.clusterName ?? state.name;
  if (configuredName === state.name) return state.name;
  throw new RecoveryError(
    `The backup is of the cluster '${state.name}', but this host is configured for '${configuredName}'.`,
    "Correct [cluster] name in guacamole.toml on all hosts, or name another backup with --backup.",
  );
}

async function requireClusterLost(
  state: ClusterState,
  { ignoredAddresses = [], drill }: FromBackupBody,
): Promise<void> {
  if (drill === true) return;
  const findings = await findRunningMembers(state, ignoredAddresses);
  if (findings.length === 0) return;
  throw new RecoveryError(
    `The cluster may not be lost: ${findings.join("; ")}. Two clusters would write to the same archive.`,
    "To practise while the cluster is running, add --drill. A surviving member has newer data than the backup: see 'guacamole recover --help'. Otherwise stop guacamole and PostgreSQL there. If something else has that address now, add --ignore-address HOST:PORT.",
  );
}

/**
 * Checks whether a cluster that is believed lost still responds, because two clusters would write to the same
 * archive. Returns one clause for each former member at whose addresses the cluster may still be running.
 * Nothing secret is sent.
 */
async function findRunningMembers(
  state: ClusterState,
  ignored: readonly string[],
): Promise<readonly string[]> {
  const findings = await Promise.all(
    state.members.map(async ({ name, kind, apiAddress, postgresAddress }) => {
      if (!ignored.includes(apiAddress) && (await isMemberAt(apiAddress, state)))
        return `a member of '${state.name}' answers at ${apiAddress}`;
      // PostgreSQL can keep running after guacamole has exited, so its port is probed too.
      if (kind === "data" && !ignored.includes(postgresAddress) && (await listensAt(postgresAddress)))
        return `something listens at ${postgresAddress}, where the PostgreSQL of ${name} was`;
      return null;
    }),
  );
  return findings.filter((finding) => finding !== null);
}

/**
 * Checks whether a member of the lost cluster responds at the address. A new host at an old address belongs
 * to no cluster, and so does not match. The cluster's name is accepted as well as the CA's fingerprint,
 * because the CA may have been replaced after the backup.
 */
async function isMemberAt(address: string, { name, authority }: ClusterState): Promise<boolean> {
  const answer = await http({
    url: `https://${address}/v1/ca`,
    route: "direct",
    deadlineMs: PROBE_TIMEOUT_MS,
    tls: { rejectUnauthorized: false },
    reads: "first-chunk",
  });
  if (!answer.ok) return false;
  const { headers } = answer.value;
  return (
    headers.get("x-guacamole-cluster") === encodeURIComponent(name) ||
    headers.get("x-guacamole-fingerprint") === certificateFingerprint(authority.certificatePem)
  );
}

function listensAt(address: string): Promise<boolean> {
  const hostPort = parseHostPort(address);
  if (hostPort === null) return Promise.resolve(false);
  const { promise, resolve } = Promise.withResolvers<boolean>();
  AbortSignal.timeout(PROBE_TIMEOUT_MS).addEventListener("abort", () => resolve(false));
  Bun.connect({ hostname: hostPort.host, port: hostPort.port, socket: { data: () => undefined } }).then(
    (socket) => {
      socket.end();
      resolve(true);
    },
    () => resolve(false),
  );
  return promise;
}
