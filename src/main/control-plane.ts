/**
 * Starts and stops a member's control plane, which runs once the member belongs to a cluster: consensus, the
 * member's loop, the leader's loop, the side loops, and their dependencies.
 */

import { readlinkSync } from "node:fs";
import { join } from "node:path";
import { EventLog } from "../agent/history/event-log.ts";
import type { SyslogForwarder } from "../agent/history/syslog-forwarder.ts";
import { CustomTlsManager } from "../agent/identity/custom-tls-manager.ts";
import { LeaderLoop } from "../agent/leader-loop.ts";
import { relayUpgradedData } from "../agent/major-upgrade/feed-upgrade.ts";
import { MemberLoop, type MemberLoopOptions } from "../agent/member-loop.ts";
import { addressLoop, REPORT_ADDRESSES_METHOD } from "../agent/members/address-loop.ts";
import { logCloneSource, recordErasure, recordFact } from "../agent/members/record-facts.ts";
import { type DrainAction, drainPoolers } from "../agent/pooler/drain-poolers.ts";
import { LEASE_METHOD, type LeaseGrant, parseLeaseGrant } from "../agent/safety/lease-grants.ts";
import type { SideLoop, SideLoops } from "../agent/side-loops.ts";
import { DiskSpaceWatch } from "../agent/status/disk-space-watch.ts";
import type { ThisMember } from "../agent/this-member.ts";
import { lineOfEvent, lineOfLostMajority, linesOfChange } from "../api/history/log-lines.ts";
import type { ApiListener } from "../api/server/listen-api.ts";
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import { err, ok } from "../base/result.ts";
import { backupToolInUse } from "../cluster/backup/archive-setting.ts";
import type { BackupTool } from "../cluster/backup/backup-tool.ts";
import { PREPARE_WAL } from "../cluster/backup/calls.ts";
import { BEFORE_SWITCHOVER } from "../cluster/failover/calls.ts";
import { idleCheckIntervalMsOf } from "../cluster/failover/timeouts.ts";
import { FEATURE_LEVEL } from "../cluster/feature-level.ts";
import type { CallHost } from "../cluster/host-calls.ts";
import type { HostMeasures } from "../cluster/monitoring/host-measures.ts";
import type { PrimaryLsnHistory } from "../cluster/monitoring/wal-times.ts";
import { DRAIN_MS_MIN } from "../cluster/pooler/pooler.ts";
import type { UnblockedReplay } from "../cluster/replication/unblocked-replay.ts";
import { memberById, memberName } from "../cluster/state.ts";
import type { MemberConfig } from "../config/config.ts";
import { formatHostPort } from "../config/host-port.ts";
import { keysWithPathsInPgdata } from "../config/paths-in-data.ts";
import { type MemberConsensus, startConsensus } from "../consensus/consensus-client.ts";
import { gatherImpactFacts } from "../decision/failover/impact.ts";
import { customTlsReadersOf } from "../host/custom-tls/files.ts";
import { Hooks } from "../host/failover/hooks.ts";
import { apiTls } from "../host/identity/api-certificate.ts";
import { CertificateManager } from "../host/identity/certificate-manager.ts";
import type { ClientCertificateListener } from "../host/identity/client-certificate-listener.ts";
import type { CustomCertificateFiles } from "../host/identity/custom-certificate.ts";
import {
  createMemberPostgres,
  createSupervisorAccess,
  type SupervisorAccess,
} from "../host/local-postgres.ts";
import { CannotStart, type MemberProcessOptions } from "../host/member-options.ts";
import { readAddresses, writeAddresses } from "../host/members/address-file.ts";
import { addressesToRecord, certificateHostsOf } from "../host/members/membership.ts";
import { handleAddressReport } from "../host/members/report-addresses.ts";
import { hostGauges } from "../host/monitoring/host-gauges.ts";
import { createMemberBundleFile } from "../host/monitoring/member-sources.ts";
import type { SupervisorLink } from "../host/supervisor-link.ts";
import { setKnownAddresses } from "../peer/known-addresses.ts";
import { isPortRefusing } from "../peer/port-refusal.ts";
import { ERASED_METHOD } from "../peer/report-erased.ts";
import { startIncarnation } from "../store/incarnation.ts";
import { storePaths } from "../store/marker.ts";
import { readMemberTls } from "../store/member-files.ts";
import { recordMemberName } from "../store/member-name.ts";
import { recordUpgradeTime } from "../store/upgraded-at.ts";
import { hostTime } from "../supervisor/process/host-time.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { newId, systemRandom } from "../system/system-random.ts";
import { createSideLoops, type MemberSideLoops, type SideLoopDependencies } from "./loops.ts";
import { answerHostCall, type CallContext, createHostCaller } from "./member-calls.ts";

