/**
 * A model of the supervisor beside one PostgreSQL. What it promises and how it counts a lease is production code; what it
 * does to PostgreSQL it does to the model. What it keeps on disk survives its own end, what it has in memory does not.
 */

import { type ClusterId, EPOCH_ZERO, type Epoch, type TimelineId } from "../../../src/base/ids.ts";
import type { Lsn, Position } from "../../../src/base/lsn.ts";
import type { MachineRequest } from "../../../src/cluster/machine-request.ts";
import {
  type ManagedSettings,
  receivesWal,
  withoutWalSources,
} from "../../../src/cluster/managed-settings.ts";
import type {
  DiskStatus,
  FencingState,
  MemberStatus,
  VolumePresence,
  WorkProgress,
} from "../../../src/cluster/observation.ts";
import type { WatchedWork } from "../../../src/cluster/status/progress-report.ts";
import { neededLimits } from "../../../src/postgres/parameters/standby-limits.ts";
import { withAbsenceRecorded, withSeenAt } from "../../../src/supervisor/failover/presence.ts";
import {
  hasRuleSinceStart,
  INITIAL_FENCING_STATE,
  mayUseSettingsBeforeFsync,
  type RuleRecord,
  refusePledged,
  refuseStale,
  ruleRecordOf,
  withNewData,
  withNewestEpoch,
  withPledge,
  withSettings,
  withWalEpoch,
} from "../../../src/supervisor/safety/fencing-state.ts";
import {
  extendedLease,
  isLeaseValid,
  type Lease,
  type LeaseExtension,
  stopsAtMs,
} from "../../../src/supervisor/safety/lease.ts";
import type {
  DataDirectory,
  SupervisorReport,
  SupervisorRequest,
} from "../../../src/supervisor/socket/protocol.ts";
import { EMPTY_REPORT } from "../../support/supervisor-report.ts";
import type { DataFiles, ModelPostgres, WalRecord } from "./model-postgres.ts";

/** How long a server takes from its end to its start. */
const RESUME_MS = 60;
const RESTARTING = {
  kind: "start",
  phase: "restarting in place",
  doneBytes: null,
  totalBytes: null,
} as const;

export interface SupervisorWorld {
  /** The time of this host's own clock, which runs a little fast or slow. */
  hostMs(): number;
  wallMs(): number;
  clusterId(): ClusterId;
  newSystem(): string;
  newDataId(): string;
  /** How long a clone or a rewind takes. */
  workMs(): number;
  later(delayMs: number, happen: () => void): void;
  /** The PostgreSQL at an address, if a connection to it can be made. */
  connect(host: string): ModelPostgres | null;
  /** The WAL of the primary of an epoch, as the archive has it. */
  archiveOf(epoch: Epoch): ModelPostgres | null;
}

/** The disk with the data directory and the supervisor's files. */
export interface Volume {
  readonly data: DataFiles;
  readonly promises: FencingState;
  readonly aside: readonly WalRecord[] | null;
  readonly presence: VolumePresence | null;
  /** Other settings are sent again before they matter, but only these show that the data must stay closed. */
  readonly closedSettings: (RuleRecord & { readonly epoch: Epoch }) | null;
}

/** What changes something. */
export type ChangeRequest = MachineRequest | SupervisorRequest<"stop">;

const MACHINE_REQUESTS: ReadonlySet<string> = new Set<ChangeRequest["kind"]>([
  "initdb",
  "clone",
  "rewind",
  "fetch-wal",
  "configure",
  "start",
  "reload",
  "promote",
  "release-lease",
  "pledge",
  "discard-aside",
  "restart-in-place",
  "stop",
]);

export function isMachineRequest(request: SupervisorRequest): request is ChangeRequest {
  return MACHINE_REQUESTS.has(request.kind);
}

const GIGABYTE = 1e9;
const FOUND = { foundBy: "it is another", phase: "in-place", reached: null, problem: null } as const;

/** How a thing that was asked for went. */
export type Performed = "done" | "refused" | "ended-while-starting" | "ended-with-it";

type LongWork = Extract<MachineRequest, { kind: "clone" | "rewind" | "fetch-wal" }>;

