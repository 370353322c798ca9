/**
 * The core of the supervisor, which runs on the disk thread. It carries out the member's requests on one data
 * directory: configure, start, stop, pledge and promote. It never chooses a primary.
 *
 * This file joins the components. `safety/host-fence.ts` has the requests on which a failover's safety rests.
 */

import { join } from "node:path";
import type { Epoch } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { receivesWal } from "../cluster/managed-settings.ts";
import { isStandby, managedDirectoryId } from "../postgres/data-directory.ts";
import { touchDataFile } from "../postgres/data-files.ts";
import { neededLimits } from "../postgres/parameters/standby-limits.ts";
import { removeLogicalSlots } from "../postgres/replication/remove-logical-slots.ts";
import { ExistingDataAdopter } from "./adopt/existing-data.ts";
import { Backups } from "./backup/backups.ts";
import { ExpiryRunner } from "./backup/expiring.ts";
import { StandbyWalFetcher } from "./backup/fetching.ts";
import { InheritedWal } from "./backup/inherited-wal.ts";
import { RestoreTestManager } from "./backup/restore-test-manager.ts";
import { RestoreManager } from "./backup/restoring.ts";
import type { SupervisorComponents } from "./components.ts";
import { Configuration } from "./configuration.ts";
import { CurrentTask } from "./current-task.ts";
import { DataWatch } from "./failover/data-watch.ts";
import { SpareWal } from "./failover/spare-wal.ts";
import { VanishedWalWatch } from "./failover/vanished-wal.ts";
import { AccessRules } from "./hba/access-rules.ts";
import { HostJobs } from "./host-jobs.ts";
import { LocalData } from "./local-data.ts";
import type { DiskFacts } from "./main-thread/thread-protocol.ts";
import { HostUpgrade } from "./major-upgrade/host-upgrade.ts";
import { PoolerManager } from "./pooler/pooler-manager.ts";
import { Postmaster, type PostmasterExit } from "./postmaster.ts";
import type { StopLimit } from "./process/fast-stop.ts";
import { LOG_BYTES_MAX, LogRotation } from "./process/log-rotation.ts";
import type { SelectedInstallation } from "./programs.ts";
import { BriefSegmentCopier } from "./replication/brief-segment-copier.ts";
import { Cloning } from "./replication/cloning.ts";
import { ReplayStopFinder } from "./replication/replay-stop.ts";
import { Rewinding } from "./replication/rewinding.ts";
import { StandbyFiles } from "./replication/standby-files.ts";
import { recordWalDisk } from "./replication/wal-disk.ts";
import { type ObservationRequest, WalExtent } from "./replication/wal-extent.ts";
import { InPlaceRestarter } from "./restarting.ts";
import { BreakGlassEnforcer } from "./roles/break-glass-access.ts";
import { refuseStale, withNewestEpoch } from "./safety/fencing-state.ts";
import { FencingStore } from "./safety/fencing-store.ts";
import { HostFence, type OtherWork } from "./safety/host-fence.ts";
import { LeaseManager } from "./safety/lease-manager.ts";
import { PromotionRecord } from "./safety/promotion-record.ts";
import { type DiskThreadKind, HANDLERS, type HandlerComponents, type Handlers } from "./socket/handlers.ts";
import { MESSAGES } from "./socket/messages.ts";
import type {
  SuccessResponse,
  SupervisorReport,
  SupervisorRequest,
  SupervisorResponse,
} from "./socket/protocol.ts";
import { RequestRefused, refuseIf, refuseSuperseded, unavailable } from "./socket/refused.ts";
import { startCommand } from "./start-command.ts";
import { PostgresStarter } from "./starting.ts";
import type { StateLock, StatePaths } from "./state-directory.ts";
import { ReportCache } from "./status/report-cache.ts";
import { reportData } from "./status/report-data.ts";
import { reportPostmaster } from "./status/report-postmaster.ts";
import { CACHE_PRESERVING_KINDS, reportChangesSince } from "./status/report-since.ts";
import type { SupervisorOptions } from "./supervisor-options.ts";