/**
 * How long the certificate manager waits to confirm that its cluster state is up to date. The limit can be
 * short, because certificates are not urgent, and the next check asks again.
 */
const UP_TO_DATE_DEADLINE_MS = 2_000;
const PASSWORD_DEADLINE_MS = 5_000;

export interface ControlPlane extends CallContext, MemberSideLoops {
  readonly certificates: CertificateManager;
  readonly consensus: MemberConsensus;
  readonly memberLoop: MemberLoop;
  readonly leaderLoop: LeaderLoop;
  readonly callHost: CallHost;
  /**
   * Makes the poolers move their readers from this standby to another server. Called before this process
   * exits, since its host may be going down.
   */
  readonly redirectPooledReaders: () => Promise<void>;
  readonly measureHost: () => Promise<HostMeasures>;
  readonly walTimes: PrimaryLsnHistory;
}

/** What the member process has set up before it starts the control plane. */
export interface ControlPlaneDependencies {
  readonly memberId: MemberId;
  readonly readyFromIndex: LogIndex;
  readonly listener: ApiListener;
  readonly sideLoops: SideLoops;
  /** Reads a document from this member's own API, as `Api.view` does. */
  readonly readApi: (path: string) => Promise<Response>;
  readonly asOwner: SideLoopDependencies["asOwner"];
  /**
   * The API listener that accepts client certificates. Null if the host's configuration file sets no port for
   * it.
   */
  readonly certificateListener: ClientCertificateListener | null;
  /** The API certificate that the host's owner supplies. Null if there is none. */
  readonly own: CustomCertificateFiles | null;
  /** Forwards the audit trail to a syslog daemon. Null if the host's configuration file names no daemon. */
  readonly syslogForwarder: SyslogForwarder | null;
  readonly onFatal: (exitCode: number, message: string) => void;
  /** Aborts the wait for the first cluster state. */
  readonly signal: AbortSignal;
}

/**
 * Starts consensus and all loops, and resolves once they run.
 * @throws {CannotStart} after closing everything again, so that the start can be repeated.
 */
export async function startControlPlane(
  options: MemberProcessOptions,
  dependencies: ControlPlaneDependencies,
): Promise<ControlPlane> {
  const { postgres } = options.config;
  const host = postgres && createSupervisorAccess(options, postgres);
  setKnownAddresses(readAddresses(options.config.dataDir, options.log));
  const consensus = await openConsensus(options, dependencies);
  try {
    const { isDrill, ownStorage = null } = consensus.state;
    const config = isDrill === true ? drillConfigOf(options.config, ownStorage) : options.config;
    return await startLoops({ ...options, config }, dependencies, consensus, host);
  } catch (error) {
    host?.supervisor.close();
    await consensus.close();
    throw error;
  }
}

/**
 * Returns the configuration of a drill's host: without hooks and notifications, and with the drill's own
 * storage in place of the backup tool. Such a host's configuration file is often copied from a production
 * host, whose hooks move addresses, whose notifications wake people, and whose backup tool writes to the real
 * storage.
 */
function drillConfigOf({ postgres, ...config }: MemberConfig, backupTool: BackupTool | null): MemberConfig {
  return { ...config, hooks: null, notify: null, postgres: postgres && { ...postgres, backupTool } };
}

