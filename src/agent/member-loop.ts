/**
 * The member's loop. Each iteration checks the local PostgreSQL, decides on a plan with `decideMember`,
 * publishes the member's status, and starts the plan. An event or a timer starts the next iteration.
 *
 * An iteration never waits for a condition to come true. A plan runs in the background, so the member keeps
 * reporting during long work such as a clone. Only one plan runs at a time, unless a more urgent one, such as
 * a pledge, may overtake it (`mayOvertake`).
 *
 * A failed plan is not resumed. The next check observes the result, and the decision is made again.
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

/**
 * The fields that one source contributes to the member's status. A field that is null or undefined is
 * omitted.
 */
export type Reports = { readonly [Field in keyof MemberStatus]?: MemberStatus[Field] | null | undefined };

export interface MemberLoopOptions extends Omit<OwnMember, "status" | "newId"> {
  readonly bootId: string;
  /** A number that increases with each start of the member's process. */
  readonly life: number;
  /** When this host first ran a release with the current feature level. See `MemberStatus`. */
  readonly upgradedAtMs?: number;
  readonly version: string;
  /** The version and commit of the binary. */
  readonly release?: string;
  /** Returns the last decision of this member's leader loop, or null if this member is not the leader. */
  readonly leading: () => MemberStatus["leading"];
  /** The local PostgreSQL. Null on a witness. */
  readonly local: LocalPostgres | null;
  /** The hook programs of this host. Null if none are configured. */
  readonly hooks: HooksPort | null;
  /** Returns the parts of the member's status that come from other loops and components. */
  readonly reports: () => readonly Reports[];
}

