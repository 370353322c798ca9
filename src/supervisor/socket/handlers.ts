/**
 * The handlers of the messages in `messages.ts`. Two groups are elsewhere: `Supervisor` handles the messages
 * that give PostgreSQL its role, and the main thread handles the messages that must not wait for a disk
 * (scheduling lane `front`).
 */

import { join } from "node:path";
import type { RestoreTestReport } from "../../cluster/backup/restore-test.ts";
import { NOTHING_DISCONNECTED } from "../../cluster/pooler/renewal.ts";
import { recreateHistoryFiles } from "../../postgres/backup/taken-timelines.ts";
import { walSizesOf } from "../../postgres/control-data.ts";
import { listDivergedWal } from "../../postgres/failover/diverged-wal.ts";
import { testUserCertificates } from "../../postgres/hba/validate-access.ts";
import { readConfiguredLimits } from "../../postgres/parameters/standby-limits.ts";
import { probeUpstream } from "../../postgres/replication/probe-upstream.ts";
import { endsWithShutdown } from "../../postgres/wal/last-record.ts";
import type { ExistingDataAdopter } from "../adopt/existing-data.ts";
import { readHostFacts } from "../adopt/host-facts.ts";
import type { Backups } from "../backup/backups.ts";
import { checkArchiveDirectory } from "../backup/check-archive-directory.ts";
import { prepareCopyStorage } from "../backup/copy-storage.ts";
import type { ExpiryRunner } from "../backup/expiring.ts";
import type { StandbyWalFetcher } from "../backup/fetching.ts";
import { findFormerData } from "../backup/former-data.ts";
import type { InheritedWal } from "../backup/inherited-wal.ts";
import {
  createOrUpgradeStanza,
  describeStanza,
  whyPgbackrestCannotBackUp,
} from "../backup/pgbackrest-driver.ts";
import type { RestoreTestManager } from "../backup/restore-test-manager.ts";
import type { RestoreManager } from "../backup/restoring.ts";
import type { SupervisorComponents } from "../components.ts";
import type { DataWatch } from "../failover/data-watch.ts";
import type { AccessRules } from "../hba/access-rules.ts";
import type { HostUpgrade } from "../major-upgrade/host-upgrade.ts";
import { machineFacts, pageCacheCapacityBytes } from "../parameters/machine.ts";
import { setRaisedWalKeepSize, walSpaceOf } from "../parameters/wal-keep-size.ts";
import type { PoolerManager } from "../pooler/pooler-manager.ts";
import type { MemberGuard } from "../process/member-guard.ts";
import type { Cloning } from "../replication/cloning.ts";
import { findCachedBlocks, readBlocksIntoCache } from "../replication/file-cache.ts";
import { findReceiverProblem } from "../replication/receiver-problem.ts";
import type { Rewinding } from "../replication/rewinding.ts";
import { trimWal } from "../replication/trim-wal.ts";
import type { InPlaceRestarter } from "../restarting.ts";
import type { BreakGlassEnforcer } from "../roles/break-glass-access.ts";
import { moveReportedRecords, readLocalAccessRecords } from "../roles/local-access-records.ts";
import { refusePledged } from "../safety/fencing-state.ts";
import type { LeaseManager } from "../safety/lease-manager.ts";
import { handleSourceProbe, handleWalComparison } from "../site/ask-about-source.ts";
import { requireHostSupportsMajor } from "../site/check-major.ts";
import { testStorage } from "../site/test-storage.ts";
import type { Answer, KindsInLanes, SupervisorRequest } from "./protocol.ts";
import { RequestRefused, refuseIf, unavailable } from "./refused.ts";

/** The components of the supervisor that handlers use. */
export interface HandlerComponents extends SupervisorComponents {
  readonly watch: DataWatch;
  readonly access: AccessRules;
  readonly existing: ExistingDataAdopter;
  readonly inherited: InheritedWal;
  readonly backups: Backups;
  readonly expiring: ExpiryRunner;
  readonly restoring: RestoreManager;
  readonly restoreTests: RestoreTestManager<RestoreTestReport>;
  readonly temporaryCopies: RestoreTestManager;
  readonly upgrading: HostUpgrade;
  readonly pooler: PoolerManager;
  readonly leases: LeaseManager;
  readonly breakGlass: BreakGlassEnforcer;
  readonly memberGuard: MemberGuard | null;
  readonly cloning: Cloning;
  readonly rewinding: Rewinding;
  readonly fetching: StandbyWalFetcher;
  readonly restarting: InPlaceRestarter;
}