/** Creates and starts all loops. No loop is started until the last step that can fail has succeeded. */
async function startLoops(
  options: MemberProcessOptions,
  dependencies: ControlPlaneDependencies,
  consensus: MemberConsensus,
  host: SupervisorAccess | null,
): Promise<ControlPlane> {
  const supervisor = host?.supervisor ?? null;
  const { config, clock, log, version } = options;
  const keysInsideData = keysWithPathsInPgdata(config);
  const stateDirectory = config.postgres && statePaths(config.postgres.dataDir).stateDirectory;
  const {
    memberId,
    listener,
    certificateListener,
    own: ownerCertificate,
    syslogForwarder,
    sideLoops,
  } = dependencies;
  const certificates = createCertificateManager(options, dependencies, consensus, supervisor);
  // The certificates are checked first, because this member's certificate may have expired during a long
  // absence.
  await certificates.check();
  const apiTlsMaterial = apiTls(readMemberTls(config.dataDir), ownerCertificate?.present ?? null);
  const renewed = await listener.renewTls(apiTlsMaterial);
  if (!renewed.ok) throw new CannotStart(renewed.error);
  const clientCaLoop =
    certificateListener && openClientCertificateListener(certificateListener, consensus, apiTlsMaterial);
  const self: ThisMember = {
    selfId: memberId,
    consensus,
    status: () => memberLoop.status,
    newId,
    clock,
    log,
  };
  const memberVerifier = () => ownTls?.verifier ?? null;
  const reportReplayUnblocked = (freed: UnblockedReplay): void => {
    log.warn("member.replay-freed", { how: freed.how, sessions: freed.sessions.join(", ") });
    void recordFact(self, { kind: "note-replay-freed", memberId, ...freed });
  };
  const closePrimaryWal = (): void => {
    const primaryId = consensus.state.reign?.primaryId;
    if (primaryId === undefined) return;
    void ask(primaryId, PREPARE_WAL, { what: "close-wal" }).then((closed) => {
      if (!closed.ok) log.warn("member.wal-not-closed", { why: closed.error });
    });
  };
  const server =
    config.postgres && host && createMemberPostgres(config.postgres, host, { clock, memberVerifier });
  const local =
    server === null
      ? null
      : {
          ...server,
          tellReplayFreed: reportReplayUnblocked,
          tellCloning: (message: string) => logCloneSource(self, message),
          closePrimaryWal,
          toolInUse: () => backupToolInUse(server.backupTool, consensus.state.spec),
          feedUpgrade: (feed: Parameters<typeof relayUpgradedData>[2]) =>
            relayUpgradedData(server.supervisor, ask, feed),
          drainPoolers: (drain: DrainAction) =>
            drainPoolers({ ...self, ask, idleAmong: server.idleAmong }, drain),
        };
  supervisor?.onEvent((event) => {
    if (event.kind !== "changed-by-hand") return;
    const { place, names, isLeft } = event;
    void recordFact(self, { kind: "note-drift", memberId, place, names, isLeft });
  });
  let isShuttingDown = false;
  const hooks = createHooks(config, self);
  const freeSpaceWatch = watchFreeSpace(config, self);
  const leaderLoop = new LeaderLoop({
    ...self,
    grantLocally: (grant) => grantLeaseToSelf(memberLoop, grant, log),
    onAwaitingReplay: () => memberLoop.wake(),
    isRefusing: isPortRefusing,
    gatherImpactFacts: (view) => gatherImpactFacts(ask, view, { kind: "switchover" }),
    runBeforeSwitchoverHook: async (primaryId, targetId) => {
      const refusal = await ask(primaryId, BEFORE_SWITCHOVER, { to: memberName(consensus.state, targetId) });
      if (!refusal.ok) return refusal;
      return refusal.value === null ? ok(null) : err(refusal.value);
    },
  });
  const memberLoop: MemberLoop = new MemberLoop({
    ...self,
    bootId: newId(),
    ...recordProcessStart(options),
    version,
    leaderDecision: () => leaderLoop.decision,
    local,
    hooks,
    release: options.release,
    reports: () => [
      ...sideLoops.reports(memberLoop.status),
      {
        formerMembers: consensus.formerMembers.length === 0 ? null : consensus.formerMembers,
        connectionFailures: consensus.connectionFailures,
        supervisor: supervisor?.status,
        notInForce: unappliedHostSettings(config, host),
        stateDirectory,
        keysInData: keysInsideData.length === 0 ? null : keysInsideData,
        isNoLoadBalance: config.balancing.isExcluded || isShuttingDown || undefined,
      },
    ],
  });
  const ownTls: CustomTlsManager | null =
    local === null
      ? null
      : new CustomTlsManager({
          ...self,
          files: config.postgres?.ownTls == null ? null : customTlsReadersOf(config.postgres.ownTls),
          supervisor: local.supervisor,
          ensurePassword: (verifier) => local.probe.ensureMemberPassword(verifier, PASSWORD_DEADLINE_MS),
          storedVerifier: () => local.probe.storedVerifier(PASSWORD_DEADLINE_MS),
          terminateOtherSiteSessions: () => local.linkRole.terminateSessions(),
        });
  await ownTls?.prepare();
  const declaredLoops = createSideLoops(config, {
    self,
    wakeMember: () => memberLoop.wake(),
    asOwner: dependencies.asOwner,
    local,
    ask: (...call) => ask(...call),
    storeAddresses: (known) => {
      consensus.setAddresses(known);
      writeAddresses(config.dataDir, known);
    },
  });
  const probe = local?.probe ?? null;
  const supportFile: CallContext["supportFile"] = (name) =>
    createMemberBundleFile(name, options, {
      consensus,
      supervisor,
      probe,
      getFromOwnApi: dependencies.readApi,
    });
  const callContext = {
    ...self,
    ...declaredLoops,
    config,
    supervisor,
    local,
    hooks,
    roomWatch: freeSpaceWatch,
    supportFile,
  };
  const ask: CallHost = createHostCaller(callContext);
  const gauges = hostGauges({ ...self, roomWatch: freeSpaceWatch, probe, ask });
  consensus.onCall(async (from, method, payload) => {
    if (method === REPORT_ADDRESSES_METHOD) return handleAddressReport(self, from, payload);
    if (method === ERASED_METHOD) return recordErasure(self, from);
    if (method !== LEASE_METHOD) return answerHostCall(callContext, method, payload);
    await memberLoop.takeLease(parseLeaseGrant(payload));
    return {};
  });
  recordMemberName(config.dataDir, memberById(consensus.state, memberId)?.name ?? config.name, log);
  const addresses = addressLoop(self, (known) => addressesToRecord(config, known, host?.places));
  syslogForwarder?.attach(consensus, memberId);
  const reports = () => ({ certificates: ownTls?.addTo(certificates.status) ?? certificates.status });
  const loops = [
    ...declaredLoops.loops,
    new EventLog({
      ...self,
      eventIdAtStart: consensus.eventIdAtStart,
      lineOfEvent,
      linesOfChange,
      lineOfLostMajority,
    }),
    clientCaLoop,
    addresses,
    certificates,
    ownTls,
    { name: "certificate-status", reports },
    freeSpaceWatch,
    gauges,
  ].filter((loop) => loop !== null);
  sideLoops.calmMs = () => idleCheckIntervalMsOf(consensus.state.spec.timing);
  sideLoops.status = () => memberLoop.status;
  sideLoops.add(...loops);
  // The member's loop starts first, so that it is the first listener to be notified of each step of a
  // failover.
  memberLoop.start();
  sideLoops.start(consensus);
  leaderLoop.start();
  return {
    ...callContext,
    callHost: ask,
    redirectPooledReaders: async () => {
      isShuttingDown = true;
      if (memberLoop.status?.postgres.kind !== "standby") return;
      await local?.drainPoolers({
        kind: "drain-poolers",
        withinMs: DRAIN_MS_MIN,
        mayGiveUp: false,
        isQuiet: true,
      });
    },
    measureHost: gauges.measure,
    walTimes: gauges.times,
    consensus,
    certificates,
    memberLoop,
    leaderLoop,
    loops,
  };
}

