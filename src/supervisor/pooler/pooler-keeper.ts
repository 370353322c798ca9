/**
 * Keeps this host's PgBouncer running with the settings and the pause that the member last requested
 * (`roadmap/0023-pooler.md`). On a host without a pooler it is idle.
 *
 * A loop runs each second, and at once after a change. Each iteration starts PgBouncer if necessary, lets
 * `PoolerSteering` bring it into the requested state, and decides whether its port stays open.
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
import { findPgBouncer } from "../../postgres/pooler/pgbouncer.ts";
import { loginEnvironment } from "../../postgres/pooler/render-pooler.ts";
import { signalProcess } from "../../system/own-processes.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";
import { PauseClock } from "./pause-clock.ts";
import type { PoolRenewal } from "./pool-renewal.ts";
import { type PoolerLogin, tryServer } from "./pooler-check.ts";
import { PoolerConsole, socketOf } from "./pooler-console.ts";
import { PoolerFiles, type Start } from "./pooler-files.ts";
import { PoolerPort } from "./pooler-port.ts";
import { PoolerProcess } from "./pooler-process.ts";
import { PoolerSteering } from "./pooler-steering.ts";
import { ALL_LOGINS } from "./read-only-watch.ts";

export interface PoolerKeeperOptions {
  readonly paths: StatePaths;
  readonly installation: { readonly binDirectory: string };
  readonly clock: Clock;
  readonly log: Log;
}

const READERS_ONLY =
  "it serves only read-only clients, and does not respond to the others, so that they try another pooler";

const TURN_MS = 1_000;
/**
 * The backoff for restarts. A PgBouncer that keeps exiting is restarted after twice the previous delay, from
 * `first` up to `last`. The delay starts over after `forgottenAfter` without a failure.
 */
const RESTART_MS = { first: 100, last: 10_000, forgottenAfter: 60_000 };
/** The member is considered gone if it has sent nothing for the pause timeout plus this time. */
const MEMBER_SILENT_MS = 2_000;

export class PoolerKeeper {
  readonly #options: PoolerKeeperOptions;
  readonly #files: PoolerFiles;
  readonly #process: PoolerProcess;
  readonly #pause: PauseClock;
  readonly #port: PoolerPort;
  readonly #counts = { pauses: 0, expiredPauses: 0, crashes: 0 };
  #settings: PoolerSettings | null = null;
  #settingsId: string | null = null;
  #toldAtMs = 0;
  /** The state of the other poolers, as the member last reported it. */
  #others: OtherPoolers = "fail";
  #isFenced = false;
  /** Null while PgBouncer does not run or the loop is suspended. */
  #steering: PoolerSteering | null = null;
  /** Why the last iteration has failed, or null if it has not. */
  #problem: string | null = null;
  /** Why PgBouncer failed to start or has exited. Null once it runs as requested. */
  #startProblem: string | null = null;
  #failedStarts = { count: 0, atMs: 0, retryAtMs: 0 };
  #turning: Promise<void> | null = null;
  #isTurnOwed = false;
  #timer: Timer | undefined;
  #isSearching = false;
  #isResting = false;
  #isWithdrawn = false;
  #finishing: Promise<void> | null = null;

