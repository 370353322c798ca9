/**
 * Keeps this host's PgBouncer running with the settings and the pause that the member last requested
 * (`roadmap/0023-pooler.md`). On a host without a pooler it is idle.
 *
 * A loop runs each second, and at once after a change. Each iteration starts PgBouncer if necessary, lets
 * `PoolerController` bring it into the requested state, and decides whether its port stays open.
 *
 * PgBouncer outlives the member and the supervisor. If the member is unresponsive, this class ends a pause as
 * soon as exactly one server accepts writes, and routes clients to that server. It never chooses a primary.
 */

import type { Clock } from "../../base/clock.ts";
import { isSameJson } from "../../base/json-hash.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { type OtherPoolers, WHY_CLOSED } from "../../cluster/pooler/listening.ts";
import {
  POOLS_MAX,
  type Pool,
  type PooledServer,
  type PooledTransaction,
  type PoolerReport,
  type PoolerSettings,
} from "../../cluster/pooler/pooler.ts";
import { trustIdOf } from "../../cluster/pooler/server-trust.ts";
import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import { findPgBouncer } from "../../postgres/pooler/pgbouncer.ts";
import { loginEnvironment } from "../../postgres/pooler/render-pooler.ts";
import { signalProcess } from "../../system/own-processes.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";
import { PauseDeadlines } from "./pause-clock.ts";
import type { PoolRenewal } from "./pool-renewal.ts";
import { type PoolerLogin, probeServer } from "./pooler-check.ts";
import { PoolerConsole, poolerSocketOf } from "./pooler-console.ts";
import { PoolerController } from "./pooler-controller.ts";
import { PoolerFiles, type PoolerStartOptions } from "./pooler-files.ts";
import { PoolerPort } from "./pooler-port.ts";
import { PoolerProcess } from "./pooler-process.ts";
import { ALL_LOGINS } from "./read-only-watch.ts";

export interface PoolerManagerOptions {
  readonly paths: StatePaths;
  readonly installation: { readonly binDirectory: string };
  readonly clock: Clock;
  readonly log: Log;
}

const READERS_ONLY_PROBLEM =
  "it serves only read-only clients, and does not respond to the others, so that they try another pooler";

const LOOP_INTERVAL_MS = 1_000;
/**
 * The backoff for restarts. A PgBouncer that keeps exiting is restarted after twice the previous delay, from
 * `first` up to `last`. The delay starts over after `forgottenAfter` without a failure.
 */
const RESTART_BACKOFF_MS = { first: 100, last: 10_000, forgottenAfter: 60_000 };
/** The member is considered gone if it has sent nothing for the pause timeout plus this time. */
const MEMBER_TIMEOUT_MARGIN_MS = 2_000;

export class PoolerManager {
  readonly #options: PoolerManagerOptions;
  readonly #files: PoolerFiles;
  readonly #process: PoolerProcess;
  readonly #pause: PauseDeadlines;
  readonly #port: PoolerPort;
  readonly #counts = { pauses: 0, expiredPauses: 0, crashes: 0 };
  #settings: PoolerSettings | null = null;
  #settingsId: string | null = null;
  #memberContactAtMs = 0;
  /** The state of the other poolers, as the member last reported it. */
  #otherPoolers: OtherPoolers = "fail";
  #isFenced = false;
  #isCutOff = false;
  /** Null while PgBouncer does not run or the loop is suspended. */
  #controller: PoolerController | null = null;
  /** Why the last iteration has failed, or null if it has not. */
  #problem: string | null = null;
  /** Why PgBouncer failed to start or has exited. Null once it runs as requested. */
  #startProblem: string | null = null;
  #failedStarts = { count: 0, atMs: 0, retryAtMs: 0 };
  #runningLoop: Promise<void> | null = null;
  #isIterationPending = false;
  #timer: Timer | undefined;
  #isSearchingPrimary = false;
  #isSuspended = false;
  #isWithdrawn = false;
  #gracefulStop: Promise<void> | null = null;