/** The interval at which `enforceDeadlines` checks the lease and the break-glass grants. */
const DEADLINE_CHECK_INTERVAL_MS = 20;
/**
 * The minimum interval between checks of the guard against `pg_ctl start`. During a failover the member
 * requests a report every few milliseconds, and each check of the guard makes several calls to the disk.
 */
const START_GUARD_INTERVAL_MS = 250;
/**
 * The interval between checks of the guard against `pg_ctl start` while the host is idle. It can be long,
 * because an edit of `postgresql.conf` invalidates the cached report and so ends the idle state.
 */
const START_GUARD_IDLE_INTERVAL_MS = 30_000;
/** How long an immediate stop may take before PostgreSQL is killed, when a pledge waits for the stop. */
const PLEDGE_STOP_TIMEOUT_MS = 2_000;
/**
 * How long the fast stop of a standby whose data is replaced may take before it becomes an immediate stop.
 */
const STANDBY_STOP_TIMEOUT_MS = 10_000;
const STOP_FAILED_MESSAGE = "PostgreSQL's processes do not exit, even after SIGKILL: check its disk";

/**
 * Carries out requests on one data directory, and makes no decisions of its own.
 *
 * Long work (initdb, clone, rewind, start) is queued and done one at a time. The requests `look`, `pledge`,
 * `stop`, `promote`, `reload` and `configure` bypass that queue, because what makes a member safe must not
 * wait behind long work.
 */
