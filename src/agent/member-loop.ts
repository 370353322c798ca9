/**
 * The member's loop: look at the local PostgreSQL, tell the cluster, decide, act; and again when something happened.
 *
 * It never waits inside a turn for something to come true. Long work (a clone) runs beside the loop, and only a pledge or an
 * immediate stop may overtake it.
 */

import { messageOf } from "../base/message-of.ts";
import { calmMsOf, patienceOf } from "../cluster/failover/patience.ts";
import { FEATURE_LEVEL } from "../cluster/feature-level.ts";
import type { FencingState, MemberStatus, Observation, SpecInForce } from "../cluster/observation.ts";
import type { ProbedStatus } from "../cluster/probed-server.ts";
import { reignFollowedBy } from "../cluster/site/followed-reign.ts";
import { type ClusterState, type CohortName, newestCohort, standbyNameOf } from "../cluster/state.ts";
import { decideMember } from "../decision/decide-member.ts";
import { mustSendClientsAway } from "../decision/failover/cut-off.ts";
import { primaryChanges } from "../decision/failover/primary-changes.ts";
import { needsLease } from "../decision/failover/quorum.ts";
import { NO_REIGN_SEEN, type ReignSeen, seeReign } from "../decision/failover/reign-seen.ts";
import type { MemberView, WalReach } from "../decision/member-view.ts";
import { type Action, type Pace, type Plan, wait } from "../decision/plan.ts";
import { REASONS } from "../decision/reasons.ts";
import { servedRole } from "../decision/served-role.ts";
import { feederWal } from "../decision/site/follow-source.ts";
import { perform, performerOf, saysOfArchive } from "./execute.ts";
import { FailedStarts, hasStarted } from "./failed-starts.ts";
import { CutOffWatch } from "./failover/cut-off-watch.ts";
import { DownWatch } from "./failover/down-watch.ts";
import type { LeaseGrant } from "./failover/lease-grants.ts";
import { isBystander, PauseWatch } from "./failover/pause-watch.ts";
import { goneMsOf, PrimaryWatch } from "./failover/primary-watch.ts";
import { ClientSender } from "./failover/send-clients-away.ts";
import { StartWatch } from "./failover/start-watch.ts";
import { SynchronousWatch } from "./failover/synchronous-watch.ts";
import { VoterPorts } from "./failover/voter-ports.ts";
import {
  accessStatus,
  asAllUnderstand,
  INITIAL_FENCING_STATE,
  type LocalStatus,
  lacksLimits,
  NOTHING_SEEN,
  readLocalStatus,
  type WatchPrimary,
} from "./local-status.ts";
import { ATTENTIVE_MS, AWAKE_MS, attentionMs, BUSY_MS, expectingMs, SOON_MS } from "./look-pace.ts";
import { contactsOf, newsOf } from "./news.ts";
import type { OwnMember } from "./own-member.ts";
import type { HooksPort, LocalPostgres } from "./ports.ts";
import { BackupCloneWatch } from "./replication/backup-clone-watch.ts";
import { CopyWatch } from "./replication/copy-watch.ts";
import { ReplayWatch } from "./replication/replay-watch.ts";
import { SlotWatch } from "./replication/slot-watch.ts";
import { StandstillWatch } from "./replication/standstill-watch.ts";
import { StreamKeeper } from "./replication/stream-keeper.ts";
import { StreamingMonitor } from "./replication/streaming-monitor.ts";
import { UpstreamWatch } from "./replication/upstream-watch.ts";
import { RetryLater } from "./retry-later.ts";
import { endsServer, isFailoverStep, keyOf, mayOvertake, stepOf, workToWatch } from "./running-plans.ts";
import { HealthChecks } from "./status/health-checks.ts";
import { loginLocks } from "./status/login-locks.ts";
import { witnessesOf } from "./status/outside-view.ts";
import { RestWatch } from "./status/rest-watch.ts";
import { SilenceWatch } from "./status/silence-watch.ts";
import { UnopenedStandby } from "./status/unopened-standby.ts";
import { TriedRemedies } from "./tried-remedies.ts";
import { untilBeatMs, WakeableLoop } from "./wakeable-loop.ts";