export class ModelSupervisor {
  #stalledSinceMs: number | null = null;
  readonly #postgres: ModelPostgres;
  readonly #world: SupervisorWorld;
  /** Its process is there. */
  isRunning = true;
  promises: FencingState = INITIAL_FENCING_STATE;
  /** What a clone replaced, as long as it is kept. */
  aside: readonly WalRecord[] | null = null;
  needsClone: string | null = null;
  /** Somebody restored its data by hand, and nobody has decided about it. */
  isRestored = false;
  /** Somebody else's data stands in the data directory. */
  isOccupied = false;
  /** Its volume is not the one that it had; `unnoticed`: no note shows that. Only the simulation knows. Null: it is. */
  otherVolume: "noticed" | "unnoticed" | null = null;
  /** So many starts to come fail. */
  failingStarts = 0;
  /** They do because of its host, not because of its data. */
  lacksDirectory = false;
  /** So often the server ended since its member last saw it take connections. */
  failedStarts = 0;
  /** The next rewind breaks off in the middle. */
  breaksRewind = false;
  isDiskFull = false;
  /** This work of its PostgreSQL is not through before that true time. */
  slowWork: { readonly work: WatchedWork; readonly untilMs: number; readonly advances: boolean } | null =
    null;
  /** A primary's planned stop says that all is sent this long before it is so. Null: it takes no time, and says nothing. */
  sentAllEarlyMs: number | null = null;
  /** Its process has ended, and with it all that it ran. */
  onEnd = () => {};
  /** Ways in which it is broken on purpose. */
  readonly faults = {
    ignoresLeases: false,
    liesAboutItsEnd: false,
    answersBeforeThePledge: false,
    readsBesideAReceiver: false,
    forgetsWhatItPledged: false,
    promotesWithoutSaying: false,
    forgetsWhomItPromoted: false,
    takesUnknownForOldest: false,
    trustsTheRuleInTheFiles: false,
  };
  #kept: (RuleRecord & { readonly epoch: Epoch }) | null = null;
  /** The settings before these, while a power cut would bring them back. The model never gets round to that sync. */
  #synced: { readonly settings: ManagedSettings; readonly epoch: Epoch } | null = null;
  #presence: VolumePresence | null = null;
  #lease: Lease | null = null;
  #isReigning = false;
  /** The lease on disk: the same, or one extension behind. */
  #keptLease: Lease | null = null;
  /** The server that was last told to promote; on disk. */
  #promoted: number | null = null;
  /** What takes long and is under way. */
  #work: { readonly request: LongWork; readonly done: (result: Performed) => void } | null = null;
  /** Sabotage: how far it says that it is, while it goes on receiving. */
  #lie: number | null = null;
  /** Between the end and the start of a primary that is started again in place. */
  #resuming: { readonly epoch: Epoch; readonly needsLease: boolean; readonly atMs: number } | null = null;
  #restarted: { readonly epoch: Epoch; readonly lsn: Lsn } | null = null;
  #lastFollowed: { readonly settings: ManagedSettings; readonly epoch: Epoch } | null = null;

  constructor(postgres: ModelPostgres, world: SupervisorWorld) {
    this.#postgres = postgres;
    this.#world = world;
  }

