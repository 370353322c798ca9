/**
 * Sets up this member's access to the PostgreSQL on its host: the link to the supervisor, and the SQL
 * queries.
 */

import type { LocalPostgres } from "../agent/ports.ts";
import { messageOf } from "../base/message-of.ts";
import { ok } from "../base/result.ts";
import type { PlannedHostSettings } from "../cluster/adopt/host.ts";
import type { ConfiguredBackupTool } from "../cluster/backup/backup-tool.ts";
import type { SessionsAndSlots, UnloggedTables } from "../cluster/failover/impact-facts.ts";
import type { DataOrigin } from "../cluster/members/data-origin.ts";
import type { Backend } from "../cluster/pooler/failed-deallocate.ts";
import type { EndedSessions, SessionOwners } from "../cluster/roles/calls.ts";
import type { ServerUsage } from "../cluster/status/host-survey.ts";
import type { TransactionIdAges } from "../cluster/status/obstacles.ts";
import type { PostgresConfig } from "../config/config.ts";
import { mayBeSidecar } from "../config/sidecar.ts";
import { isWritable } from "../disk/may-access.ts";
import { knownAddresses } from "../peer/known-addresses.ts";
import { pingPostgres, pingPostgresAtFullSize } from "../peer/ping-postgres.ts";
import { isPortRefusing } from "../peer/port-refusal.ts";
import { plannedSettingsOf } from "../postgres/adopt/planned-settings.ts";
import { usualConfigPaths } from "../postgres/adopt/released-config.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { readSessionsAndSlots, readUnloggedTables } from "../postgres/failover/read-impact-facts.ts";
import { endEarlierSessions } from "../postgres/kubernetes/end-earlier-sessions.ts";
import { readCodeAuthors } from "../postgres/major-upgrade/code-authors.ts";
import { hashSettings } from "../postgres/parameters/render-config.ts";
import { readBackends } from "../postgres/pooler/backends.ts";
import { idleAmong } from "../postgres/pooler/idle-sessions.ts";
import { PoolerRole } from "../postgres/pooler/pooler-role.ts";
import { Probe, type ProbeOptions } from "../postgres/probe.ts";
import { type ListedBuffers, listBuffers } from "../postgres/replication/list-buffers.ts";
import { releaseSlotXmin } from "../postgres/replication/release-horizon.ts";
import { BreakGlassRoles } from "../postgres/roles/break-glass-roles.ts";
import { Catalog } from "../postgres/roles/catalog.ts";
import { endSessionsOf } from "../postgres/roles/end-sessions.ts";
import { LinkRole } from "../postgres/site/link-role.ts";
import { readIdAges } from "../postgres/status/id-ages.ts";
import { readInitdbOptions } from "../postgres/status/read-origin.ts";
import { readUsage } from "../postgres/status/read-usage.ts";
import { installationOf } from "../postgres/versions.ts";
import { storePaths } from "../store/marker.ts";
import { readMemberTls } from "../store/member-files.ts";
import { readSymlinkedKey, storeKeyPathOf } from "../store/store-key.ts";
import { supervisorEnvironment } from "../supervisor/process/spawn.ts";
import { environmentId, watchdogInUse } from "../supervisor/process/started-with.ts";
import { connectSupervisor } from "../supervisor/socket/client.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { processorWaitMs } from "../system/own-processes.ts";
import { CannotStart, type MemberProcessOptions } from "./member-options.ts";
import { configuredListenLocation, ListenLocations } from "./members/listen-locations.ts";
import { SupervisorLink, type SupervisorLinkOptions } from "./supervisor-link.ts";
import { listenErrorOf } from "./try-port.ts";

/**
 * How long the fast shutdown of a removed member's PostgreSQL may take before it becomes an immediate
 * shutdown.
 */
const REMOVED_MEMBER_STOP_MS = 10_000;

/**
 * Returns how to start a supervisor if none answers. Returns null in a pod, where PostgreSQL's programs are
 * in another container: the member then waits for that container's supervisor, at the socket that the
 * configuration names.
 *
 * @throws {CannotStart} if PostgreSQL is not installed and the member is no sidecar.
 */