/** Fields of the member's status. One that is null or undefined is left out. */
export type Reports = { readonly [Field in keyof MemberStatus]?: MemberStatus[Field] | null | undefined };

export interface MemberLoopOptions extends Omit<OwnMember, "status" | "newId"> {
  readonly bootId: string;
  /** As in `MemberStatus`. */
  readonly life: number;
  /** As in `MemberStatus`. */
  readonly upgradedAtMs?: number;
  readonly version: string;
  /** As in `MemberStatus`. */
  readonly release?: string;
  /** What this member decides for the cluster while it leads. */
  readonly leading: () => MemberStatus["leading"];
  /** Null: a witness. */
  readonly local: LocalPostgres | null;
  /** Null: the host's owner has none. */
  readonly hooks: HooksPort | null;
  /** The parts of the status that others find out. */
  readonly reports: () => readonly Reports[];
}

/** A primary that removes WAL faster than a standby gets it from the archive has to be cloned. */
const FETCHES_MAX = 3;

interface Running {
  readonly plan: Plan;
  readonly promise: Promise<void>;
}

export class MemberLoop {
  readonly #options: MemberLoopOptions;
  readonly #loop: WakeableLoop;
  readonly #rest: RestWatch;
  readonly #retryLater = new RetryLater();
  readonly #unsubscribe: (() => void)[] = [];
  #running: Running | null = null;
  readonly #synchronous = new SynchronousWatch();
  readonly #watch = new PrimaryWatch();
  readonly #unopened = new UnopenedStandby(() => this.wake());
  readonly streaming = new StreamingMonitor();
  readonly #checks: HealthChecks | null;
  readonly #silence = new SilenceWatch();
  /** As the supervisor last reported it: it never goes back, and so holds while it does not answer. */
  #fencingState: FencingState = INITIAL_FENCING_STATE;
  readonly #cutOff = new CutOffWatch();
  readonly #voterPorts: VoterPorts;
  readonly #clients: ClientSender | null;
  readonly #down = new DownWatch();
  #leaseEnded: Pick<MemberStatus, "leaseEndedIn"> = {};
  readonly #upstream = new UpstreamWatch();
  readonly #streams: StreamKeeper | null;
  readonly #slot = new SlotWatch();
  readonly #replay = new ReplayWatch();
  readonly #failedStarts = new FailedStarts();
  readonly #remedies = new TriedRemedies();
  readonly #backupClone = new BackupCloneWatch(() => this.#options.clock.nowMs());
  readonly #copies: CopyWatch;
  readonly #standstill: StandstillWatch;
  #isOutOfSpace = false;
  /** How often WAL was fetched from the archive since this member streamed last. */
  #fetches = 0;
  /** PostgreSQL may not have read the settings that are on disk: a member before us, or a plan that failed, left it so. */
  #isReloadOwed = true;
  #reign: ReignSeen = NO_REIGN_SEEN;
  /** What was known of the cohort when each plan that is under way was decided, oldest first. */
  readonly #decidedOn = new Set<{ readonly cohort: CohortName | null }>();
  /** Resolves with the next plan. */
  #deciding: PromiseWithResolvers<Plan> | null = null;
  /** How many plans are through, well or badly. */
  #performed = 0;
  #failure: string | null = null;
  #awaited: { readonly reason: string; readonly pace: Pace; readonly sinceMs: number } = {
    reason: "",
    pace: "calm",
    sinceMs: 0,
  };
  /** What the running plan is at. */
  #acting: Action["kind"] | null = null;
  #reason = "";
  #specInForce: SpecInForce | null = null;
  #sequence = 0;
  readonly #start = new StartWatch();
  #status: MemberStatus | null = null;
  #turnedAtMs: number | null = null;
  /** Null: a plan or an event has changed PostgreSQL since. */
  #lastView: MemberView | null = null;
  #seen: { readonly state: ClusterState; readonly contacts: string; readonly news: string } | null = null;
  readonly #pause = new PauseWatch();

  constructor(options: MemberLoopOptions) {
    this.#options = options;
    const { local, clock } = options;
    const wake = (): void => this.wake();
    this.#rest = new RestWatch(options.selfId);
    this.#checks = local === null ? null : new HealthChecks(local.probe, clock, wake, loginLocks(options));
    this.#streams = local === null ? null : new StreamKeeper(local, clock, options.log);
    this.#voterPorts = new VoterPorts(clock, local?.isRefusing);
    this.#clients = local === null ? null : new ClientSender(local, options.log);
    this.#copies = new CopyWatch(local, clock, options.log);
    this.#standstill = new StandstillWatch(clock);
    this.#loop = new WakeableLoop(options.clock, async () => {
      const delayMs = await this.#turn();
      const nowMs = clock.nowMs();
      this.#turnedAtMs = nowMs;
      const calmMs = calmMsOf(options.consensus.state.spec.timing);
      return Math.min(delayMs, this.#rest.isAtRest(nowMs) ? untilBeatMs(nowMs, calmMs, SOON_MS) : AWAKE_MS);
    });
  }

  /** The status that this member published last. */
  get status(): MemberStatus | null {
    return this.#status;
  }

  /** When the last turn ended, by the monotonic clock; null before the first. */
  get turnedAtMs(): number | null {
    return this.#turnedAtMs;
  }

  /** The leader gives this member a lease: its own stamp comes back, confirmed. The supervisor holds PostgreSQL to it. */
  async takeLease({ epoch, stampMs, durationMs }: LeaseGrant): Promise<void> {
    const { local, log } = this.#options;
    if (local === null) return;
    const response = await local.supervisor.request({ kind: "extend-lease", epoch, stampMs, durationMs });
    if (!response.ok) log.warn("member.lease-refused", { epoch, code: response.code, why: response.message });
    // A promotion may be waiting for it.
    if (this.#awaited.reason === "waiting-for-lease") this.#loop.wake();
  }

  /** Something has happened, such as news for the status from another loop. */
  wake(): void {
    this.#rest.stir(this.#options.clock.nowMs());
    this.#loop.wake();
  }

  start(): void {
    const { consensus, local } = this.#options;
    this.#unsubscribe.push(consensus.onChange(() => this.#onConsensus()));
    if (local !== null) {
      this.#unsubscribe.push(
        local.supervisor.onEvent((event) => {
          const postgres = this.#status?.postgres;
          const isOnItsWay =
            postgres?.kind === "starting" || (postgres?.kind === "standby" && !hasStarted(postgres));
          const wasStarting = isOnItsWay || this.#running?.plan.reason === "starting";
          if (event.kind === "postmaster-exited") this.#down.noteStop(this.#options.clock.nowMs());
          if (event.kind === "lease-ended") this.#leaseEnded = { leaseEndedIn: event.epoch };
          this.#lastView = null;
          this.#failedStarts.note(event, wasStarting, this.#isOutOfSpace);
          this.wake();
        }),
      );
    }
    this.#loop.start();
  }

  async stop(): Promise<void> {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    await this.#loop.stop();
  }

  /** Heartbeats and WAL positions are no news: a new state is, another leader, a connection, a primary that changed. */
  #onConsensus(): void {
    const { consensus, selfId, clock } = this.#options;
    const { state } = consensus;
    const [seen, contacts, news] = [this.#seen, contactsOf(consensus), newsOf(this.#primary(), selfId)];
    const isRoused = this.#rest.noteOthers(consensus, clock.nowMs());
    const isSame = seen !== null && !this.#rest.isEvent(seen.state, state, clock.nowMs());
    this.#seen = { state, contacts, news };
    if (isSame && contacts === seen.contacts && news === seen.news && !isRoused) return;
    this.#rest.stir(clock.nowMs());
    if (stepOf(state) !== stepOf(seen?.state) && this.#actOnLastLook()) return;
    const isAside = contacts === seen?.contacts && isBystander(this.#status, state, seen.state);
    const isPaused = this.#pause.isYoung(state, this.#primary(), clock.nowMs());
    if (isAside && isPaused) this.#loop.wakeWithin(ATTENTIVE_MS);
    else this.#loop.wake();
  }

  /** A standby's step in a failover does not wait for another look. A look is always older than its plan, so no promise rests on its age. */
  #actOnLastLook(): boolean {
    const { local, clock } = this.#options;
    if (local === null || this.#lastView?.postgres.kind !== "standby" || this.#running !== null) return false;
    const plan = decideMember({ ...this.#lastView, ...this.#seeCluster(clock.nowMs()) });
    if (!isFailoverStep(plan)) return false;
    this.#noteReason(plan, "standby", plan.detail);
    this.#carryOut(plan, local);
    return this.#running !== null;
  }

  /** The part of a view that needs no look. */
  #seeCluster(nowMs: number) {
    const { state, observations } = this.#options.consensus;
    this.#reign = seeReign(this.#reign, reignFollowedBy(state), nowMs);
    const { sinceMs, fenceSinceMs } = this.#reign;
    const fenceKnownMs = fenceSinceMs === null ? null : nowMs - fenceSinceMs;
    return { state, observations, primary: this.#primary(), reignKnownMs: nowMs - sinceMs, fenceKnownMs };
  }

  #primary(): Observation | null {
    const { state, observations } = this.#options.consensus;
    return state.reign === null ? null : (observations.get(state.reign.primaryId) ?? null);
  }

  /** From where on the primary has WAL. Null: that is not known. */
  #primaryWal(): Omit<WalReach, "untilLsn"> | null {
    const { consensus, selfId } = this.#options;
    const { state, observations } = consensus;
    if (state.following != null) return feederWal({ state, observations, selfId });
    const status = this.#primary()?.status;
    if (status?.postgres.kind !== "primary" || status.postgres.walFromLsn === undefined) return null;
    return { primaryFromLsn: status.postgres.walFromLsn, epoch: status.promises.walEpoch };
  }

  /** @returns milliseconds until the next look at the latest. */
  async #turn(): Promise<number> {
    const { local, selfId, consensus } = this.#options;
    const performed = this.#performed;
    const cohortKnown = this.#cohortKnown();
    const beganAtMs = this.#options.clock.nowMs();
    const watch: WatchPrimary = (seen) => this.#watchPrimary(seen);
    const primaryWal = this.#primaryWal();
    const wantsWal = primaryWal !== null && this.streaming.isLookDue(this.#options.clock.nowMs());
    const wanted = {
      wantsWal,
      isAtRest: this.#rest.isAtRest(beganAtMs),
      wantsLimits: consensus.state.following != null,
      witnesses: () => witnessesOf(consensus.state, consensus.observations, selfId),
      unopened: this.#unopened,
      standstill: this.#standstill,
      lineage: consensus.state.reign?.primaryId === selfId ? consensus.state.reign.lineage : null,
      epoch: (consensus.state.following ?? consensus.state.reign)?.epoch,
      watches: workToWatch(this.#status, this.#running && this.#acting, beganAtMs - this.#awaited.sinceMs),
    };
    const seen = local === null ? WITNESS : await readLocalStatus(local, watch, wanted);
    if (seen.postgres.kind !== "unknown") this.#fencingState = seen.promises;
    const postgres = this.streaming.note(seen.postgres, this.#options.clock.nowMs());
    if (hasStarted(postgres)) this.#failedStarts.forget();
    if (postgres.kind === "stopped") this.#failedStarts.noteEnd(seen.fatal);
    const startProblem = seen.startProblem ?? this.#failedStarts.problem;
    const status: LocalStatus = { ...seen, postgres, promises: this.#fencingState, startProblem };
    if (status.postgres.kind === "standby" && status.postgres.walReceiver?.status === "streaming")
      this.#fetches = 0;
    this.#isOutOfSpace = status.lacksWalRoom === true || status.disks.some(({ isFull }) => isFull);
    if (local === null) {
      this.#publish(status, wait("witness"), cohortKnown);
      return Infinity;
    }
    // Half of it may have been seen before a plan was through: it would be begun again, and a clone replaced by another.
    if (performed !== this.#performed) return 0;
    const isStopping = this.#running?.plan.actions.some(endsServer) === true;
    this.#down.noteLook(postgres, consensus.state.reign?.primaryId === selfId, isStopping, beganAtMs);
    const takesConnections = status.postgres.kind === "standby" || status.postgres.kind === "primary";
    if (this.#isReloadOwed && takesConnections) await this.#reload(local);
    const nowMs = this.#options.clock.nowMs();
    if (status.postgres.kind !== "unknown") this.#backupClone.noteWork(status.work);
    const view: MemberView = {
      ...this.#seeCluster(nowMs),
      selfId,
      bootId: this.#options.bootId,
      isUnproven: this.#start.isUnproven(consensus, nowMs),
      postgres: status.postgres,
      promises: status.promises,
      needsClone: status.needsClone,
      hasAside: status.hasAside,
      ...status.data,
      ...status.told,
      walReach:
        status.walUntilLsn == null || primaryWal === null
          ? null
          : { untilLsn: status.walUntilLsn, ...primaryWal },
      timelineMark: status.timelineMark ?? null,
      isRefusedWal: this.streaming.isRefused(nowMs),
      isStarved: this.streaming.isStarved(nowMs),
      isArchiveOfNoHelp: this.#fetches >= FETCHES_MAX,
      hasStandbySignal: status.hasStandbySignal,
      lease: status.lease ?? null,
      ...this.#silence.note(status, beganAtMs, nowMs),
      isBeingStarted: this.#running?.plan.actions.some(({ kind }) => kind === "start") === true,
      waitsForDisk: status.postgres.kind === "unknown" && status.disks.length > 0,
      isDiskFull: status.disks.some(({ isFull }) => isFull),
      lacksWalRoom: status.lacksWalRoom === true,
      lacksLimits: lacksLimits(status, this.#checks?.told.limits),
      ...this.#failedStarts.seen,
      failedCopies: this.#copies.failures({ state: consensus.state, selfId }, nowMs),
      triedRemedy: this.#remedies.seen(nowMs),
      ...this.#backupClone.seen(this.#running !== null),
      ...this.#seeIsolation(status.postgres, nowMs),
      settingsHash: status.settingsHash,
      instance: status.instance,
      refusal: this.#checks?.refusalOf(status.instance) ?? null,
      takesAccess: status.access !== undefined,
      takesMembers: status.takesMembers !== false,
      takesPassword: status.takesPassword !== false,
      takesSites: status.takesSites !== false,
      hashSettings: local.hashSettings,
      knownAddresses: local.knownAddresses?.(),
      local: local.settings,
      avoidedUpstreamId: this.#upstream.avoidedId(nowMs),
      canCopySlots: status.canCopySlots === true,
      avoidsSlot: this.#slot.isAvoided(nowMs),
    };
    const facts = { gone: this.#watch.gone, disks: status.disks };
    const judged = this.#streams?.note(view, facts, nowMs) ?? view.postgres;
    this.#lastView = this.#replay.note({ ...view, postgres: judged }, nowMs);
    const plan = decideMember(this.#lastView);
    this.#remedies.noteLook(postgres, status.refusal !== undefined || view.refusal !== null);
    this.#upstream.note(this.#lastView, consensus.state.reign, nowMs);
    if (this.#slot.note(view, nowMs)) this.streaming.forgetRefusals();
    this.#backupClone.notePlan(plan);
    this.#copies.note(view, plan, status.work, nowMs);
    this.#publish({ ...status, postgres: judged }, plan, cohortKnown);
    if (mustSendClientsAway(view, plan)) void this.#clients?.sendAway();
    const delayMs = Math.min(
      this.#carryOut(plan, local),
      attentionMs(status, plan, consensus.state, this.#primary(), this.#options.clock.nowMs()),
      this.#isStreamEnding(postgres) ? SOON_MS : Infinity,
      this.#streams?.isInDoubt === true ? ATTENTIVE_MS : Infinity,
    );
    this.#deciding?.resolve(plan);
    this.#deciding = null;
    return delayMs;
  }

  /** The part of a view by which a primary finds that it is cut off. */
  #seeIsolation(postgres: LocalStatus["postgres"], nowMs: number) {
    const { consensus, selfId } = this.#options;
    const [{ leaderId, voterIds }, state] = [consensus.raft, consensus.state];
    const silence = this.#cutOff.look(leaderId !== null, postgres, nowMs);
    if (postgres.kind !== "primary" || leaderId !== null) return silence;
    const voters = state.members.filter(({ id }) => id !== selfId && voterIds.includes(id));
    // Programs that end close their connections in order. After a reset, or beside a silent stream, a refusal may come from a firewall.
    const ended = voters.filter(({ id }) => consensus.observations.get(id)?.hasHungUp === true);
    const names = new Set(state.members.map(({ id }) => standbyNameOf(state, id)));
    const hasStreams = [...postgres.standbys, ...this.#watch.gone].some(({ name }) => names.has(name));
    if (!hasStreams && this.#reason !== "cut-off") this.#voterPorts.ask(ended);
    return { ...silence, otherVoters: this.#voterPorts.seen(voters, nowMs) };
  }

  /** A switchover goes on once the primary shuts down and its streams have ended. That is long before its last process is gone. */
  #isStreamEnding(postgres: LocalStatus["postgres"]): boolean {
    const { reign, switchover } = this.#options.consensus.state;
    if (switchover === null || reign?.fence !== null) return false;
    // The look after the checkpoint decides on the stop.
    if (postgres.kind === "primary") return this.#acting === "stop" || this.#deciding !== null;
    const isStreaming = postgres.kind === "standby" && postgres.walReceiver !== null;
    // Its supervisor says so only once all senders have ended, that of a dead standby too. And an older leader does not read it.
    return isStreaming && this.#primary()?.status.postgres.kind !== "primary";
  }

  async #reload(local: LocalPostgres): Promise<void> {
    try {
      await perform({ kind: "reload" }, local);
      this.#isReloadOwed = false;
    } catch (error) {
      // It ended just now, or the supervisor is being restarted: the next turn sees, and still owes it.
      this.#options.log.warn("member.reload-failed", { error: String(error) });
    }
  }

  #watchPrimary(seen: Extract<ProbedStatus, { kind: "primary" }>): ReturnType<WatchPrimary> {
    const [{ spec }, nowMs] = [this.#options.consensus.state, this.#options.clock.nowMs()];
    const isEstablished = this.#watch.servingMs(seen, nowMs) >= patienceOf(spec).commitsMs;
    return {
      ...(isEstablished ? { isEstablished } : {}),
      synchronous: this.#synchronous.note(seen, this.#running?.plan.reason === "configuring"),
      ...this.#watch.observe(seen, nowMs, goneMsOf(spec)),
    };
  }

  /** Of which cohort the next look tells: a plan that was decided on an older one may still bring that one into effect. */
  #cohortKnown(): CohortName | null {
    const [oldest] = this.#decidedOn;
    return oldest === undefined ? this.#newestCohort() : oldest.cohort;
  }

  #newestCohort(): CohortName | null {
    const { reign } = this.#options.consensus.state;
    return reign === null ? null : newestCohort(reign);
  }

  /** The plan follows from the present spec: if it changes no settings, that spec is in force. */
  #noteSpec({ postgres }: LocalStatus, { actions }: Plan): void {
    const isRunning = postgres.kind === "primary" || postgres.kind === "standby";
    if (!isRunning && postgres.kind !== "witness") return;
    if (actions.some(({ kind }) => kind === "configure")) return;
    const { generation, specHistory } = this.#options.consensus.state;
    this.#specInForce = { generation, checksum: specHistory?.at(-1)?.checksum ?? null };
  }

  #publish(status: LocalStatus, plan: Plan, cohortKnown: CohortName | null): void {
    this.#noteSpec(status, plan);
    const { selfId, bootId, life, upgradedAtMs, version, release, consensus, hooks } = this.#options;
    const access = accessStatus(consensus.state, status);
    const nowMs = this.#options.clock.nowMs();
    const isInDoubt = this.#running !== null || this.#watch.isAnyMute || this.#checks?.isFailing === true;
    this.#rest.noteLook(status, plan, consensus, isInDoubt, nowMs);
    const { postgres, postmasterState, instance, refusal } = status;
    const checks = this.#checks?.consider(postgres, postmasterState, instance, refusal, {
      restingMs: this.#rest.isAtRest(nowMs) ? calmMsOf(consensus.state.spec.timing) : null,
      isPaused: this.#pause.isYoung(consensus.state, this.#primary(), nowMs),
      isPrimaryRefusing: this.#primary()?.status.checks?.refusal !== undefined,
      ...(consensus.state.reign?.primaryId === selfId && { primaryDisks: status.disks }),
    });
    const held = this.#retryLater.whyHeld(keyOf(plan), nowMs);
    const hasLastWords = plan.reason === "starting" && status.fatal !== undefined;
    const lastWords = hasLastWords ? `PostgreSQL has ended with ${status.fatal}` : undefined;
    const whyShut = status.postgres.kind === "standby" ? status.postgres.whyShut : undefined;
    if (plan.reason === "not-initialized") this.#failure = null;
    const detail =
      this.#failure ??
      held ??
      lastWords ??
      plan.detail ??
      whyShut ??
      access?.problem ??
      status.startProblem ??
      null;
    this.#sequence += 1;
    const reports = merge(this.#options.reports());
    if (reports.ending !== undefined && consensus.state.reign?.primaryId === selfId) this.#start.noteEnding();
    this.#status = {
      ...reports,
      memberId: selfId,
      bootId,
      life,
      sequence: this.#sequence,
      logIndex: consensus.appliedIndex,
      postgres: asAllUnderstand(status.postgres, consensus.state),
      promises: status.promises,
      isRebuilt: status.hasAside,
      ...status.data,
      work: status.work,
      ...this.#copies.status,
      reason: plan.reason,
      detail,
      leading: this.#options.leading(),
      version,
      ...(release === undefined ? {} : { release }),
      featureLevel: FEATURE_LEVEL,
      ...(upgradedAtMs === undefined ? {} : { upgradedAtMs }),
      postmasterState: status.postmasterState,
      ...this.#silence.status(nowMs),
      ...this.#leaseEnded,
      ...this.#start.status(status, this.#primary()?.status, nowMs),
      ...this.#down.status(nowMs),
      disks: status.disks,
      lease: status.lease ?? null,
      ...(cohortKnown === null ? {} : { cohortKnown }),
      ...(access === null ? {} : { access }),
      ...(this.#specInForce === null ? {} : { spec: this.#specInForce }),
      ...(status.postgresMajor == null ? {} : { postgresMajor: status.postgresMajor }),
      ...(checks === undefined ? {} : { checks }),
      ...this.#checks?.told,
      ...(status.startProblem === undefined ? {} : { startProblem: status.startProblem }),
      ...(status.instance === null ? {} : { instance: status.instance }),
      ...(hooks === null ? {} : { hooks: hooks.status }),
      ...(this.#isLeased() && status.stampMs !== null ? { leaseStampMs: status.stampMs } : {}),
    };
    if (status.postgres.kind !== "primary") {
      this.#synchronous.forget();
      this.#watch.forget();
    }
    this.#noteReason(plan, status.postgres.kind, detail);
    hooks?.tellRole(servedRole(consensus.state, this.#status));
    hooks?.tellChanges(primaryChanges(consensus.state));
    consensus.publish(this.#status);
  }

  #noteReason({ reason }: Plan, postgres: string, detail: string | null): void {
    const was = this.#reason;
    if (reason !== was)
      this.#options.log.info("member.decided", { text: REASONS[reason], reason, was, postgres, detail });
    this.#reason = reason;
  }

  /** This member reigns, or is about to, and only under a lease. */
  #isLeased(): boolean {
    const { state } = this.#options.consensus;
    const { reign } = state;
    return reign?.primaryId === this.#options.selfId && reign.fence === null && needsLease(state);
  }

  /** Begins the plan unless something else runs. @returns milliseconds until the next look. */
  #carryOut(plan: Plan, local: LocalPostgres): number {
    const paceMs = this.#paceMs(plan);
    if (plan.actions.length === 0) return paceMs;
    const waitedMs = this.#options.clock.nowMs() - this.#awaited.sinceMs;
    if (this.#running !== null && !mayOvertake(plan, this.#running.plan, this.#acting, waitedMs))
      return BUSY_MS;
    const key = keyOf(plan);
    const delayMs = this.#retryLater.delayMs(key, this.#options.clock.nowMs());
    if (delayMs > 0) return Math.min(delayMs, paceMs);
    const promise = this.#perform(plan, key, local).finally(() => {
      if (this.#running?.promise === promise) this.#running = null;
      this.wake();
    });
    this.#running = { plan, promise };
    return BUSY_MS;
  }

  /** Milliseconds until the next look. */
  #paceMs({ reason, pace }: Plan): number {
    const nowMs = this.#options.clock.nowMs();
    const isNew = reason !== this.#awaited.reason || pace !== this.#awaited.pace;
    if (isNew) this.#awaited = { reason, pace, sinceMs: nowMs };
    return expectingMs(pace, nowMs - this.#awaited.sinceMs);
  }

  /** Whether another look, at the present state, gives the same plan, and nothing has overtaken the plan. */
  async #isDecidedAgain(plan: Plan, key: string): Promise<boolean> {
    this.#deciding ??= Promise.withResolvers();
    this.#loop.wake();
    const decided = await this.#deciding.promise;
    return keyOf(decided) === key && this.#running?.plan === plan;
  }

  async #perform(plan: Plan, key: string, local: LocalPostgres): Promise<void> {
    const { log, clock } = this.#options;
    const startedAtMs = clock.nowMs();
    const decidedOn = { cohort: this.#newestCohort() };
    this.#decidedOn.add(decidedOn);
    let current: Action["kind"] | null = null;
    let failure: string | null = null;
    const performStep = performerOf(plan.actions, local, log);
    try {
      for (const action of plan.actions) {
        // What came before it may have taken minutes, and the stop may no longer be wanted.
        if (current !== null && endsServer(action) && !(await this.#isDecidedAgain(plan, key))) break;
        current = action.kind;
        if (this.#running === null || this.#running.plan === plan) this.#acting = current;
        if (endsServer(action)) this.#down.noteStop(clock.nowMs());
        const step = () => this.#copies.perform(action, () => performStep(action));
        await this.#backupClone.perform(action, local, step);
        // Other data: what the old could not do says nothing of it.
        if (action.kind === "clone") {
          this.#failedStarts.forget();
          this.#fetches = 0;
        }
        if (action.kind === "fetch-wal") this.#fetches += 1;
        if (action.kind === "restart-in-place") this.#leaseEnded = {};
        if (action.kind === "reload") this.#checks?.noteReload();
      }
      this.#failure = null;
      this.#remedies.noteDone(plan, clock.nowMs());
      log.info("member.acted", {
        reason: plan.reason,
        actions: plan.actions.map(({ kind }) => kind).join(","),
        durationMs: Math.round(clock.nowMs() - startedAtMs),
      });
    } catch (error) {
      // Not fatal: the next look sees the result, and decides anew.
      failure = messageOf(error);
      this.#failure = failure;
      this.#isReloadOwed = true;
      if (saysOfArchive(error)) this.#fetches = FETCHES_MAX;
      log.warn("member.action-failed", { reason: plan.reason, action: current, error: failure });
    }
    this.#decidedOn.delete(decidedOn);
    this.#performed += 1;
    this.#lastView = null;
    this.#retryLater.done(key, clock.nowMs(), clock.nowMs() - startedAtMs, failure);
  }
}

function merge(reports: readonly Reports[]): Partial<MemberStatus> {
  const merged: Record<string, unknown> = {};
  for (const each of reports)
    for (const [field, value] of Object.entries(each)) if (value != null) merged[field] = value;
  return merged;
}

const WITNESS: LocalStatus = { ...NOTHING_SEEN, postgres: { kind: "witness" } };