  /** The settings as they may be used: without an upstream that was pledged away. */
  get settings(): ManagedSettings | null {
    if (this.#kept === null) return null;
    const { settings, epoch } = this.#kept;
    return epoch > this.promises.pledgedEpoch ? settings : withoutWalSources(settings);
  }

  /** The lease that it holds PostgreSQL to, as it counts; null: none. */
  get lease(): { readonly epoch: Epoch; readonly leftMs: number } | null {
    if (this.#lease === null) return null;
    return { epoch: this.#lease.epoch, leftMs: this.#lease.untilMs - this.#world.hostMs() };
  }

  // --- Its life ------------------------------------------------------------------------------------------------------

  /** Its process is killed. PostgreSQL lives on. */
  end(): void {
    this.isRunning = false;
    this.#resuming = null;
    this.#restarted = null;
    this.#breakOff("ended-with-it");
    this.onEnd();
  }

  /** Half of a clone is removed; half of a rewind can only be mended by a clone. */
  #breakOff(result: Performed): void {
    const work = this.#work;
    this.#work = null;
    if (work?.request.kind === "rewind") this.needsClone = "a rewind broke off";
    work?.done(result);
  }

  /** Another begins, with what is on disk. */
  begin(): void {
    this.isRunning = true;
    this.#lease = this.#keptLease;
    this.#presence = withAbsenceRecorded(this.#presence, this.#world.wallMs());
    if (this.faults.forgetsWhomItPromoted) this.#promoted = null;
    if (this.faults.forgetsWhatItPledged) this.forgetPledges();
    const { settings } = this;
    if (settings !== null) this.#postgres.reload(settings);
  }

  /** The host goes down: whatever comes next is another boot, and an earlier lease says nothing. */
  losePower(): void {
    this.#kept = this.#synced ?? this.#kept;
    this.#synced = null;
    this.#lease = null;
    this.#keptLease = null;
    this.#isReigning = false;
    this.#promoted = null;
    this.#resuming = null;
    this.#restarted = null;
    this.isRunning = true;
    this.#breakOff("ended-with-it");
    this.onEnd();
  }

  /** Sabotage: what was promised does not survive, and what was followed is followed again. */
  forgetPledges(): void {
    this.promises = { ...this.promises, pledgedEpoch: 0 as Epoch };
    this.#kept = this.#lastFollowed ?? this.#kept;
  }

  isSlowAt(work: WatchedWork, nowMs: number): boolean {
    return this.slowWork?.work === work && nowMs < this.slowWork.untilMs;
  }

  get isBusy(): boolean {
    return this.#work !== null;
  }

  volume(): Volume {
    return {
      data: this.#postgres.files(),
      promises: this.promises,
      aside: this.aside,
      presence: this.#presence,
      closedSettings: this.#kept?.settings.isClosed === true ? this.#kept : null,
    };
  }

  /** The host boots with this volume. Null: without any. */
  mount(volume: Volume | null): void {
    this.#postgres.mount(volume?.data ?? null);
    this.promises = volume?.promises ?? INITIAL_FENCING_STATE;
    this.aside = volume?.aside ?? null;
    this.#presence = withAbsenceRecorded(volume?.presence ?? null, this.#world.wallMs());
    this.#kept = volume?.closedSettings ?? null;
    this.#synced = null;
  }

  /** It finds other data than it had (`supervisor/failover/data-watch.ts`). */
  findOther(): void {
    this.isRestored = true;
    this.aside = null;
    const timelines = [{ timeline: this.#postgres.timeline as TimelineId, epoch: EPOCH_ZERO }];
    this.promises = { ...this.promises, timelines };
  }

  // --- Leases --------------------------------------------------------------------------------------------------------

  /** The dead man's switch: at the end of its lease a primary ends. @returns its epoch if one did. */
  tick(): Epoch | null {
    const lease = this.#lease;
    if (lease === null || !this.isRunning || this.faults.ignoresLeases) return null;
    if (this.#world.hostMs() < stopsAtMs(lease)) return null;
    const mayReign = this.#isReigning || (this.#postgres.isRunning && !this.#postgres.hasStandbySignal);
    this.#drop();
    if (!mayReign || !this.#postgres.isRunning) return null;
    this.#postgres.stop();
    return lease.epoch;
  }

  /** @param isWrittenLate what the next supervisor finds is one extension behind. */
  extendLease(extension: LeaseExtension, isWrittenLate: boolean): void {
    if (!this.isRunning || refusePledged(this.promises, extension.epoch) !== null) return;
    const before = this.#lease;
    const lease = extendedLease(before, extension, this.#world.hostMs());
    if (lease === null || lease === before) return;
    const isSame = lease.epoch === before?.epoch;
    this.#lease = lease;
    this.#isReigning = (isSame && this.#isReigning) || !this.#postgres.hasStandbySignal;
    this.#keptLease = isSame && isWrittenLate ? before : lease;
  }

  #holdsLease(epoch: Epoch): boolean {
    if (this.faults.ignoresLeases) return true;
    return this.#lease?.epoch === epoch && isLeaseValid(this.#lease, this.#world.hostMs());
  }

  #drop(): void {
    this.#lease = null;
    this.#keptLease = null;
    this.#isReigning = false;
  }

  #heldLease(): NonNullable<MemberStatus["lease"]> | null {
    const lease = this.#lease;
    const nowMs = this.#world.hostMs();
    if (!isLeaseValid(lease, nowMs) || lease.epoch <= this.promises.pledgedEpoch) return null;
    return { epoch: lease.epoch, remainingMs: lease.untilMs - nowMs };
  }

  // --- What it is asked ----------------------------------------------------------------------------------------------

  /** This host's own time. */
  get stampMs(): number {
    return Math.floor(this.#world.hostMs());
  }

  /** @param isStarting with what it takes to become consistent. */
  look(isStarting?: true): SupervisorReport {
    const { settings, stampMs } = this;
    const { kind, isFrozen, isRunning, server, hasStandbySignal, ancestors, newestHistory } = this.#postgres;
    const { timeline, timelineMark, fatal } = this.#postgres;
    if (this.promises.walEpoch > 0 && this.promises.dataId === undefined)
      this.promises = { ...this.promises, dataId: this.#world.newDataId() };
    const isInUse = kind === "primary" || (isRunning && settings !== null && receivesWal(settings));
    if (isInUse) this.#presence = withSeenAt(this.#presence, this.#world.wallMs());
    const reach = positionOf({ timeline: Math.max(timeline, newestHistory), lsn: this.#postgres.wal.length });
    const isOfNewest = timeline === newestHistory && timelineMark !== null;
    const isPromoted = this.#promoted === server && !this.faults.promotesWithoutSaying;
    return {
      ...EMPTY_REPORT,
      supervisor: { ...EMPTY_REPORT.supervisor, release: "model" },
      postgresVersion: "18.6",
      dataDirectory: this.#lookAtData(isStarting === true),
      postmaster: isRunning
        ? {
            pid: server,
            startedAtMs: 0,
            startTicks: null,
            state: isFrozen ? "stopped" : "running",
            isPromoted,
            ...(isStarting === true
              ? { walReceiver: this.#lie === null ? this.#postgres.lookAtReceiver() : null }
              : {}),
          }
        : null,
      hasStandbySignal: kind === "absent" || hasStandbySignal,
      stampMs,
      lease: this.#heldLease(),
      disks: [this.#lookAtDisk()],
      promises: this.#shownPromises(),
      ...(kind === "absent" || this.needsClone !== null
        ? {}
        : { reach: { ...reach, ...(reach.timeline === timeline ? { wholeLsn: reach.lsn } : {}) } }),
      ...(this.#presence === null ? {} : { presence: this.#presence }),
      work: this.#resuming === null ? this.#progress() : RESTARTING,
      settingsHash: settings === null ? null : JSON.stringify(settings),
      ...(hasRuleSinceStart(this.#kept) && { hasRule: true }),
      isClosed: settings?.isClosed === true,
      // The model has no cancel requests, so its server gets the module without a restart.
      cancelHold: { isLoaded: settings?.holdsCancels === true },
      dialled: settings?.upstream == null ? null : { host: settings.upstream.host },
      needsClone: this.needsClone,
      ancestors,
      ancestorsOf: newestHistory as TimelineId,
      ...(isOfNewest ? { timelineMark } : {}),
      ...(this.#restarted?.epoch === this.promises.walEpoch ? { restartedAtLsn: this.#restarted.lsn } : {}),
      lastExit: fatal === null ? null : { code: 1, signal: null, fatal },
      hasAside: this.aside !== null,
      ...(this.isRestored ? { isRestored: true, foundRestore: FOUND } : {}),
    };
  }

  /** Sabotage: after a pledge, data without a record of its WAL counts as the oldest. */
  #shownPromises(): FencingState {
    const { promises } = this;
    if (!this.faults.takesUnknownForOldest || promises.walEpoch > 0 || promises.pledgedEpoch === 0)
      return promises;
    const timelines = [{ timeline: this.#postgres.newestHistory as TimelineId, epoch: EPOCH_ZERO }];
    return { ...promises, walEpoch: 1 as Epoch, timelines };
  }

  #progress(): WorkProgress | null {
    if (this.#work === null) return null;
    const { kind } = this.#work.request;
    return {
      kind: kind === "fetch-wal" ? "start" : kind,
      phase: "copying",
      doneBytes: null,
      totalBytes: null,
    };
  }

  #lookAtDisk(): DiskStatus {
    const isStalled = this.#postgres.isDiskStuck && !this.isDiskFull;
    const nowMs = this.#world.hostMs();
    this.#stalledSinceMs = isStalled ? (this.#stalledSinceMs ?? nowMs) : null;
    return {
      place: "data",
      lastSyncMs: 1,
      pendingMs: this.#stalledSinceMs === null ? null : nowMs - this.#stalledSinceMs,
      freeBytes: this.isDiskFull ? 0 : GIGABYTE,
      totalBytes: GIGABYTE,
      isFull: this.isDiskFull,
    };
  }

  /** Sabotage: how far it says that PostgreSQL has received; null: it tells the truth. */
  get lie(): number | null {
    return this.#lie;
  }

  #lookAtData(isStarting: boolean): DataDirectory {
    const { kind, isFinal, wal, system, timeline, minRecoveryPoint } = this.#postgres;
    if (this.isOccupied) return { kind: "foreign", detail: "there is a PG_VERSION that nobody here wrote" };
    if (kind === "absent") return { kind };
    return {
      consistentAt: isStarting ? minRecoveryPoint && positionOf(minRecoveryPoint) : null,
      limits: {
        ...neededLimits(),
        ...(this.#postgres.pausesAtLimit && { max_connections: this.#postgres.maxConnections.inWal }),
      },
      kind: "present",
      clusterId: this.#world.clusterId(),
      systemIdentifier: system,
      timeline: timeline as TimelineId,
      checkpointLsn: (isFinal ? wal.length - 1 : 0) as Lsn,
      state: isFinal || this.faults.liesAboutItsEnd ? "shut down" : "in production",
    };
  }

  /** Carries out what it is asked to; `done` is called when it is through, at once or after a while. */
  perform(request: ChangeRequest, done: (result: Performed) => void): void {
    if (isLong(request)) this.#begin(request, done);
    else if (request.kind === "start") done(this.#work === null ? this.#start(request.epoch) : "refused");
    else done(this.#isDone(request) ? "done" : "refused");
  }

  /** A clone or a rewind that comes too late: nothing comes of it. */
  refusesWork(request: ChangeRequest): boolean {
    if (!isLong(request)) return false;
    const isPledged = refusePledged(this.promises, request.epoch) !== null;
    const isInTheWay = request.kind === "rewind" ? this.#postgres.isRunning : !this.#mayBring(request);
    return !this.isRunning || this.#work !== null || isInTheWay || isPledged;
  }

  #mayBring(request: Exclude<LongWork, { kind: "rewind" }>): boolean {
    return !this.#mayReign() && (request.kind === "fetch-wal" || this.#canCopy(request));
  }

  /** Long work: one at a time. A stop ends what brings WAL, and so does a pledge of its reign. */
  #begin(request: LongWork, done: (result: Performed) => void): void {
    const isHeld = request.kind !== "rewind" && !this.#mayBring(request);
    if (isHeld || this.#work !== null || refusePledged(this.promises, request.epoch) !== null) {
      done("refused");
      return;
    }
    // A standby goes on until its clone is known to begin.
    if (request.kind === "clone" && this.#postgres.isRunning) this.#postgres.stop();
    const work = { request, done };
    this.#work = work;
    this.promises = withNewestEpoch(this.promises, request.epoch);
    this.#world.later(this.#world.workMs(), () => {
      if (this.#work !== work) return;
      this.#work = null;
      done(this.#isBrought(request) ? "done" : "refused");
    });
  }

  #isBrought(request: LongWork): boolean {
    if (request.kind === "clone") return this.#clone(request);
    return request.kind === "rewind" ? this.#rewind(request) : this.#fetch(request);
  }

  /** As `supervisor/backup/fetching.ts` does it: the files come while no server runs. */
  #fetch({ epoch, toLsn }: Extract<MachineRequest, { kind: "fetch-wal" }>): boolean {
    const archive = this.#world.archiveOf(epoch);
    if (archive === null || this.#postgres.isDiskStuck || this.#postgres.kind === "absent") return false;
    this.#postgres.stop();
    return this.#postgres.takeArchived(archive, toLsn);
  }

  #endBringing(epoch: Epoch | null): void {
    const request = this.#work?.request;
    if (request !== undefined && request.kind !== "rewind" && (epoch === null || request.epoch <= epoch))
      this.#breakOff("refused");
  }

  #isDone(action: Exclude<ChangeRequest, { kind: "start" } | LongWork>): boolean {
    switch (action.kind) {
      case "pledge":
        return this.#pledge(action.epoch);
      case "configure":
        return this.#configure(action);
      case "reload":
        this.#reload();
        return this.#postgres.isRunning;
      case "stop":
        this.#endBringing(null);
        if (action.mode === "fast") this.#postgres.stop();
        else this.#postgres.crash();
        this.#isReigning = false;
        this.#resuming = null;
        return true;
      case "restart-in-place":
        return this.#restartInPlace(action);
      case "promote":
        return this.#promote(action);
      case "initdb":
        return this.#initdb();
      case "take-over":
        throw new Error("no simulated cluster takes over a PostgreSQL that ran before");
      case "release-lease":
        if (refusePledged(this.promises, action.epoch) !== null) return false;
        if (this.#lease !== null && this.#lease.epoch <= action.epoch) this.#drop();
        return true;
      case "write-history":
        return refusePledged(this.promises, action.epoch) === null;
      case "discard-aside":
        this.aside = null;
        return true;
    }
  }

  #reload(): void {
    const { settings } = this;
    if (settings !== null) this.#postgres.reload(settings);
  }

  #pledge(epoch: Epoch): boolean {
    if (this.#postgres.isDiskStuck && !this.isDiskFull) return false;
    this.promises = withPledge(this.promises, epoch);
    this.#endBringing(epoch);
    const isEarly = this.faults.readsBesideAReceiver && this.#postgres.shutBy !== null;
    if (this.faults.answersBeforeThePledge || isEarly) this.#lie = this.#postgres.wal.length;
    else this.#endPledgedReign();
    return true;
  }

  /** What was opened, or is being opened, under an epoch that is pledged away does not come true. */
  #endPledgedReign(): void {
    if (this.#mayReign()) this.#postgres.crash();
    this.#reload();
  }

  /** It reigns, or was told to. */
  #mayReign(): boolean {
    const { server, isRunning, hasStandbySignal } = this.#postgres;
    return isRunning && (this.#promoted === server || !hasStandbySignal);
  }

  /** The reload and the promotion are left to requests of their own, so that anything can happen between the three. */
  #configure(request: Extract<MachineRequest, { kind: "configure" }>): boolean {
    const { epoch, settings, needsLease } = request;
    if (this.#postgres.isDiskStuck || this.#resuming !== null || this.#work !== null) return false;
    if (needsLease === true && !this.#holdsLease(epoch)) return false;
    if (needsLease === true) this.#isReigning = true;
    const isFollower = receivesWal(settings);
    if (isFollower && this.#mayReign()) return false;
    const refused = isFollower ? refusePledged(this.promises, epoch) : refuseStale(this.promises, epoch);
    if (refused !== null) return false;
    this.promises = withSettings(this.promises, request);
    const isSyncedLater =
      settings.isClosed !== true && mayUseSettingsBeforeFsync(this.promises, this.#kept?.epoch, epoch);
    this.#synced = isSyncedLater ? this.#kept : null;
    const isRunning = this.#postgres.isRunning && !this.faults.trustsTheRuleInTheFiles;
    this.#kept = { ...ruleRecordOf(this.#kept, settings, isRunning), epoch };
    if (isFollower) this.#lastFollowed = this.#kept;
    this.#lie = null;
    return true;
  }

  #start(epoch: Epoch): Performed {
    const { settings } = this;
    const isRefused = refuseStale(this.promises, epoch) !== null || this.needsClone !== null;
    if (isRefused || settings === null || this.#resuming !== null) return "refused";
    if (this.#postgres.isRunning) return "done";
    this.promises = withNewestEpoch(this.promises, epoch);
    if (this.failingStarts > 0 || this.#postgres.isDiskStuck) {
      this.failingStarts = Math.max(0, this.failingStarts - 1);
      this.failedStarts += 1;
      const isOfHost = this.lacksDirectory || this.#postgres.isDiskStuck;
      this.#postgres.fatal = isOfHost ? 'FATAL: directory "/disk" does not exist' : "PANIC: invalid page";
      return "ended-while-starting";
    }
    if (!this.#postgres.start(settings)) return "refused";
    this.#isReigning = false;
    return "done";
  }

  #restartInPlace(request: Extract<MachineRequest, { kind: "restart-in-place" }>): boolean {
    const { epoch, needsLease, fromLsn } = request;
    const { kind, wal, hasStandbySignal } = this.#postgres;
    const hasEndedThere = kind === "stopped" && !hasStandbySignal && wal.length - 1 === fromLsn;
    const isFit = fromLsn === undefined ? kind === "primary" : hasEndedThere && !this.isRestored;
    if (!isFit || this.#resuming !== null || !this.#mayGoOn(epoch, needsLease)) return false;
    if (this.#kept?.settings.synchronousStandbyNames != null)
      this.#kept = { ...this.#kept, settings: { ...this.#kept.settings, isClosed: true } };
    if (fromLsn === undefined) this.#postgres.stop();
    if (this.#postgres.isFinal)
      this.#resuming = { epoch, needsLease, atMs: this.#world.hostMs() + RESUME_MS };
    return this.#resuming !== null;
  }

  #mayGoOn(epoch: Epoch, needsLease: boolean): boolean {
    const { promises } = this;
    const isItsReign = refusePledged(promises, epoch) === null && refuseStale(promises, epoch) === null;
    return isItsReign && promises.walEpoch === epoch && (!needsLease || this.#holdsLease(epoch));
  }

  /** The second half of a start in place: whatever came meanwhile is looked at last. @returns whether it has started. */
  resume(): boolean {
    if (this.#resuming === null || !this.isRunning) return false;
    const { epoch, needsLease, atMs } = this.#resuming;
    if (this.#world.hostMs() < atMs) return false;
    this.#resuming = null;
    this.#restarted = { epoch, lsn: (this.#postgres.wal.length - 1) as Lsn };
    const { settings } = this;
    return settings !== null && this.#mayGoOn(epoch, needsLease) && this.#postgres.resume(settings);
  }

  #promote({
    epoch,
    timelines,
    needsLease,
    takenTimeline,
  }: Extract<MachineRequest, { kind: "promote" }>): boolean {
    if (refusePledged(this.promises, epoch) !== null || this.#postgres.isDiskStuck) return false;
    if (needsLease && !this.#holdsLease(epoch)) return false;
    if (!this.#postgres.isRunning) return false;
    if (needsLease) this.#isReigning = true;
    this.#promoted = this.#postgres.server;
    if (this.promises.walEpoch < epoch) this.#synced = null;
    this.promises = withWalEpoch(this.promises, { epoch, timelines });
    this.isRestored = false;
    this.#postgres.tellToPromote(takenTimeline);
    return true;
  }

  #initdb(): boolean {
    if (this.#postgres.kind !== "absent") return false;
    this.#postgres.kind = "stopped";
    this.#postgres.system = this.#world.newSystem();
    return true;
  }

  #canCopy({ source: { host } }: Extract<MachineRequest, { kind: "clone" }>): boolean {
    const source = this.#world.connect(host);
    return source !== null && !source.isFrozen && source.isOpen && source.hasRoles;
  }

  #clone(action: Extract<MachineRequest, { kind: "clone" }>): boolean {
    const source = this.#world.connect(action.source.host);
    if (source === null || !this.#canCopy(action)) return false;
    if (this.#postgres.isRunning || this.#postgres.isDiskStuck) return false;
    const hasData = this.#postgres.kind !== "absent";
    if (hasData && action.replace === null) return false;
    this.aside = hasData || action.backup !== undefined ? this.#postgres.wal : null;
    this.#postgres.copyFrom(source);
    this.promises = withNewData(
      withWalEpoch(this.promises, action),
      this.#world.newDataId(),
      action.formerDataId,
    );
    this.isRestored = false;
    this.otherVolume = null;
    this.needsClone = null;
    this.failedStarts = 0;
    return true;
  }

  #rewind(action: Extract<MachineRequest, { kind: "rewind" }>): boolean {
    const source = this.#world.connect(action.source.host);
    if (this.#postgres.kind !== "stopped" || this.#postgres.isDiskStuck || this.needsClone !== null)
      return false;
    if (source?.kind !== "primary" || source.isFrozen) return false;
    if (this.breaksRewind) {
      this.breaksRewind = false;
      this.needsClone = "a rewind failed";
      return false;
    }
    if (!this.#postgres.rewindTo(source)) return false;
    this.promises = withWalEpoch(this.promises, action);
    return true;
  }
}

function isLong(request: ChangeRequest): request is LongWork {
  return request.kind === "clone" || request.kind === "rewind" || request.kind === "fetch-wal";
}

function positionOf({ timeline, lsn }: { readonly timeline: number; readonly lsn: number }): Position {
  return { timeline: timeline as TimelineId, lsn: lsn as Lsn };
}