export class Supervisor {
  readonly pooler: PoolerManager;
  readonly #paths: StatePaths;
  readonly #installation: SelectedInstallation;
  readonly #options: SupervisorOptions;
  readonly #fencing: FencingStore;
  readonly #configuration: Configuration;
  readonly #access: AccessRules;
  readonly #postmaster: Postmaster;
  readonly #data: LocalData;
  readonly #dataWatch: DataWatch;
  readonly #jobs: HostJobs;
  readonly #task: CurrentTask;
  readonly #handlerComponents: HandlerComponents;
  readonly #existingData: ExistingDataAdopter;
  readonly #inheritedWal: InheritedWal;
  readonly #restoring: RestoreManager;
  readonly #backups: Backups;
  readonly #hostUpgrade: HostUpgrade;
  readonly #walExtent: WalExtent;
  readonly #standbyFiles: StandbyFiles;
  readonly #spareWal: SpareWal;
  readonly #vanishedWal: VanishedWalWatch;
  readonly #briefSegments: BriefSegmentCopier;
  #startGuardCheckedAtMs = Number.NEGATIVE_INFINITY;
  readonly #reportCache = new ReportCache();
  readonly #logRotation: LogRotation;
  readonly #leases: LeaseManager;
  readonly #breakGlass: BreakGlassEnforcer;
  readonly #restarter: InPlaceRestarter;
  readonly #promotionRecord: PromotionRecord;
  readonly #starter: PostgresStarter;
  readonly #replayStops: ReplayStopFinder;
  readonly #fence: HostFence;
  #lastExit: Promise<SupervisorReport["lastExit"]> | null = null;
  readonly #handlers: Handlers = {
    ...HANDLERS,
    configure: (_, request, { isCurrentMember }) => this.#fence.configure(request, isCurrentMember),
    reload: () => this.#fence.reload(),
    start: (_, request, { stopCount }) => this.#start(request, stopCount),
    stop: (_, request) => this.#stop(request.mode, request),
    pledge: (_, { epoch }) => this.#fence.pledge(epoch),
    promote: (_, request) => this.#fence.promote(request),
  };

  /**
   * Loads the fencing state, finishes or undoes the work that an earlier supervisor process did not complete,
   * and finds a PostgreSQL that is still running.
   */
  constructor(options: SupervisorOptions) {
    const { paths, installation, superuserSystemUsers, clock, log } = options;
    this.#options = options;
    this.#paths = paths;
    this.#installation = installation;
    const fencing = new FencingStore(paths.promisesFile);
    this.#fencing = fencing;
    this.#access = new AccessRules({
      paths,
      installation,
      superuserSystemUsers,
      install: () => this.#configuration.installAccessRules(),
      clock,
      log,
    });
    this.#breakGlass = new BreakGlassEnforcer({
      file: paths.breakGlassFile,
      binDirectory: () => installation.binDirectory,
      hostTime: options.hostTime,
      wallMs: () => clock.wallMs(),
      log,
      isRunning: () => this.#postmaster.running !== null,
      processes: () => this.#postmaster.processes(),
      primarySocket: () => this.#primarySocket(),
      applyRules: async () => {
        await this.#configuration.writeHbaFile();
        this.#postmaster.reload();
      },
    });
    this.#configuration = new Configuration({
      paths,
      fencing,
      access: this.#access,
      breakGlassRules: () => this.#breakGlass.rules,
      major: () => installation.major,
      binDirectory: () => installation.binDirectory,
      reload: () => this.#postmaster.reload(),
      isServerRunning: () => this.#postmaster.running !== null,
      keepsOldWal: () => this.#inheritedWal.unarchived.isKept,
      superuserSystemUsers,
      onDrift: (drift) => options.onEvent({ kind: "changed-by-hand", ...drift }),
      log,
    });
    this.#postmaster = new Postmaster({
      dataDirectory: paths.dataDirectory,
      logFile: paths.postgresLogFile,
      spoolDirectory: paths.spoolDirectory,
      clock,
      log,
      disks: options.mainThread.disks,
      onServer: options.mainThread.onServer,
      onStopAdvances: options.mainThread.onStopAdvances,
      onSentAll: () => options.onEvent({ kind: "sent-all" }),
      onStarted: ({ pid }) => options.onEvent({ kind: "postmaster-started", pid }),
      onListening: () => void this.#configuration.startGuard.cleanPostmasterOpts(),
      onExited: (exit) => this.#postmasterExited(exit),
    });
    this.#data = new LocalData({ paths, installation, postmaster: this.#postmaster, clock, log });
    this.#jobs = new HostJobs({ stateDirectory: paths.stateDirectory, clock, log });
    this.#task = new CurrentTask({
      jobs: this.#jobs,
      programFile: paths.programFile,
      clock,
      onProgress: (work) => options.onEvent({ kind: "progress", work }),
      onFinished: () => this.#data.invalidateControl(),
    });
    const parts: SupervisorComponents = {
      paths,
      installation,
      fencing,
      configuration: this.#configuration,
      data: this.#data,
      jobs: this.#jobs,
      task: this.#task,
      postmaster: this.#postmaster,
      stopStandby: () => this.#stopStandby(),
      stopImmediately: () => this.#stop("immediate", PLEDGE_STOP_TIMEOUT_MS),
      clock,
      log,
    };
    this.#starter = new PostgresStarter(parts);
    this.#replayStops = new ReplayStopFinder(parts);
    this.#existingData = new ExistingDataAdopter(parts);
    const cloning = new Cloning(parts, () => this.#restoring.onReplacedByClone());
    this.#spareWal = new SpareWal({ ...parts, isCutOff: () => this.#isDisconnectedStandby });
    this.#inheritedWal = new InheritedWal(parts);
    const rewinding = new Rewinding(parts, this.#spareWal, this.#inheritedWal.unarchived);
    this.#backups = new Backups(parts);
    this.#restoring = new RestoreManager({ ...parts, pledge: (epoch) => this.#fence.pledge(epoch) });
    const expiring = new ExpiryRunner(parts);
    const restoreTestParts = { ...parts, rehearsalCommand: options.rehearsalCommand };
    const restoreTests: HandlerComponents["restoreTests"] = new RestoreTestManager(
      restoreTestParts,
      "rehearsal",
    );
    const temporaryCopies = new RestoreTestManager(restoreTestParts, "copy");
    this.#hostUpgrade = new HostUpgrade({
      ...parts,
      inherited: this.#inheritedWal,
      onStepFinished: () => options.onEvent({ kind: "upgrade-stepped" }),
    });
    this.#dataWatch = new DataWatch({
      ...parts,
      isChanging: () => this.#task.work !== null || this.#hostUpgrade.lent !== null,
      isFollowing: () => this.#isConfiguredToReceiveWal,
      isOnlyDataMember: () => this.#configuration.effective?.memberIds?.length === 1,
      hasUnmanagedServer: () => this.#postmaster.foreignServerPid !== null,
      isRunning: () => this.#postmaster.running !== null,
      runningPid: () => this.#postmaster.running?.pid ?? null,
      remainsStandby: () => {
        const { running } = this.#postmaster;
        return running !== null && !this.#promotionRecord.isOn(running);
      },
    });
    this.pooler = new PoolerManager(parts);
    const logFiles = [paths.postgresLogFile, paths.supervisorLogFile, paths.poolerLogFile];
    this.#logRotation = new LogRotation(logFiles, LOG_BYTES_MAX, log);
    const { dataDirectory } = paths;
    this.#walExtent = new WalExtent({ dataDirectory, data: this.#data, nowMs: () => clock.nowMs() });
    this.#standbyFiles = new StandbyFiles(parts);
    this.#vanishedWal = new VanishedWalWatch(parts);
    this.#briefSegments = new BriefSegmentCopier(parts);
    // This recovers only the jobs that are registered by now, so every part that has a job must be
    // constructed above.
    this.#jobs.recover();
    this.#postmaster.adopt();
    this.#promotionRecord = new PromotionRecord(paths.promotionFile, this.#postmaster.running, log);
    if (this.#configuration.effective !== null) {
      this.#access.resume(this.#configuration.effective.access ?? null);
      this.#configuration.apply();
      this.#postmaster.reload();
    }
    // Leases are set up after the running PostgreSQL was found, because an expired lease must stop that
    // server.
    this.#leases = new LeaseManager({
      leaseFile: paths.leaseFile,
      hostTime: options.hostTime,
      postmaster: this.#postmaster,
      watchdog: options.watchdog,
      log,
      isPrimary: () =>
        this.#postmaster.running !== null &&
        !this.#postmaster.hasStoppedCommitting &&
        !isStandby(paths.dataDirectory),
      isPledged: (epoch) => epoch <= fencing.current.pledgedEpoch,
      onPrimaryTick: ({ durationMs }, restedMs) => options.memberGuard?.check(durationMs, restedMs),
      onLease: options.mainThread.onLease,
      onExpired: (epoch) => options.onEvent({ kind: "lease-ended", epoch }),
    });
    this.#fence = new HostFence({
      ...parts,
      store: fencing,
      promotionRecord: this.#promotionRecord,
      leases: this.#leases,
      hasStandbySignal: () => isStandby(paths.dataDirectory),
      signalPromotion: (epoch) => this.#signalPromotion(epoch),
      work: this.#workAroundFence(),
    });
    this.#breakGlass.start();
    this.#restarter = new InPlaceRestarter({
      ...parts,
      starting: this.#starter,
      leases: this.#leases,
      requireStartableData: () => this.#beforeStart(),
    });
    this.#handlerComponents = {
      ...parts,
      pooler: this.pooler,
      watch: this.#dataWatch,
      access: this.#access,
      existing: this.#existingData,
      inherited: this.#inheritedWal,
      backups: this.#backups,
      expiring,
      restoring: this.#restoring,
      restoreTests: restoreTests,
      temporaryCopies: temporaryCopies,
      upgrading: this.#hostUpgrade,
      leases: this.#leases,
      breakGlass: this.#breakGlass,
      memberGuard: options.memberGuard,
      cloning,
      rewinding,
      fetching: new StandbyWalFetcher(parts),
      restarting: this.#restarter,
    };
    this.#logRotation.start(clock);
    this.#dataWatch.startTicking();
    this.#spareWal.deleteMovedSegments();
    // A server that keeps running through an upgrade has no start at which its short segments are repaired,
    // and neither has the data of a rewind that was interrupted together with its supervisor.
    if (this.hasServer || (this.#data.isDistrusted && this.#postmaster.foreignServerPid === null))
      void this.#data.repairShortSegments(!this.hasServer);
  }

  get hasServer(): boolean {
    return this.#postmaster.running !== null;
  }

  /** Whether no server runs, and no task, job or upgrade has work in or beside the data directory. */
  get isAtRest(): boolean {
    const hasWork =
      this.#task.work !== null || this.#jobs.busyWith !== null || this.#hostUpgrade.lent !== null;
    return !hasWork && !this.#data.isRunning;
  }

  /** The facts from which the main thread answers health checks while the member does not answer them. */
  get facts(): DiskFacts {
    const { state: pooler, closedFor } = this.pooler.report;
    return {
      hasStandbySignal: isStandby(this.#paths.dataDirectory),
      promises: this.#fencing.current,
      pooler,
      ...(closedFor === undefined ? {} : { poolerClosedFor: closedFor }),
    };
  }

  /** Cancels the work that can be cancelled, and waits for the rest. PostgreSQL keeps running. */
  async close(): Promise<void> {
    this.#access.close();
    this.#dataWatch.close();
    this.#leases.stopTicking();
    this.#breakGlass.stopTicking();
    this.#task.stopAll();
    this.#replayStops.cancel();
    await Promise.all([
      this.#jobs.close(this.#task.untilIdle()),
      this.pooler.close(),
      this.#spareWal.close(),
      this.#briefSegments.close(),
    ]);
    await this.#logRotation.stop();
    this.#postmaster.release();
  }

  /**
   * Keeps enforcing the expiry of the lease and of break-glass grants while the supervisor shuts down,
   * because PostgreSQL must not be unsupervised under either. Resolves when none remains, or when the next
   * supervisor has taken `lock`.
   */
  async enforceDeadlines(lock: StateLock): Promise<void> {
    this.#leases.stopTicking();
    this.#breakGlass.stopTicking();
    while ((this.#leases.isEnforcing || this.#breakGlass.hasOpenGrant) && lock.take()) {
      const isStoppingServer = this.#leases.tick();
      this.#breakGlass.tick();
      if (!isStoppingServer) lock.release();
      await this.#options.clock.sleep(DEADLINE_CHECK_INTERVAL_MS);
    }
  }

  /**
   * Carries out one request, and answers with its result and a status report. A refusal or an error becomes a
   * response with a code.
   *
   * @param isCurrentMember returns false once a newer member process has replaced the one that sent the
   * request. From then on no work is started for the old process, and none of its settings are written.
   */
  async handle(
    request: SupervisorRequest<DiskThreadKind>,
    isCurrentMember = () => true,
  ): Promise<SupervisorResponse> {
    this.#options.memberGuard?.recordContact();
    try {
      const { lane, isOpenToOldMember } = MESSAGES[request.kind];
      if (isOpenToOldMember !== true) refuseSuperseded(isCurrentMember);
      const arrival = { isCurrentMember, stopCount: this.#task.stopCount };
      // The cast is needed because the compiler cannot see that the request and the handler belong to the
      // same message kind.
      const carryOut = async () =>
        this.#handlers[request.kind](this.#handlerComponents, request as never, arrival);
      const runInLane = () => (lane === "queue" ? this.#task.enqueue(carryOut) : carryOut());
      const keepsCachedReport = CACHE_PRESERVING_KINDS.has(request.kind);
      const answer = await (keepsCachedReport || request.kind === "look"
        ? runInLane()
        : this.#reportCache.bypassDuring(runInLane));
      if (request.kind === "look" && request.since !== undefined)
        return await this.#reportSince(request.since);
      if (keepsCachedReport) return { ok: true, ...answer, look: (await this.#reportSince(0)).look };
      return { ok: true, ...answer, look: await this.#buildReport(request.kind === "look" ? request : {}) };
    } catch (error) {
      if (error instanceof RequestRefused) return { ok: false, code: error.code, message: error.message };
      const message = messageOf(error);
      this.#options.log.error("supervisor.request.failed", { kind: request.kind, message });
      return { ok: false, code: "unavailable", message };
    }
  }

  /** Returns what the components do around a pledge, new settings and a promotion. */
  #workAroundFence(): OtherWork {
    return {
      abortUpTo: (epoch) => this.#task.abortUpToEpoch(epoch),
      refuseForeignServer: () => this.#data.refuseForeignServer(),
      // Files that `postgresql.conf` includes are not watched, and an error in one may have made PostgreSQL
      // ignore this reload. So the configuration is checked now.
      onReload: () => void this.#configuration.baseFile.check(),
      // This standby changes its timeline next, whether it is promoted or follows. So its spare WAL segments
      // are moved aside now, while the leader chooses the successor.
      onCutOff: () => void this.#spareWal.putAside(),
      prepareToFollow: (fork) => this.#prepareToFollow(fork),
      // Access rules that PostgreSQL rejects are not installed, but all other settings are, so that a bad rule
      // cannot hold up a promotion.
      prepareSettings: ({ access }) => this.#access.applyIfAccepted(access ?? null),
      isRestarting: () => this.#restarter.isUnderWay,
      refuseUnfitData: (settings) => {
        // Configuring records which epoch's history the data belongs to. While a clone or a rewind replaces
        // the data, only that task may record this (F1).
        if (this.#task.isReplacingData) throw unavailable("the data directory is being cloned or rewound");
        if (receivesWal(settings)) this.#data.refuseUnexpectedData("it cannot replicate");
      },
      preparePromotion: async () => {
        await this.#data.completeFirstWalSegment();
        await this.#spareWal.putAside();
        if (isStandby(this.#paths.dataDirectory))
          await this.#inheritedWal.clearDoneStatuses(this.#restoring.isUnchangedSinceRecovery);
      },
      onPromotionBegun: ({ takenTimeline }) => this.#restoring.beforePromotion(takenTimeline),
    };
  }

  /**
   * Whether PostgreSQL runs as a standby without any source of WAL, and no task or upgrade works on its data.
   */
  get #isDisconnectedStandby(): boolean {
    const isIdle = this.#task.work === null && this.#hostUpgrade.lent === null;
    return isIdle && this.hasServer && !this.#fence.mayBePrimary && !this.#isConfiguredToReceiveWal;
  }

  get #isConfiguredToReceiveWal(): boolean {
    const { effective } = this.#configuration;
    return effective !== null && receivesWal(effective);
  }

  /**
   * Replaying WAL of a new epoch changes the timeline, so the spare WAL segments are moved aside first. A
   * pledge usually does that, but a former primary did not pledge while it ran as a standby.
   */
  async #prepareToFollow(fork: SupervisorRequest<"configure">["fork"]): Promise<void> {
    await this.#spareWal.putAside();
    if (fork === undefined || this.#isConfiguredToReceiveWal) return;
    // The WAL is examined only beside a running server, and a standby must not follow without that.
    if (!this.hasServer || this.#task.work !== null)
      throw unavailable("PostgreSQL has not finished starting");
    if (!this.#isDisconnectedStandby) return;
    await this.#standbyFiles.refuseWalBeyondFork(fork);
    await this.#standbyFiles.endTornRecord(fork);
  }

  #signalPromotion(epoch: Epoch): void {
    // The server crashed during its first promotion in this epoch, and its data has been recorded as a
    // standby's since. With that record, the data would not be recognized once it is a primary's.
    if (this.#data.noted?.walEpoch === epoch) this.#data.removeDataRecord();
    touchDataFile(join(this.#paths.dataDirectory, "promote"));
    this.#postmaster.signalPromotion();
    this.#backups.onPromotion();
    this.#options.log.info("supervisor.promote.signalled", { epoch });
  }

  async #beforeStart(): Promise<void> {
    this.#installation.refresh(this.#data.isRunning, this.#options.hostTime.nowMs());
    await this.#existingData.completeAdoptionBeforeStart();
    await this.#dataWatch.checkFully();
    this.#hostUpgrade.requireDataUnlocked();
    this.#data.requireManagedData("start");
    this.#data.requireTrusted("PostgreSQL is not started");
    this.#configuration.requireCertificates();
    recordWalDisk(this.#paths, this.#options.log);
  }

  async #start(request: SupervisorRequest<"start">, stopCountAtRequest: number) {
    const { epoch, dropsLogicalSlots = false } = request;
    this.#data.refuseFormerTarget();
    await this.#beforeStart();
    refuseIf(refuseStale(this.#fencing.current, epoch));
    this.#restoring.recoverFoundData();
    if (this.#isConfiguredToReceiveWal) this.#data.refuseUnexpectedData("it cannot replicate");
    this.#data.recordUnexpectedInMarker();
    this.#fencing.save(withNewestEpoch(this.#fencing.current, epoch));
    await this.#access.recheck();
    await this.#data.repairShortSegments();
    if (!this.#data.isRunning) await this.#inheritedWal.beforeStart();
    if (!this.#data.isRunning && dropsLogicalSlots) removeLogicalSlots(this.#paths.dataDirectory);
    const replayStopArguments = await this.#replayStops.startArguments();
    await this.#configuration.chooseSyncMethod();
    this.#configuration.apply();
    const requiredLimits = neededLimits((await this.#data.readControl())?.limits);
    await this.#data.completeFirstWalSegment();
    if (!this.#data.isRunning) await this.#standbyFiles.endTornRecord();
    const commandOf = async () => [
      ...(await startCommand(this.#handlerComponents, requiredLimits)),
      ...replayStopArguments,
    ];
    this.#task.begin("start", "starting");
    await this.#task.run(null, async (program) => {
      const isWanted = () => this.#task.stopCount === stopCountAtRequest;
      // After `pg_resetwal`, data can start as a standby only once it was opened in single-user mode. That is
      // done only for restored data that is not adopted yet: reset data that took part in a failover would
      // seem to have the most WAL.
      if (this.#restoring.isUnadopted) await this.#starter.repairAfterResetwal(program);
      this.#postmaster.adopt();
      const wasRunning = this.#postmaster.running !== null;
      this.#dataWatch.beforeSpawn();
      const started = await this.#starter.start(
        { command: await commandOf(), rebuildCommand: commandOf },
        isWanted,
        "standby",
      );
      if (started.ok) {
        if (!wasRunning) this.#leases.endAsPrimary();
        this.#spareWal.deleteMovedSegments();
        return;
      }
      if (started.error === "unwanted") throw unavailable("the start was cancelled by a later stop request");
      throw new RequestRefused("program-failed", started.error.message);
    });
  }

  async #stop(mode: "fast" | "immediate", limit: number | StopLimit): Promise<void> {
    this.#task.stopAll();
    this.#data.refuseForeignServer();
    if (!(await this.#postmaster.stop(mode, limit))) {
      throw unavailable(STOP_FAILED_MESSAGE);
    }
    this.#leases.endAsPrimary();
  }

  async #stopStandby(): Promise<void> {
    if (!this.hasServer) return;
    if (this.#fence.mayBePrimary)
      throw new RequestRefused("running", "PostgreSQL is or becomes the primary: its data is kept");
    if (await this.#postmaster.stop("fast", STANDBY_STOP_TIMEOUT_MS)) return;
    throw unavailable(STOP_FAILED_MESSAGE);
  }

  #postmasterExited(exit: PostmasterExit): void {
    this.#reportCache.invalidate();
    this.#data.invalidateControl();
    const { code, signal, cause, wasStopped, isBeforeData } = exit;
    if (isBeforeData) void this.#configuration.baseFile.check();
    else this.#starter.forgetProblem();
    this.#lastExit = wasStopped ? null : cause.then((fatal) => ({ code, signal, ...fatal }));
    const phase = isBeforeData ? ({ isBeforeData: true } as const) : {};
    this.#options.onEvent({ kind: "postmaster-exited", code, signal, ...phase });
    this.#options.log.info("supervisor.postmaster.exited", { code, signal, wasStopped });
    // A failover waits for the member's next status report, which needs the control file and the check of the
    // data. So both are started now.
    void Promise.allSettled([this.#data.readControl(), this.#dataWatch.checkAfterExit()]);
  }

  #reportSince(since: number): Promise<SuccessResponse<"look">> {
    const { hostTime, mainThread: front } = this.#options;
    this.#logRotation.runIfDue();
    this.#dataWatch.checkForCopyIfDue();
    const buildReport = (isIdle: boolean) => this.#buildReport({}, isIdle);
    return reportChangesSince(
      this.#handlerComponents,
      { hostTime, mainThread: front, cache: this.#reportCache, createReport: buildReport },
      since,
    );
  }

  async #buildReport(request: ObservationRequest = {}, isIdle = false): Promise<SupervisorReport> {
    await this.#dataWatch.look();
    // The timestamp is taken before the facts are read, so that everything in the report is at least as new
    // as the timestamp.
    const stampMs = this.#options.hostTime.nowMs();
    const { lent, report: upgrade } = this.#hostUpgrade;
    const parts = { path: this.#paths.dataDirectory, data: this.#data, walReach: this.#walExtent, lent };
    const isRunning = () => this.#postmaster.running !== null;
    const installedVersion = this.#installation.refresh(isRunning(), stampMs);
    const data = await reportData({ ...parts, isRunning, disks: this.#options.mainThread.disks() }, request);
    const isRecovering = lent === null && isStandby(this.#paths.dataDirectory);
    const roleReport = isRecovering
      ? await this.#standbyFiles.observe(request)
      : await this.#vanishedWal.check();
    const copyReport = await this.#briefSegments.check(data);
    this.#configuration.reportToleratedOverrides();
    if (
      stampMs - this.#startGuardCheckedAtMs >=
      (isIdle ? START_GUARD_IDLE_INTERVAL_MS : START_GUARD_INTERVAL_MS)
    ) {
      this.#startGuardCheckedAtMs = stampMs;
      void this.#configuration.startGuard.check(() => this.#task.work === null, isIdle);
      if (this.#configuration.baseFile.needsCheck) void this.#configuration.baseFile.check();
    }
    const lastExit = await this.#lastExit;
    const { problem } = this.#starter;
    const { found: foundRestore } = this.#restoring;
    const presence = this.#dataWatch.presence.current;
    const headway = this.#postmaster.headway(request.watches ?? null);
    const [{ release, startedWith }, { binDirectory }] = [this.#options, this.#installation];
    return {
      ...data,
      ...roleReport,
      ...copyReport,
      ...this.#restarter.report,
      ...(this.#replayStops.isWaiting ? { awaitsMoment: true } : {}),
      supervisor: { pid: process.pid, release, binDirectory, startedWith },
      ...(headway === null ? {} : { headway }),
      ...(this.#configuration.hasRuleSinceStart ? { hasRule: true } : {}),
      isClosed: this.#configuration.isClosed,
      postgresVersion: this.#installation.version,
      ...(installedVersion === null ? {} : { installedVersion }),
      postmaster: reportPostmaster(
        this.#postmaster,
        this.#promotionRecord,
        this.#configuration.effective,
        request,
      ),
      hasStandbySignal: isStandby(this.#paths.dataDirectory),
      stampMs,
      lease: this.#leases.validLease,
      disks: this.#options.mainThread.disks(),
      promises: this.#fencing.current,
      work: this.#task.work,
      busy: this.#jobs.busyWith,
      settingsHash: this.#configuration.hash,
      dialled: this.#configuration.dialled,
      ...this.#configuration.manualChanges,
      ...(problem === null ? {} : { startProblem: problem }),
      cancelHold: this.#starter.cancelHold.status,
      needsClone: this.#data.needsClone,
      ...this.#configuration.tls,
      access: this.#configuration.accessStatus,
      breakGlass: this.#breakGlass.statuses,
      lastExit,
      hasAside: managedDirectoryId(this.#paths.asideDirectory) !== null,
      ...(this.#restoring.isUnadopted ? { isRestored: true } : {}),
      ...(foundRestore === null ? {} : { foundRestore }),
      ...(upgrade === null ? {} : { upgrade }),
      ...(presence === null ? {} : { presence }),
    };
  }

  #primarySocket(): { readonly directory: string; readonly port: number } | null {
    const { place } = this.#postmaster;
    if (place === null || isStandby(this.#paths.dataDirectory)) return null;
    return { directory: place.socketDirectory, port: place.port };
  }
}