  /**
   * Adopts the PgBouncer of an earlier supervisor. That PgBouncer's configuration is not changed until the
   * member sends settings, but a pause is ended.
   */
  constructor(options: PoolerManagerOptions) {
    const { paths, clock } = options;
    const { poolerDirectory: directory, poolerLogFile: logFile } = paths;
    this.#options = options;
    this.#files = new PoolerFiles(paths);
    this.#process = new PoolerProcess({
      directory,
      logFile,
      clock,
      onCrash: (lastErrors) => this.#onCrash(lastErrors),
    });
    this.#pause = new PauseDeadlines(clock);
    this.#process.adopt();
    this.#port = new PoolerPort(
      this.#process.running !== null && this.#files.start?.isClosed === true,
      options,
    );
    this.#wake();
  }

  get report(): PoolerReport {
    const {
      pools = [],
      version = null,
      loadedSettings = null,
      isPaused = false,
      check,
    } = this.#controller ?? {};
    const budget = this.#controller?.budget.use ?? null;
    const sum = (countOf: (pool: Pool) => number) => pools.reduce((total, pool) => total + countOf(pool), 0);
    const problem = this.#problem ?? this.#startProblem;
    const turnedAway = this.#controller?.access.turnedAway ?? [];
    const verdict = check?.verdict ?? { state: problem === null ? "starting" : "down" };
    return {
      ...(isPaused ? { state: "paused" } : verdict),
      ...(problem === null ? {} : { problem }),
      ...this.#closedPortReport(problem),
      ...(check?.hasFailed === true ? { hasFailed: true } : {}),
      ...(this.#port.hasNoReaders ? { hasNoReaders: true } : {}),
      ...(version === null ? {} : { version }),
      ...(turnedAway.length === 0 ? {} : { turnedAway }),
      ...(loadedSettings === null
        ? {}
        : {
            primary: loadedSettings.primary.member,
            standby: loadedSettings.standby.member,
            spec: loadedSettings.spec,
            rulesRevision: loadedSettings.rulesRevision,
            trustId: trustIdOf(loadedSettings.access),
          }),
      clients: sum((pool) => pool.activeClients + pool.waitingClients),
      waiting: sum((pool) => pool.waitingClients),
      ...(budget === null ? {} : { budget }),
      settingsId: this.#settingsId,
      pools: pools.slice(0, POOLS_MAX),
      counts: { ...this.#counts },
    };
  }

  /**
   * Returns the fields that override the report while the pooler is withdrawn, or its port is closed or open
   * only for readers.
   */
  #closedPortReport(problem: string | null): Partial<PoolerReport> {
    if (this.#isWithdrawn) return { state: "closed", closedFor: "ending", problem: WHY_CLOSED.ending };
    const withCause = (why: string) =>
      [why, problem ?? this.#controller?.check.whyFailed].filter((each) => each != null).join("; ");
    if (this.#port.holdsWriters && this.#controller?.isPaused === false)
      return { state: "failing", problem: withCause(READERS_ONLY_PROBLEM) };
    const isDown = this.#process.running === null && problem !== null;
    if (this.#files.start?.isClosed !== true || isDown) return {};
    const { closedFor } = this.#port;
    if (closedFor === null) return { state: problem === null ? "starting" : "down" };
    return { state: "closed", closedFor, problem: withCause(WHY_CLOSED[closedFor]) };
  }

  /**
   * The object that replaces server connections, or null if PgBouncer does not run.
   * @throws {Error} if PgBouncer runs, but this supervisor does not control it at the moment.
   */
  get renewal(): PoolRenewal | null {
    if (this.#controller === null && this.#process.running !== null)
      throw new Error("PgBouncer runs, but the supervisor does not control it yet");
    return this.#controller?.renewal ?? null;
  }

  /**
   * Stores the settings and the pause that the member requests, and returns at once. Later reports show the
   * result.
   */
  applyRequest({
    settings,
    settingsId,
    pause,
    others,
    isFenced,
    isCutOff,
  }: SupervisorRequest<"keep-pooler">): void {
    if (settings === undefined && settingsId !== this.#settingsId) return;
    const previousPause = this.#pause.activePause;
    if (settings !== undefined) this.#settings = settings;
    this.#settingsId = settingsId;
    this.#memberContactAtMs = this.#options.clock.nowMs();
    if (isFenced === true && !this.#isFenced)
      this.#controller?.check.readOnly.record([ALL_LOGINS], this.#memberContactAtMs);
    [this.#otherPoolers, this.#isFenced] = [others, isFenced === true];
    if (isCutOff === true && !this.#isCutOff) this.#wake();
    this.#isCutOff = isCutOff === true;
    this.#pause.request(pause);
    const { activePause } = this.#pause;
    if (previousPause === null && activePause !== null && activePause.isPlanned !== true)
      this.#controller?.pauseAtOnce();
    // The loop is also woken for an ongoing pause, whose deadline may have changed.
    if (settings !== undefined || activePause !== null || previousPause !== null) this.#wake();
  }

  /**
   * Reads the pools again, so that the report includes the clients that have connected since the last
   * iteration.
   */
  async readPools(): Promise<void> {
    await this.#controller?.readPools();
  }

  /** Drains the pooler as `PoolerController.drain` does. A PgBouncer that does not run has no transactions. */
  async drain(request: SupervisorRequest<"drain-pooler">): Promise<readonly PooledTransaction[]> {
    return (await this.#controller?.drain(request)) ?? [];
  }

  /** Stops PgBouncer and removes its files, because the host is not to have a pooler any more. */
  async remove(): Promise<void> {
    await this.stop();
    await this.#files.remove();
    [this.#settings, this.#settingsId, this.#problem, this.#startProblem] = [null, null, null, null];
    this.#isSuspended = false;
  }

  /**
   * Withdraws the pooler because its host is shutting down. The pooler is reported as closed, but serves the
   * clients that still connect. A PgBouncer that does not run is not started.
   *
   * @param isWithdrawn false if the shutdown was cancelled.
   * @returns whether PgBouncer runs.
   */
  withdraw(isWithdrawn: boolean): boolean {
    this.#isWithdrawn = isWithdrawn;
    // The loop resumes only after `stopGracefully` has completed, because the next PgBouncer needs the files and the
    // port of the one that is stopping.
    const resumeLoop = () => this.#isWithdrawn || this.resumeLoop();
    if (!isWithdrawn) void Promise.allSettled([this.#gracefulStop]).then(resumeLoop);
    return this.#process.running !== null;
  }

  /**
   * Stops PgBouncer like `stop`, but disconnects each session as soon as its transaction has ended.
   * @throws {Error} if the sessions had to be cut off instead.
   */
  stopGracefully(withinMs: number): Promise<void> {
    this.#gracefulStop = this.#stopGracefully(withinMs);
    return this.#gracefulStop;
  }

  async #stopGracefully(withinMs: number): Promise<void> {
    await this.suspendLoop();
    const [{ running }, { start }] = [this.#process, this.#files];
    if (running === null || start === null) return;
    const adminConsole = new PoolerConsole(poolerSocketOf(running, start.listen.port), this.#options.clock);
    const problem = await adminConsole.closeBetweenTransactions().then(() => null, messageOf);
    const stopped = this.#process.stop(problem === null ? withinMs : undefined);
    // An error is ignored, because the console fails when PgBouncer has exited. If the console fails earlier,
    // the stop still has its own timeout.
    await Promise.allSettled([
      adminConsole.waitUntilUnused(withinMs).then(() => signalProcess(running, "SIGQUIT")),
    ]);
    adminConsole.close();
    await stopped;
    if (problem !== null) throw new Error(problem);
  }

  /** Suspends the loop as `suspendLoop` does, and stops PgBouncer. */
  async stop(): Promise<void> {
    await this.suspendLoop();
    await this.#process.stop();
  }

  /**
   * Suspends the loop until `resumeLoop` is called, so that another supervisor can take over. PgBouncer keeps
   * running, and is resumed if it was paused.
   */
  async suspendLoop(): Promise<void> {
    this.#isSuspended = true;
    clearTimeout(this.#timer);
    await this.#runningLoop;
    this.#closeController();
  }

  resumeLoop(): void {
    this.#isSuspended = false;
    this.#wake();
  }

  /** Releases PgBouncer, which keeps running, before this process exits. */
  async close(): Promise<void> {
    await this.suspendLoop();
    this.#process.release();
  }

  #wake(): void {
    this.#isIterationPending = true;
    if (this.#runningLoop !== null || this.#isSuspended) return;
    clearTimeout(this.#timer);
    this.#runningLoop = this.#runLoop();
  }

  async #runLoop(): Promise<void> {
    const { clock, log } = this.#options;
    do {
      this.#isIterationPending = false;
      const problem = await this.#iterate().then(() => null, messageOf);
      if (problem !== null && problem !== this.#problem) log.warn("supervisor.pooler.problem", { problem });
      this.#problem = problem;
    } while (this.#isIterationPending && !this.#isSuspended);
    this.#runningLoop = null;
    if (this.#isSuspended || (this.#settings === null && this.#process.running === null)) return;
    const dueTimesMs = [this.#failedStarts.retryAtMs, this.#controller?.formerServerCleanupAtMs ?? 0];
    const delays = [...dueTimesMs.map((atMs) => atMs - clock.nowMs()), this.#pause.remainingMs];
    // The extra millisecond allows for a timer that fires a little early.
    this.#timer = setTimeout(
      () => this.#wake(),
      1 + Math.min(LOOP_INTERVAL_MS, ...delays.filter((ms) => ms > 0)),
    );
  }

  async #iterate(): Promise<void> {
    if (this.#settings !== null) await this.#ensureRunning(this.#settings);
    const [{ running }, { start }] = [this.#process, this.#files];
    if (running === null || start === null) return;
    const { clock, log, paths } = this.#options;
    this.#controller ??= new PoolerController({
      ...{ process: running, port: start.listen.port, logFile: paths.poolerLogFile, clock, log },
      ...{ pause: this.#pause, files: this.#files, counts: this.#counts },
      settings: () => this.#settings,
      onPrimaryLost: () => this.#onPrimaryLost(),
      wake: () => this.#wake(),
    });
    const controller = this.#controller;
    await controller.step();
    if (controller === this.#controller && this.#isRunningAsRequested) this.#startProblem = null;
    if (this.#settings === null || controller !== this.#controller) return;
    this.#followPrimaryWithoutMember(controller, this.#settings);
    await this.#updatePort(controller, this.#settings);
  }

  /**
   * Decides whether the port is open, closed, or open only for readers. The next iteration applies a change.
   */
  async #updatePort(controller: PoolerController, settings: PoolerSettings): Promise<void> {
    const { check } = controller;
    if (check.hasFailed) void check.diagnoseFailure(this.#login(settings, settings.primary));
    const isPaused = controller.isPaused || this.#pause.activePause !== null;
    const others = this.#isMemberGone(settings) ? null : this.#otherPoolers;
    const isCutOff = others !== null && this.#isCutOff;
    const wasClosed = this.#port.closedFor !== null;
    const decision = this.#port.decide({
      settings,
      check,
      isPaused,
      isCutOff,
      others,
      hasReaders: controller.hasHadReaders,
    });
    if (this.#files.recordWriterHold(this.#port.holdsWriters) || decision?.listens === wasClosed)
      this.#wake();
    // Writers are disconnected, because neither a read-only server nor an unreachable one closes a connection,
    // whereas a new connection tries the other poolers first.
    const isReadOnly = typeof check.outcome === "object" && check.outcome.kind === "read-only";
    if (this.#port.isNewlyLast && (isCutOff || isReadOnly))
      await controller.disconnectWriters(
        "their server is read-only or unreachable, and another pooler may serve",
      );
  }

  #isMemberGone({ spec }: PoolerSettings): boolean {
    return (
      this.#options.clock.nowMs() - this.#memberContactAtMs > spec.pauseTimeoutMs + MEMBER_TIMEOUT_MARGIN_MS
    );
  }

  #startOptionsFor({ host: { program, listen } }: PoolerSettings): PoolerStartOptions {
    return { program, listen, ...(this.#port.closedFor === null ? {} : { isClosed: true }) };
  }

  get #isRunningAsRequested(): boolean {
    const wantedOptions = this.#settings === null ? this.#files.start : this.#startOptionsFor(this.#settings);
    return (
      this.#process.running !== null && wantedOptions !== null && isSameJson(wantedOptions, this.#files.start)
    );
  }

  /**
   * Starts PgBouncer if it does not run. Restarts it if its program or its address has changed, or if its
   * port is to be opened or closed.
   */
  async #ensureRunning(settings: PoolerSettings): Promise<void> {
    const { clock, log } = this.#options;
    const { program, listen } = settings.host;
    if (this.#isRunningAsRequested || this.#isWithdrawn || clock.nowMs() < this.#failedStarts.retryAtMs)
      return;
    try {
      const pgBouncer = await findPgBouncer(program, process.env["PATH"] ?? "");
      if (!pgBouncer.ok) throw new Error(pgBouncer.error);
      this.#closeController();
      // On a host that is cut off, no transaction can commit, and a pooled session would go on reading old rows.
      const mayFinishWork = this.#files.start?.isClosed !== true && !this.#isCutOff;
      const isFirstStart = this.#files.start === null;
      this.#files.recordStart(this.#startOptionsFor(settings), settings);
      this.#files.recordWriterHold(this.#port.holdsWriters);
      await (mayFinishWork ? this.#process.stop() : this.#process.stop(0));
      await this.#files.write(this.#settings ?? settings);
      this.#process.start(pgBouncer.value.program, listen);
      log.info("supervisor.pooler.started", {
        ...pgBouncer.value,
        ...(isFirstStart && { hint: OUTDATED_HAPROXY_NOTICE }),
      });
    } catch (error) {
      this.#delayStart();
      const problem = messageOf(error);
      if (problem !== this.#startProblem) log.warn("supervisor.pooler.not-started", { problem });
      this.#startProblem = problem;
    }
  }

  /**
   * Looks for the primary while the member is unresponsive, because nobody else then informs the pooler that
   * a switchover or failover is over, or where the primary is. The supervisor chooses no primary: it only
   * finds the one server that accepts writes.
   */
  #followPrimaryWithoutMember(controller: PoolerController, settings: PoolerSettings): void {
    const { log } = this.#options;
    const isMemberGone = () => this.#isMemberGone(settings);
    if (this.#isSearchingPrimary || !isMemberGone() || !(controller.isPaused || controller.check.hasFailed))
      return;
    this.#isSearchingPrimary = true;
    void this.#findPrimary(settings).then((primary) => {
      this.#isSearchingPrimary = false;
      if (primary === null || !isMemberGone() || settings !== this.#settings) return;
      if (primary.member !== settings.primary.member) {
        log.warn("supervisor.pooler.follows-alone", { primary: primary.member });
        [this.#settings, this.#settingsId] = [{ ...settings, primary }, null];
      } else if (!controller.isPaused) return;
      this.#pause.expire();
      this.#wake();
    });
  }

  /**
   * Pauses the pooler at once when its idle session to the primary is closed, because the primary may have
   * crashed.
   */
  #onPrimaryLost(): void {
    const settings = this.#settings;
    if (settings === null || this.#isSuspended || this.#pause.activePause !== null) return;
    // A pooler that serves only readers lost the primary long ago. A pause would stop the writers' logins
    // from being held, and writers would get errors again.
    if (this.#port.holdsWriters) return;
    // A paused pooler passes its health check, so one that is cut off would attract writers again.
    // A fenced primary ends that idle session on purpose.
    if (this.#isFenced || (this.#port.isLast && this.#isCutOff)) return;
    this.#pause.startOwnPause();
    this.#controller?.pauseAtOnce();
    this.#wake();
    // Somebody may have terminated only the idle session. So the pause ends if the primary still answers.
    void probeServer(settings, this.#login(settings, settings.primary)).then((probeResult) => {
      if (probeResult === "other") return;
      this.#pause.endOwnPause();
      this.#wake();
    });
  }

  /**
   * Returns the one server that accepts writes, as a driver with all hosts in its connection string would
   * find it. Returns null if no server or more than one accepts writes.
   */
  async #findPrimary(settings: PoolerSettings): Promise<PooledServer | null> {
    const logins = settings.servers.map((server) => this.#login(settings, server));
    const answers = await Promise.all(logins.map((login) => probeServer(settings, login)));
    const [writable = null, second] = settings.servers.filter(
      (_server, index) => answers[index] === "writable",
    );
    return second === undefined ? writable : null;
  }

  #login(settings: PoolerSettings, server: PooledServer): PoolerLogin {
    const login = loginEnvironment(settings, server, this.#files.directory);
    return { binDirectory: this.#options.installation.binDirectory, session: { kind: "pooler", login } };
  }

  #onCrash(lastWords: string): void {
    this.#counts.crashes += 1;
    this.#startProblem = `PgBouncer has exited, and is being restarted: ${lastWords}`;
    this.#options.log.warn("supervisor.pooler.ended", { lastWords });
    this.#closeController();
    this.#delayStart();
    this.#wake();
  }

  #delayStart(): void {
    const atMs = this.#options.clock.nowMs();
    const previous = this.#failedStarts;
    const count = atMs - previous.atMs < RESTART_BACKOFF_MS.forgottenAfter ? previous.count + 1 : 1;
    const retryAtMs = atMs + Math.min(RESTART_BACKOFF_MS.first * 2 ** (count - 1), RESTART_BACKOFF_MS.last);
    this.#failedStarts = { count, atMs, retryAtMs };
  }

  #closeController(): void {
    this.#controller?.close();
    this.#controller = null;
  }
}