export function howToStartSupervisor(
  { config, environment, selfCommand }: MemberProcessOptions,
  postgres: PostgresConfig,
): SupervisorLinkOptions["start"] {
  const installation = installationOf(
    postgres.binDir,
    environment["PATH"] ?? "",
    majorOfData(postgres.dataDir),
  );
  if (installation.ok) {
    const { mode, device } = config.watchdog;
    const watchdog = mode === "off" ? [] : ["--watchdog", mode, "--watchdog-device", device];
    const command = [...selfCommand, "supervise", ...watchdog];
    return { command, binDirectory: installation.value.binDirectory };
  }
  if (mayBeSidecar(config)) return null;
  throw new CannotStart(installation.error);
}

/** Creates the link to the supervisor. @param start if null, the link never starts a supervisor. */
export function linkSupervisor(
  { config, environment, release, clock, log }: MemberProcessOptions,
  postgres: PostgresConfig,
  start: SupervisorLinkOptions["start"],
  listenLocations?: ListenLocations,
): SupervisorLink {
  return new SupervisorLink({
    socketPath: config.supervisorSocket,
    dataDirectory: postgres.dataDir,
    walDisk: postgres.walDisk,
    user: postgres.user,
    start,
    desiredSettings: {
      binDirectory: start?.binDirectory ?? postgres.binDir,
      namesPrograms: postgres.binDir !== null,
      watchdog: watchdogInUse(config.watchdog),
      environment: start && environmentId(supervisorEnvironment(environment)),
    },
    onReport: (report) => listenLocations?.update(report),
    tls: () => readMemberTls(config.dataDir),
    storeKey: () => readSymlinkedKey(storeKeyPathOf(storePaths(config.dataDir).database)),
    environment,
    release,
    clock,
    log,
  });
}

/** The operations on this member's PostgreSQL. A witness has none. */
export interface MemberPostgres extends LocalPostgres {
  readonly supervisor: SupervisorLink;
  readonly probe: Probe;
  /** Creates a `Catalog`, each with a separate SQL session. */
  readonly newCatalog: () => Catalog;
  readonly breakGlassRoles: BreakGlassRoles;
  readonly poolerRole: PoolerRole;
  readonly backends: (pids: readonly number[]) => Promise<readonly Backend[]>;
  readonly linkRole: LinkRole;
  readonly idleAmong: (pids: readonly number[]) => Promise<readonly number[]>;
  readonly idAges: () => Promise<TransactionIdAges>;
  readonly listBuffers: () => Promise<ListedBuffers>;
  readonly releaseHorizon: (slot: string) => Promise<void>;
  readonly unloggedTables: (deadlineMs: number) => Promise<UnloggedTables>;
  readonly serverUsers: (deadlineMs: number) => Promise<SessionsAndSlots>;
  readonly usage: (deadlineMs: number) => Promise<ServerUsage>;
  readonly origin: (deadlineMs: number) => Promise<DataOrigin>;
  readonly codeAuthors: (deadlineMs: number) => Promise<readonly string[]>;
  readonly endSessionsOf: (owners: SessionOwners, deadlineMs: number) => Promise<EndedSessions>;
  readonly endEarlierSessions: (wallMs: number) => ReturnType<typeof endEarlierSessions>;
  readonly backupTool: ConfiguredBackupTool | null;
}

export interface SupervisorAccess {
  readonly supervisor: SupervisorLink;
  readonly places: ListenLocations;
}

export function createSupervisorAccess(
  options: MemberProcessOptions,
  postgres: PostgresConfig,
): SupervisorAccess {
  const listenLocations = new ListenLocations(postgres, mayBeSidecar(options.config));
  return {
    places: listenLocations,
    supervisor: linkSupervisor(options, postgres, howToStartSupervisor(options, postgres), listenLocations),
  };
}