/**
 * Facts that relate to the moment at which a request arrived. A handler needs them, because a queue or a slow
 * disk may delay it.
 */
export interface RequestArrival {
  /** Returns false once a newer member process has replaced the one that sent the request. */
  readonly isCurrentMember: () => boolean;
  /**
   * The value of `CurrentTask.stopCount` when the request arrived. Work that was requested before a later
   * stop is not carried out.
   */
  readonly stopCount: number;
}

/** The kinds of message that the disk thread handles. */
export type DiskThreadKind = KindsInLanes<"beside" | "queue" | "interruptible">;

type HandlerResult<Fields> = Fields extends undefined ? Promise<void> | void : Promise<Fields> | Fields;

/**
 * A handler for each kind of message on the disk thread. A handler refuses a request by throwing
 * `RequestRefused`.
 */
export type Handlers = {
  readonly [Kind in DiskThreadKind]: (
    parts: HandlerComponents,
    request: SupervisorRequest<Kind>,
    arrival: RequestArrival,
  ) => HandlerResult<Answer<Kind>>;
};

export const HANDLERS = {
  look: ({ data, postmaster }, { isStarting }) => {
    if (isStarting) data.invalidateControl();
    postmaster.adopt();
    return {};
  },
  // This handler only refreshes what is known about the postmaster. `SupervisorHandover` then decides from
  // the report in the response.
  "hand-over": ({ postmaster }) => postmaster.adopt(),
  hello: ({ memberGuard, leases }, request) => memberGuard?.register(request, () => leases.resumeTicks()),
  "install-certificates": ({ configuration, postmaster }, request) => {
    if (configuration.installCertificates(request)) postmaster.reload();
  },
  "guard-break-glass": ({ breakGlass }, { grants }) => breakGlass.updateGrants(grants),
  "extend-lease": ({ fencing, leases }, request) => {
    refuseIf(refusePledged(fencing.current, request.epoch));
    return leases.extend(request);
  },
  "release-lease": ({ fencing, leases }, { epoch }) => {
    refuseIf(refusePledged(fencing.current, epoch));
    return leases.release(epoch);
  },
  "write-history": ({ fencing, paths }, { epoch, timeline, ancestors }) => {
    refuseIf(refusePledged(fencing.current, epoch));
    recreateHistoryFiles(paths.dataDirectory, { timeline, ancestors });
  },
  "hang-up": ({ task, postmaster, configuration }, { what }) =>
    what === "copy"
      ? task.abortCopy()
      : postmaster.terminateWalReceiver(configuration.effective?.memberName ?? ""),
  "disconnect-clients": ({ postmaster }, { pids }) => ({
    connectedPids: postmaster.disconnectClients(pids),
  }),
  "end-sessions": ({ postmaster, configuration }, request) => {
    if (!configuration.isClosed) throw unavailable("PostgreSQL still admits applications");
    postmaster.endSessions(request);
  },
  "end-stalled-logins": ({ postmaster }) => ({ endedLogins: postmaster.terminateStalledLogins() }),

  initdb: ({ cloning }, request) => cloning.initdb(request),
  "take-over": ({ existing }, request) => existing.adopt(request),
  clone: async ({ jobs, inherited, configuration, cloning }, request) => {
    // If there is no free space next to the old data, a clone removes the old data first. Jobs that conflict
    // with a clone are therefore stopped before it starts.
    await jobs.preemptFor("clone");
    await inherited.forgetIfSystemChanged();
    await configuration.logins.withLoginFiles(request.source, () => cloning.clone(request));
  },
  rewind: ({ configuration, rewinding }, request) =>
    configuration.logins.withLoginFiles(request.source, () => rewinding.rewind(request)),
  "fetch-wal": ({ fetching }, request) => fetching.fetch(request),
  "restart-in-place": ({ restarting, access }, request, { stopCount }) =>
    restarting.restartInPlace(request, stopCount, () => access.recheck()),
  "discard-aside": ({ cloning }) => cloning.discardReplacedData(),

  "describe-wal-room": async ({ paths }) => ({ walRoom: await walSpaceOf(paths.dataDirectory) }),
  "keep-wal": (parts, { megabytes }) => setRaisedWalKeepSize(parts, megabytes),
  "trim-wal": trimWal,

  "list-forks": async ({ paths, installation }) => ({
    forks: await listDivergedWal(paths.forkedDirectory, installation.binDirectory),
  }),
  "try-archive": ({ paths }, request) => checkArchiveDirectory(request, paths.dataDirectory),
  "prepare-copy-storage": (_components, request) => prepareCopyStorage(request),
  "try-access": async ({ access, configuration }, { lines }) => ({
    trial: await access.test(lines, configuration.effective === null),
  }),
  "try-own-tls": async ({ paths, installation: { binDirectory, version } }, { own }) => {
    const place = { ...paths, binDirectory, version, workDirectory: paths.stateDirectory };
    const refusal = await testUserCertificates(place, own);
    if (refusal !== null) throw new RequestRefused("program-failed", refusal);
  },
  "try-upstream": async (parts, { source }) => {
    const { configuration, installation } = parts;
    const connection = configuration.connection(source, "guacamole", null);
    const upstreamProblem = await configuration.logins.withLoginFiles(source, () =>
      probeUpstream(installation.binDirectory, connection),
    );
    if (upstreamProblem !== null) return { upstreamProblem };
    const receiverProblem = await findReceiverProblem(parts, source);
    return receiverProblem === null ? {} : { receiverProblem };
  },
  "try-storage": async (parts, request) => ({ storageTrial: await testStorage(parts, request) }),
  "look-at-source": handleSourceProbe,
  "compare-with-source": handleWalComparison,
  "read-last-record": async ({ paths, data }, end) => {
    const control = await data.requireControl();
    return {
      isShutdown: await endsWithShutdown(join(paths.dataDirectory, "pg_wal"), end, walSizesOf(control)),
    };
  },
  "find-cached": async ({ paths }, { parts }) => ({
    found: await findCachedBlocks(paths.dataDirectory, parts),
    roomBytes: pageCacheCapacityBytes(),
  }),
  "read-blocks": ({ paths }, { path, runs }) => readBlocksIntoCache(paths.dataDirectory, path, runs),
  "read-limits": async ({ installation, configuration }) => ({
    limits: await readConfiguredLimits([
      join(installation.binDirectory, "postgres"),
      ...configuration.commandLine(),
    ]),
  }),
  "describe-machine": async ({ paths }) => ({ machine: machineFacts(paths.dataDirectory) }),
  "describe-existing": async ({ existing }) => ({ existing: await existing.describe() }),
  "describe-host": async (parts, needs) => ({ host: await readHostFacts(parts.existing, parts, needs) }),
  "list-local-access": async ({ paths }, { told }) => {
    if (told.length > 0) moveReportedRecords(paths.localAccessDirectory, new Set(told));
    return { localAccess: readLocalAccessRecords(paths.localAccessDirectory) };
  },
  "try-parameters": ({ configuration, installation }, { major, parameters, names = [] }) =>
    configuration.testParameters(installation.forParameterTest(major), parameters, names),
  "check-major": requireHostSupportsMajor,
  "close-former-ways": ({ existing }) => existing.disableFormerStarts(),

  "note-archive": ({ inherited }, { archive }) => inherited.recordArchive(archive),
  "list-inherited-wal": async ({ inherited }) => ({
    inheritedWal: { files: await inherited.list(), fromWal: inherited.fromWal, lastWal: inherited.lastWal },
  }),
  "mark-wal": async ({ inherited, postmaster }, request) => {
    inherited.mark(request);
    postmaster.reload();
  },
  "ask-archive": async ({ inherited }, request) => {
    const answer = await inherited.archive.compare(request);
    return answer === "cut-short" ? { archived: "other", isCutShort: true } : { archived: answer };
  },
  "offer-wal": async ({ inherited }, request) => ({
    offered: await inherited.archive.rearchiveCopy(request),
  }),
  "check-wal": async ({ inherited }, request) => ({ walProblem: await inherited.archive.check(request) }),
  "list-unarchived-wal": async ({ inherited }) => ({ unarchivedWal: await inherited.unarchived.list() }),
  "archive-wal": async ({ inherited }, request) => ({
    archived: await inherited.unarchived.archive(request),
  }),
  "forget-wal": async ({ inherited: { unarchived }, configuration, postmaster }, { wal }) => {
    unarchived.forget(wal);
    if (!unarchived.isKept) configuration.apply();
    postmaster.reload();
  },

  "make-backup": async ({ backups }, request) => {
    await backups.begin(request);
    return { backups: backups.progress(request.tool) };
  },
  "list-backups": async ({ backups }, request) => ({
    backups: request.onlyProgress ? backups.progress(request.tool) : await backups.report(request.tool),
  }),

  "try-backup-tool": async ({ paths }, { tool }) => ({
    toolProblem:
      tool.kind === "pgbackrest" ? await whyPgbackrestCannotBackUp(tool, paths.dataDirectory) : null,
  }),
  "describe-stanza": async ({ paths }, { tool }) => ({
    repositories: await describeStanza(tool, paths.dataDirectory),
  }),
  "find-former-data": async ({ paths }, request) => ({
    findings: await findFormerData(request, paths.dataDirectory),
  }),
  "change-stanza": async ({ paths, data, postmaster }, { tool, step, system }) => {
    if ((await data.requireControl()).systemIdentifier !== system)
      throw unavailable("the data directory on this host has a different system identifier than the cluster");
    await createOrUpgradeStanza(tool, step, paths.dataDirectory);
    // After three failures, PostgreSQL's archiver sleeps for a minute. The reload wakes it.
    postmaster.reload();
  },
  "describe-storage": async ({ expiring }, request) => ({ storage: await expiring.describe(request) }),
  "remove-old": async ({ expiring }, request) => ({ removal: await expiring.runStep(request) }),

  "begin-restore": async ({ restoring }, { restore, walDisk }) => ({
    restore: await restoring.begin(restore, walDisk),
  }),
  "read-sealed-state": async ({ restoring }) => ({ sealedState: await restoring.lone.readEncryptedState() }),
  "recover-lone": ({ restoring }, { plan }) => restoring.lone.continueWith(plan),
  "describe-restore": async ({ restoring }, { withOutput }) => ({
    restore: await restoring.describe(withOutput),
  }),
  "adopt-restored": async ({ watch, restoring }, request) => {
    await watch.checkFully();
    return { restore: await restoring.adopt(request) };
  },
  "forget-restore": async ({ restoring }) => ({ restore: await restoring.forget() }),

  "cancel-work": ({ jobs }, { operationId }) => jobs.cancel(operationId),

  "begin-rehearsal": async ({ restoreTests }, { rehearsal: restoreTest, place }) => {
    const { operationId, backup, point } = restoreTest;
    const reportFields = { operationId, backup: backup.name, backupAtMs: backup.endedAtMs };
    restoreTests.begin(
      { rehearsal: restoreTest },
      { ...reportFields, point: { timeline: point.timeline, lsn: point.lsn } },
      place,
    );
    return { rehearsal: restoreTests.report };
  },
  "describe-rehearsal": async ({ restoreTests }) => ({ rehearsal: restoreTests.report }),

  "begin-look-back": ({ temporaryCopies }, { operationId, place, ...work }) => {
    const target = work.copy && `${work.copy.target.kind} ${work.copy.target.value}`.trim();
    temporaryCopies.begin(work, { operationId, ...(target && { target }) }, place);
    return { report: temporaryCopies.report };
  },
  "describe-look-back": ({ temporaryCopies }) => ({ report: temporaryCopies.report }),
  "close-look-back": ({ temporaryCopies }) =>
    temporaryCopies.close().then(() => ({ report: temporaryCopies.report })),

  "begin-upgrade-step": ({ upgrading }, request) => upgrading.begin(request),
  "switch-upgrade": ({ upgrading }, request) => upgrading.switchToNewData(request),
  "read-upgraded": async ({ upgrading }, request) => ({ piece: await upgrading.readPiece(request) }),
  "take-piece": async ({ upgrading }, request) => {
    const wantedPiece = await upgrading.takePiece(request);
    return wantedPiece === null ? {} : { wantedPiece };
  },
  "discard-upgrade": ({ upgrading }, request) => upgrading.discardNewData(request),

  "keep-pooler": async ({ pooler }, request) => {
    pooler.applyRequest(request);
    return { pooler: pooler.report };
  },
  "describe-pooler": async ({ pooler }, { isFresh }) => {
    if (isFresh === true) await pooler.readPools();
    return { pooler: pooler.report };
  },
  "drain-pooler": async ({ pooler }, request) => ({ running: await pooler.drain(request) }),
  "reconnect-pooler": async ({ pooler }, { database }) => ({
    connections: (await pooler.renewal?.reconnect(database)) ?? NOTHING_DISCONNECTED,
  }),
  "end-pooled-clients": async ({ pooler }, { roles }) => ({
    connections: (await pooler.renewal?.disconnect(roles)) ?? NOTHING_DISCONNECTED,
  }),
  "withdraw-pooler": ({ pooler }, { isOver }) => ({ isRunning: pooler.withdraw(isOver !== true) }),
  "finish-pooler": ({ pooler }, { withinMs }) => pooler.stopGracefully(withinMs),
  "end-pooler": ({ pooler }) => pooler.remove(),
  "erase-secrets": ({ pooler, access, configuration }, { fromFiles = [] }) => {
    access.eraseSecrets();
    configuration.eraseSecrets(fromFiles);
    return pooler.remove();
  },
} satisfies Partial<Handlers>;