function unappliedHostSettings(
  { notInForce }: MemberProcessOptions["config"],
  host: SupervisorAccess | null,
): readonly string[] | null {
  const clauses = [notInForce, host?.places.notInForce, host?.supervisor.notInForce].flatMap(
    (each) => each ?? [],
  );
  return clauses.length === 0 ? null : clauses;
}

/**
 * Stops all loops, so that this member decides and does nothing more. Consensus and PostgreSQL keep running.
 */
export async function stopLoops(
  { leaderLoop, memberLoop, loops }: ControlPlane,
  sideLoops: SideLoops,
): Promise<void> {
  await leaderLoop.stop();
  await sideLoops.stop(...loops);
  await memberLoop.stop();
}

async function openConsensus(
  { config, clock, log, version }: MemberProcessOptions,
  { memberId, readyFromIndex, onFatal, signal }: ControlPlaneDependencies,
): Promise<MemberConsensus> {
  const { certificatePem, privateKeyPem, caPem } = readMemberTls(config.dataDir);
  const consensus = await startConsensus({
    databasePath: storePaths(config.dataDir).database,
    memberId,
    credentials: { certificatePem, privateKeyPem, authorityPem: caPem },
    listen: formatHostPort(config.peer.listen),
    clock,
    seed: systemRandom.integer(0, 2 ** 31 - 1),
    log,
    onFatal,
    readyFromIndex,
    signal,
  });
  const { featureLevel } = consensus.state;
  if (featureLevel <= FEATURE_LEVEL) return consensus;
  await consensus.close();
  throw new CannotStart(
    `this cluster needs feature level ${featureLevel}, but guacamole ${version} supports only ${FEATURE_LEVEL}: install the newer release that this host ran before`,
  );
}

/**
 * Opens the listener for client certificates. Returns a side loop that keeps its trusted CAs current, because
 * they are in the spec and may change at any time.
 */