/** Creates the access to this member's PostgreSQL. The probe connects at its first query. */
export function createMemberPostgres(
  postgres: PostgresConfig,
  { supervisor, places: listenLocations }: SupervisorAccess,
  options: Omit<ProbeOptions, "socketDirectory" | "port">,
): MemberPostgres {
  const probe = new Probe(listenLocations.withSocket(options));
  const server = listenLocations.withSocket({ clock: options.clock, home: () => probe.home });
  return {
    supervisor,
    probe,
    newCatalog: () => new Catalog(server),
    breakGlassRoles: new BreakGlassRoles(server),
    poolerRole: new PoolerRole(server),
    backends: (pids) => readBackends(server, probe.home, pids),
    linkRole: new LinkRole(server),
    idleAmong: (pids) => idleAmong(server, probe.home, pids),
    idAges: () => readIdAges(server, probe.home),
    listBuffers: () => listBuffers(server, probe.home),
    releaseHorizon: (slot) => releaseSlotXmin(server, probe.home, slot),
    unloggedTables: (deadlineMs) => readUnloggedTables(server, probe.home, deadlineMs),
    serverUsers: (deadlineMs) => readSessionsAndSlots(server, probe.home, deadlineMs),
    usage: (deadlineMs) => readUsage(server, probe.home, deadlineMs),
    origin: (deadlineMs) => readInitdbOptions(server, probe.home, deadlineMs),
    codeAuthors: (deadlineMs) => readCodeAuthors(server, probe.home, deadlineMs),
    endSessionsOf: (owners, deadlineMs) => endSessionsOf(server, probe.home, owners, deadlineMs),
    endEarlierSessions: (wallMs) => endEarlierSessions(server, probe.home, wallMs),
    settings: listenLocations.afterNextStart,
    hashSettings,
    isResponding: pingPostgres,
    isRespondingAtFullSize: pingPostgresAtFullSize,
    isRefusing: isPortRefusing,
    processorWaitMs,
    knownAddresses,
    backupTool: postgres.backupTool,
  };
}

/**
 * Returns the PostgreSQL settings that guacamole itself would set on this host, and whether their port and
 * socket directory can be used.
 */
export function managedSettingsOnHost(postgres: PostgresConfig): PlannedHostSettings {
  const paths = statePaths(postgres.dataDir);
  const settingPaths = {
    ...usualConfigPaths(postgres.dataDir, majorOfData(postgres.dataDir) ?? 0, false),
    ...paths,
  };
  const managedSettings = plannedSettingsOf(configuredListenLocation(postgres), settingPaths);
  return {
    ...managedSettings,
    whyNoPort: listenErrorOf(postgres.listen)?.code ?? null,
    canMakeSocket: isWritable(postgres.socketDir),
    ...(postgres.isListenChosen && { isListenChosen: true }),
  };
}

/**
 * Stops the pooler and PostgreSQL of a removed member, so that no client reads from a server that has stopped
 * replicating. The data is not changed.
 */
export async function stopPostgresOfRemovedMember(
  { config, clock, log }: MemberProcessOptions,
  link: SupervisorLink | null,
): Promise<void> {
  // A plain connection is used instead of a new link, because a link installs the member's certificates,
  // which may have been erased.
  const connected =
    link === null ? await connectSupervisor({ socketPath: config.supervisorSocket, clock }) : ok(link);
  // If no supervisor answers, this member is assumed to have no running PostgreSQL either.
  if (!connected.ok) return log.info("member.retired", { postgres: connected.error });
  const supervisor = connected.value;
  try {
    await supervisor.request({ kind: "end-pooler" });
    const answer = await supervisor.request({
      kind: "stop",
      mode: "fast",
      deadlineMs: REMOVED_MEMBER_STOP_MS,
    });
    log.info("member.retired", { postgres: answer.ok ? "stopped" : answer.message });
    // A temporary copy is closed now, because no command could close it on a removed member later.
    const closed = await supervisor.request({ kind: "close-look-back" });
    if (!closed.ok) log.warn("copy.not-removed", { problem: closed.message });
  } catch (error) {
    log.info("member.retired", { postgres: messageOf(error) });
  }
  supervisor.close();
}