  /**
   * Adopts the PgBouncer of an earlier supervisor. That PgBouncer's configuration is not changed until the
   * member sends settings, but a pause is ended.
   */
  constructor(options: PoolerKeeperOptions) {
    const { paths, clock } = options;
    const { poolerDirectory: directory, poolerLogFile: logFile } = paths;
    this.#options = options;
    this.#files = new PoolerFiles(paths);
    this.#process = new PoolerProcess({
      directory,
      logFile,
      clock,
      onCrash: (words) => this.#crashed(words),
    });
    this.#pause = new PauseClock(clock);
    this.#process.adopt();
    this.#port = new PoolerPort(
      this.#process.running !== null && this.#files.start?.isClosed === true,
      options,
    );
    this.#wake();
  }

  get report(): PoolerReport {
    const { pools = [], version = null, leads = null, isPaused = false, check } = this.#steering ?? {};
    const budget = this.#steering?.budget.use ?? null;
    const sum = (of: (pool: Pool) => number) => pools.reduce((total, pool) => total + of(pool), 0);
    const problem = this.#problem ?? this.#startProblem;
    const turnedAway = this.#steering?.access.turnedAway ?? [];
    const verdict = check?.verdict ?? { state: problem === null ? "starting" : "down" };
    return {
      ...(isPaused ? { state: "paused" } : verdict),
      ...(problem === null ? {} : { problem }),
      ...this.#closure(problem),
      ...(check?.hasFailed === true ? { hasFailed: true } : {}),
      ...(this.#port.hasNoReaders ? { hasNoReaders: true } : {}),
      ...(version === null ? {} : { version }),
      ...(turnedAway.length === 0 ? {} : { turnedAway }),
      ...(leads === null
        ? {}
        : {
            primary: leads.primary.member,
            standby: leads.standby.member,
            spec: leads.spec,
            rulesRevision: leads.rulesRevision,
            trustId: trustIdOf(leads.access),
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
  #closure(problem: string | null): Partial<PoolerReport> {
    if (this.#isWithdrawn) return { state: "closed", closedFor: "ending", problem: WHY_CLOSED.ending };
    const withCause = (why: string) =>
      [why, problem ?? this.#steering?.check.whyFailed].filter((each) => each != null).join("; ");
    if (this.#port.holdsWriters && this.#steering?.isPaused === false)
      return { state: "failing", problem: withCause(READERS_ONLY) };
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
    if (this.#steering === null && this.#process.running !== null)
      throw new Error("PgBouncer runs, but the supervisor does not control it yet");
    return this.#steering?.renewal ?? null;
  }

  /**
   * Stores the settings and the pause that the member requests, and returns at once. Later reports show the
   * result.
   */
  keep({ settings, settingsId, pause, others = "fail", isFenced }: SupervisorRequest<"keep-pooler">): void {
    if (settings === undefined && settingsId !== this.#settingsId) return;
    const before = this.#pause.wanted;
    if (settings !== undefined) this.#settings = settings;
    this.#settingsId = settingsId;
    this.#toldAtMs = this.#options.clock.nowMs();
    if (isFenced === true && !this.#isFenced)
      this.#steering?.check.readOnly.note([ALL_LOGINS], this.#toldAtMs);
    [this.#others, this.#isFenced] = [others, isFenced === true];
    this.#pause.ask(pause);
    const { wanted } = this.#pause;
    if (before === null && wanted !== null && wanted.isPlanned !== true) this.#steering?.pauseAtOnce();
    // The loop is also woken for an ongoing pause, whose deadline may have changed.
    if (settings !== undefined || wanted !== null || before !== null) this.#wake();
  }

  /**
   * Reads the pools again, so that the report includes the clients that have connected since the last
   * iteration.
   */
  async readPools(): Promise<void> {
    await this.#steering?.readPools();
  }

  /** Drains the pooler as `PoolerSteering.drain` does. A PgBouncer that does not run has no transactions. */
  async drain(question: SupervisorRequest<"drain-pooler">): Promise<readonly PooledTransaction[]> {
    return (await this.#steering?.drain(question)) ?? [];
  }

  /** Stops PgBouncer and removes its files, because the host is not to have a pooler any more. */
  async end(): Promise<void> {
    await this.stop();
    await this.#files.remove();
    [this.#settings, this.#settingsId, this.#problem, this.#startProblem] = [null, null, null, null];
    this.#isResting = false;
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
    // The loop resumes only after `finish` has completed, because the next PgBouncer needs the files and the
    // port of the one that is stopping.
    const goOn = () => this.#isWithdrawn || this.goOn();
    if (!isWithdrawn) void Promise.allSettled([this.#finishing]).then(goOn);
    return this.#process.running !== null;
  }

  /**
   * Stops PgBouncer like `stop`, but disconnects each session as soon as its transaction has ended.
   * @throws {Error} if the sessions had to be cut off instead.
   */
  finish(withinMs: number): Promise<void> {
    this.#finishing = this.#finish(withinMs);
    return this.#finishing;
  }

  async #finish(withinMs: number): Promise<void> {
    await this.rest();
    const [{ running }, { start }] = [this.#process, this.#files];
    if (running === null || start === null) return;
    const admin = new PoolerConsole(socketOf(running, start.listen.port), this.#options.clock);
    const problem = await admin.closeBetweenTransactions().then(() => null, messageOf);
    const stopped = this.#process.stop(problem === null ? withinMs : undefined);
    // An error is ignored, because the console fails when PgBouncer has exited. If the console fails earlier,
    // the stop still has its own timeout.
    await Promise.allSettled([admin.untilUnused(withinMs).then(() => signalProcess(running, "SIGQUIT"))]);
    admin.close();
    await stopped;
    if (problem !== null) throw new Error(problem);
  }

  /** Suspends the loop as `rest` does, and stops PgBouncer. */
  async stop(): Promise<void> {
    await this.rest();
    await this.#process.stop();
  }

  /**
   * Suspends the loop until `goOn` is called, so that another supervisor can take over. PgBouncer keeps
   * running, and is resumed if it was paused.
   */
  async rest(): Promise<void> {
    this.#isResting = true;
    clearTimeout(this.#timer);
    await this.#turning;
    this.#letGo();
  }

  goOn(): void {
    this.#isResting = false;
    this.#wake();
  }

  /** Releases PgBouncer, which keeps running, before this process exits. */
  async close(): Promise<void> {
    await this.rest();
    this.#process.release();
  }

  #wake(): void {
    this.#isTurnOwed = true;
    if (this.#turning !== null || this.#isResting) return;
    clearTimeout(this.#timer);
    this.#turning = this.#turns();
  }

  async #turns(): Promise<void> {
    const { clock, log } = this.#options;
    do {
      this.#isTurnOwed = false;
      const problem = await this.#turn().then(() => null, messageOf);
      if (problem !== null && problem !== this.#problem) log.warn("supervisor.pooler.problem", { problem });
      this.#problem = problem;
    } while (this.#isTurnOwed && !this.#isResting);
    this.#turning = null;
    if (this.#isResting || (this.#settings === null && this.#process.running === null)) return;
    const due = [this.#failedStarts.retryAtMs, this.#steering?.strandedAtMs ?? 0];
    const delays = [...due.map((atMs) => atMs - clock.nowMs()), this.#pause.remainingMs];
    // The extra millisecond allows for a timer that fires a little early.
    this.#timer = setTimeout(() => this.#wake(), 1 + Math.min(TURN_MS, ...delays.filter((ms) => ms > 0)));
  }

  async #turn(): Promise<void> {
    if (this.#settings !== null) await this.#run(this.#settings);
    const [{ running }, { start }] = [this.#process, this.#files];
    if (running === null || start === null) return;
    const { clock, log, paths } = this.#options;
    this.#steering ??= new PoolerSteering({
      ...{ process: running, port: start.listen.port, logFile: paths.poolerLogFile, clock, log },
      ...{ pause: this.#pause, files: this.#files, counts: this.#counts },
      settings: () => this.#settings,
      onPrimaryLost: () => this.#primaryLost(),
      wake: () => this.#wake(),
    });
    const steering = this.#steering;
    await steering.step();
    if (steering === this.#steering && this.#runsAsWanted) this.#startProblem = null;
    if (this.#settings === null || steering !== this.#steering) return;
    this.#followAlone(steering, this.#settings);
    await this.#keepPort(steering, this.#settings);
  }

  /**
   * Decides whether the port is open, closed, or open only for readers. The next iteration applies a change.
   */
  async #keepPort(steering: PoolerSteering, settings: PoolerSettings): Promise<void> {
    const { check } = steering;
    if (check.hasFailed) void check.explain(this.#login(settings, settings.primary));
    const isPaused = steering.isPaused || this.#pause.wanted !== null;
    const others = this.#isAlone(settings) ? null : this.#others;
    const wasClosed = this.#port.closedFor !== null;
    const decided = this.#port.decide({
      settings,
      check,
      isPaused,
      others,
      hasReaders: steering.hasHadReaders,
    });
    if (this.#files.noteHold(this.#port.holdsWriters) || decided?.listens === wasClosed) this.#wake();
    // Writers are disconnected, because an error from a read-only server closes no connection, whereas a new
    // connection tries the other poolers first.
    if (decided?.reason === "last" && typeof check.outcome === "object" && check.outcome.kind === "read-only")
      await steering.endWriters("their server is read-only, and another pooler may serve");
  }

  #isAlone({ spec }: PoolerSettings): boolean {
    return this.#options.clock.nowMs() - this.#toldAtMs > spec.pauseTimeoutMs + MEMBER_SILENT_MS;
  }

  #startFor({ host: { program, listen } }: PoolerSettings): Start {
    return { program, listen, ...(this.#port.closedFor === null ? {} : { isClosed: true }) };
  }

  get #runsAsWanted(): boolean {
    const wanted = this.#settings === null ? this.#files.start : this.#startFor(this.#settings);
    return this.#process.running !== null && wanted !== null && isSameJson(wanted, this.#files.start);
  }

  /**
   * Starts PgBouncer if it does not run. Restarts it if its program or its address has changed, or if its
   * port is to be opened or closed.
   */
  async #run(settings: PoolerSettings): Promise<void> {
    const { clock, log } = this.#options;
    const { program, listen } = settings.host;
    if (this.#runsAsWanted || this.#isWithdrawn || clock.nowMs() < this.#failedStarts.retryAtMs) return;
    try {
      const found = await findPgBouncer(program, process.env["PATH"] ?? "");
      if (!found.ok) throw new Error(found.error);
      this.#letGo();
      const hasClients = this.#files.start?.isClosed !== true;
      this.#files.noteStart(this.#startFor(settings), settings);
      this.#files.noteHold(this.#port.holdsWriters);
      await (hasClients ? this.#process.stop() : this.#process.stop(0));
      await this.#files.write(this.#settings ?? settings);
      this.#process.start(found.value.program, listen);
      log.info("supervisor.pooler.started", { ...found.value });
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
  #followAlone(steering: PoolerSteering, settings: PoolerSettings): void {
    const { log } = this.#options;
    const isAlone = () => this.#isAlone(settings);
    if (this.#isSearching || !isAlone() || !(steering.isPaused || steering.check.hasFailed)) return;
    this.#isSearching = true;
    void this.#findPrimary(settings).then((primary) => {
      this.#isSearching = false;
      if (primary === null || !isAlone() || settings !== this.#settings) return;
      if (primary.member !== settings.primary.member) {
        log.warn("supervisor.pooler.follows-alone", { primary: primary.member });
        [this.#settings, this.#settingsId] = [{ ...settings, primary }, null];
      } else if (!steering.isPaused) return;
      this.#pause.expire();
      this.#wake();
    });
  }

  /**
   * Pauses the pooler at once when its idle session to the primary is closed, because the primary may have
   * crashed.
   */
  #primaryLost(): void {
    const settings = this.#settings;
    if (settings === null || this.#isResting || this.#pause.wanted !== null) return;
    // A pooler that serves only readers lost the primary long ago. A pause would stop the writers' logins
    // from being held, and writers would get errors again.
    if (this.#port.holdsWriters) return;
    this.#pause.askOwn();
    this.#steering?.pauseAtOnce();
    this.#wake();
    // Somebody may have terminated only the idle session. So the pause ends if the primary still answers.
    void tryServer(settings, this.#login(settings, settings.primary)).then((found) => {
      if (found === "other") return;
      this.#pause.endOwn();
      this.#wake();
    });
  }

  /**
   * Returns the one server that accepts writes, as a driver with all hosts in its connection string would
   * find it. Returns null if no server or more than one accepts writes.
   */
  async #findPrimary(settings: PoolerSettings): Promise<PooledServer | null> {
    const logins = settings.servers.map((server) => this.#login(settings, server));
    const answers = await Promise.all(logins.map((login) => tryServer(settings, login)));
    const [found = null, second] = settings.servers.filter((_server, at) => answers[at] === "writable");
    return second === undefined ? found : null;
  }

  #login(settings: PoolerSettings, server: PooledServer): PoolerLogin {
    const login = loginEnvironment(settings, server, this.#files.directory);
    return { binDirectory: this.#options.installation.binDirectory, session: { kind: "pooler", login } };
  }

  #crashed(lastWords: string): void {
    this.#counts.crashes += 1;
    this.#startProblem = `PgBouncer has exited, and is being restarted: ${lastWords}`;
    this.#options.log.warn("supervisor.pooler.ended", { lastWords });
    this.#letGo();
    this.#delayStart();
    this.#wake();
  }

  #delayStart(): void {
    const atMs = this.#options.clock.nowMs();
    const before = this.#failedStarts;
    const count = atMs - before.atMs < RESTART_MS.forgottenAfter ? before.count + 1 : 1;
    const retryAtMs = atMs + Math.min(RESTART_MS.first * 2 ** (count - 1), RESTART_MS.last);
    this.#failedStarts = { count, atMs, retryAtMs };
  }

  #letGo(): void {
    this.#steering?.close();
    this.#steering = null;
  }
}