function openClientCertificateListener(
  certificateListener: ClientCertificateListener,
  consensus: MemberConsensus,
  { cert, key }: ReturnType<typeof apiTls>,
): SideLoop {
  certificateListener.setServerCertificate(cert, key);
  const trust = () =>
    certificateListener.trust(consensus.state.spec.identity?.clientCertificates?.authorities ?? null);
  trust();
  return { name: "client-certificates", onChange: trust };
}

function createCertificateManager(
  { config, clock, log }: MemberProcessOptions,
  { memberId, listener, certificateListener, own: ownerCertificate }: ControlPlaneDependencies,
  consensus: MemberConsensus,
  supervisor: SupervisorLink | null,
): CertificateManager {
  return new CertificateManager({
    dataDirectory: config.dataDir,
    subject: { memberId, name: config.name, hosts: certificateHostsOf(config) },
    cluster: () => consensus.state,
    isUpToDate: async () =>
      consensus.raft.leaderId !== null &&
      (await consensus.barrier(UP_TO_DATE_DEADLINE_MS)).kind === "reached",
    own: ownerCertificate,
    // While the CA file is unusable, PostgreSQL keeps using revocation lists that the configuration no longer
    // names.
    needsRevocationLists: () =>
      config.postgres?.ownTls?.clients?.crlFile != null || supervisor?.ownTls?.hasClientRevocations === true,
    takers: [
      {
        name: "the peer transport",
        showsOwn: false,
        take: async ({ certificatePem, privateKeyPem, caPem }) =>
          ok(consensus.renewCredentials({ certificatePem, privateKeyPem, authorityPem: caPem })),
      },
      {
        name: "the API",
        showsOwn: true,
        take: (tls, ownCertificate) => {
          const apiCertificate = apiTls(tls, ownCertificate);
          certificateListener?.setServerCertificate(apiCertificate.cert, apiCertificate.key);
          return listener.renewTls(apiCertificate);
        },
      },
      {
        name: "PostgreSQL",
        showsOwn: false,
        refusesRevoked: true,
        take: async () => supervisor?.renewCertificates() ?? ok(undefined),
      },
    ],
    postgresCertificates: supervisor === null ? null : () => supervisor.installedTls,
    renewalJitter: systemRandom.integer(0, 1000) / 1000,
    clock,
    log,
  });
}

function watchFreeSpace({ dataDir, postgres }: MemberConfig, self: ThisMember): DiskSpaceWatch {
  const paths = postgres === null ? null : statePaths(postgres.dataDir);
  const backups = postgres?.backupTool?.kind === "pg_basebackup" ? postgres.backupTool.directory : null;
  return new DiskSpaceWatch({ ...self, paths: { own: dataDir, postgres: paths, backups } });
}

function createHooks(config: MemberConfig, self: ThisMember): Hooks | null {
  const { selfId: memberId, consensus, clock, log } = self;
  if (config.hooks === null || config.postgres === null) return null;
  return new Hooks({
    config: config.hooks,
    user: config.postgres.user,
    member: config.name,
    cluster: () => consensus.state.name,
    notifiedRoleFile: join(config.dataDir, "told-role"),
    place: `${hostTime().bootId} ${readlinkSync("/proc/self/ns/net")}`,
    notifiedChangesFile: join(config.dataDir, "told-changes"),
    onResult: ({ hook, isOk, attempts, detail }) =>
      void recordFact(self, { kind: "note-hook", memberId, hook, isOk, attempts, detail }),
    clock,
    log,
  });
}

function recordProcessStart({
  config,
  clock,
  log,
}: MemberProcessOptions): Pick<MemberLoopOptions, "life" | "upgradedAtMs"> {
  const wallMs = clock.wallMs();
  const incarnation = startIncarnation(config.dataDir, wallMs);
  const { number, problem } = incarnation;
  if (problem !== null) log.warn("member.life-not-kept", { life: number, problem });
  try {
    return { life: number, upgradedAtMs: recordUpgradeTime(config.dataDir, incarnation, wallMs) };
  } catch (error) {
    // A full disk must not keep a member from starting. The upgrade is dated now instead, so a downgrade
    // stays possible for longer.
    log.warn("member.upgrade-not-kept", { problem: String(error) });
    return { life: number, upgradedAtMs: wallMs };
  }
}

/** Grants a lease to this member itself. Any other member would receive the grant through a call. */
function grantLeaseToSelf(memberLoop: MemberLoop, grant: LeaseGrant, log: Log): void {
  memberLoop.takeLease(grant).catch((error: unknown) => {
    log.warn("member.lease-lost", { epoch: grant.epoch, error: String(error) });
  });
}