/**
 * After this many fetches from the archive without streaming, the archive is considered of no help. If the
 * primary removes WAL faster than a standby can fetch it, the standby has to be cloned.
 */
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
  /**
   * The fencing state that the supervisor reported last. Its epochs never decrease, so it remains valid while
   * the supervisor does not answer.
   */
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
  /** How often WAL was fetched from the archive since this standby last streamed. */
  #fetches = 0;
  /**
   * Whether PostgreSQL may not have read the settings that are on disk. An earlier member process or a failed
   * plan may have written them without a reload.
   */
  #isReloadOwed = true;
  #reign: ReignSeen = NO_REIGN_SEEN;
  /**
   * For each running plan, oldest first, the version of the synchronous standbys that was the newest when the
   * plan was decided.
   */
  readonly #decidedOn = new Set<{ readonly cohort: CohortName | null }>();
  /** Resolves with the plan that the next iteration decides on. Null while nothing waits for that plan. */
  #deciding: PromiseWithResolvers<Plan> | null = null;
  /** How many plans have finished, successfully or not. */
  #performed = 0;
  #failure: string | null = null;
  #awaited: { readonly reason: string; readonly pace: Pace; readonly sinceMs: number } = {
    reason: "",
    pace: "calm",
    sinceMs: 0,
  };
  /** The kind of the action that the running plan is carrying out. */
  #acting: Action["kind"] | null = null;
  #reason = "";
  #specInForce: SpecInForce | null = null;
  #sequence = 0;
  readonly #start = new StartWatch();
  #status: MemberStatus | null = null;
  #turnedAtMs: number | null = null;
  /**
   * The view on which the last decision was based. Null if a plan or an event of the supervisor may have
   * changed PostgreSQL since.
   */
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

  /** When the last iteration finished, by the monotonic clock. Null before the first iteration. */
  get turnedAtMs(): number | null {
    return this.#turnedAtMs;
  }

  /**
   * Passes a lease that the leader has granted on to the supervisor, which enforces it. The grant contains
   * this member's own timestamp, which the leader has confirmed.
   */
  async takeLease({ epoch, stampMs, durationMs }: LeaseGrant): Promise<void> {
    const { local, log } = this.#options;
    if (local === null) return;
    const response = await local.supervisor.request({ kind: "extend-lease", epoch, stampMs, durationMs });
    if (!response.ok) log.warn("member.lease-refused", { epoch, code: response.code, why: response.message });
    // A promotion may be waiting for this lease.
    if (this.#awaited.reason === "waiting-for-lease") this.#loop.wake();
  }

  /**
   * Ends the idle state and starts an iteration, for example because another loop has an update for the
   * status.
   */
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

  /**
   * Wakes the loop if a change in consensus matters: a new cluster state, another leader, a connection that
   * opened or closed, or a change in the primary's status. Heartbeats and WAL positions do not wake it.
   */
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

  /**
   * Starts a standby's step of a failover from the last view, without waiting for another check. That is safe
   * because a check is always older than its plan, so no guarantee depends on the age of the check.
   * @returns whether a plan was started.
   */
  #actOnLastLook(): boolean {
    const { local, clock } = this.#options;
    if (local === null || this.#lastView?.postgres.kind !== "standby" || this.#running !== null) return false;
    const plan = decideMember({ ...this.#lastView, ...this.#seeCluster(clock.nowMs()) });
    if (!isFailoverStep(plan)) return false;
    this.#noteReason(plan, "standby", plan.detail);
    this.#carryOut(plan, local);
    return this.#running !== null;
  }

  /** Returns the part of a `MemberView` that comes from consensus, and needs no check of PostgreSQL. */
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

  /**
   * Returns the position of the oldest WAL that the primary still has, with its epoch. In a standby cluster,
   * the member that feeds this one takes the primary's role. Null if the position is unknown.
   */
  #primaryWal(): Omit<WalReach, "untilLsn"> | null {
    const { consensus, selfId } = this.#options;
    const { state, observations } = consensus;
    if (state.following != null) return feederWal({ state, observations, selfId });
    const status = this.#primary()?.status;
    if (status?.postgres.kind !== "primary" || status.postgres.walFromLsn === undefined) return null;
    return { primaryFromLsn: status.postgres.walFromLsn, epoch: status.promises.walEpoch };
  }

  /**
   * Runs one iteration: check, decide, publish, act.
   * @returns the longest delay before the next iteration, in milliseconds.
   */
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
    // A plan has finished during the check, so part of the status may predate its effect, and the check is
    // repeated. Otherwise the same plan would start again, and a finished clone would be replaced by another.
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

  /**
   * Returns the part of a `MemberView` from which a primary detects that it is cut off by a network
   * partition.
   */
  #seeIsolation(postgres: LocalStatus["postgres"], nowMs: number) {
    const { consensus, selfId } = this.#options;
    const [{ leaderId, voterIds }, state] = [consensus.raft, consensus.state];
    const silence = this.#cutOff.look(leaderId !== null, postgres, nowMs);
    if (postgres.kind !== "primary" || leaderId !== null) return silence;
    const voters = state.members.filter(({ id }) => id !== selfId && voterIds.includes(id));
    // Only the ports of voters that have closed their connection in an orderly way are probed, since a
    // program that exits does so. After a reset, or while a member's WAL stream remains, a refused connection
    // may come from a firewall.
    const ended = voters.filter(({ id }) => consensus.observations.get(id)?.hasHungUp === true);
    const names = new Set(state.members.map(({ id }) => standbyNameOf(state, id)));
    const hasStreams = [...postgres.standbys, ...this.#watch.gone].some(({ name }) => names.has(name));
    if (!hasStreams && this.#reason !== "cut-off") this.#voterPorts.ask(ended);
    return { ...silence, otherVoters: this.#voterPorts.seen(voters, nowMs) };
  }

  /**
   * Checks whether a switchover is about to close the WAL streams, so that the member should check rapidly.
   * The switchover continues once the primary is shutting down and its streams have closed, which is long
   * before its last process exits.
   */
  #isStreamEnding(postgres: LocalStatus["postgres"]): boolean {
    const { reign, switchover } = this.#options.consensus.state;
    if (switchover === null || reign?.fence !== null) return false;
    // The check that follows the checkpoint decides whether to stop the primary, so the stop may start at any
    // moment.
    if (postgres.kind === "primary") return this.#acting === "stop" || this.#deciding !== null;
    const isStreaming = postgres.kind === "standby" && postgres.walReceiver !== null;
    // The standby must report the end of its stream itself. The primary's supervisor reports it only once all
    // WAL senders have exited, including that of a dead standby, and a leader of an older release does not
    // read that report.
    return isStreaming && this.#primary()?.status.postgres.kind !== "primary";
  }

  async #reload(local: LocalPostgres): Promise<void> {
    try {
      await perform({ kind: "reload" }, local);
      this.#isReloadOwed = false;
    } catch (error) {
      // PostgreSQL has just exited, or the supervisor is being restarted. The reload remains pending for a
      // later iteration.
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

  /**
   * Returns the version of the synchronous standbys that the next status is about. While plans run, that is
   * the version known to the oldest plan, because that plan may still put its version into effect.
   */
  #cohortKnown(): CohortName | null {
    const [oldest] = this.#decidedOn;
    return oldest === undefined ? this.#newestCohort() : oldest.cohort;
  }

  #newestCohort(): CohortName | null {
    const { reign } = this.#options.consensus.state;
    return reign === null ? null : newestCohort(reign);
  }

  /**
   * Records the current spec as in effect if the plan changes no settings, since the plan was derived from
   * that spec.
   */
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

  /** Checks whether this member is the appointed primary of an unfenced epoch, and needs a lease to run. */
  #isLeased(): boolean {
    const { state } = this.#options.consensus;
    const { reign } = state;
    return reign?.primaryId === this.#options.selfId && reign.fence === null && needsLease(state);
  }

  /**
   * Starts the plan in the background, unless a plan that it may not overtake is running, or its retry is
   * delayed.
   * @returns the milliseconds until the next check.
   */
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

  /**
   * Returns the milliseconds until the next check, from the plan's pace and from how long the plan has had
   * its reason.
   */
  #paceMs({ reason, pace }: Plan): number {
    const nowMs = this.#options.clock.nowMs();
    const isNew = reason !== this.#awaited.reason || pace !== this.#awaited.pace;
    if (isNew) this.#awaited = { reason, pace, sinceMs: nowMs };
    return expectingMs(pace, nowMs - this.#awaited.sinceMs);
  }

  /**
   * Waits for the next iteration. Returns whether that iteration, with a fresh check and the current state,
   * decides on the same actions, and no other plan has overtaken this one.
   */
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
        // The earlier actions may have taken minutes, so the server is stopped only if a fresh decision still
        // asks for that.
        if (current !== null && endsServer(action) && !(await this.#isDecidedAgain(plan, key))) break;
        current = action.kind;
        if (this.#running === null || this.#running.plan === plan) this.#acting = current;
        if (endsServer(action)) this.#down.noteStop(clock.nowMs());
        const step = () => this.#copies.perform(action, () => performStep(action));
        await this.#backupClone.perform(action, local, step);
        // After a clone, the failures of the old data are no evidence about the new data.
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
      // A failed action is not fatal: the next iteration observes the result and decides again.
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
