/**
 * Runs the side loops, which do all background work other than the member's loop and the leader's loop.
 *
 * An error in a side loop never terminates the process, because an error that the cluster state causes would
 * terminate one leader after the other. Instead the error is logged once and the iteration is retried. A
 * lasting failure becomes a warning with the loop's name.
 */
import { AssertionError } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { shortenMessage } from "../base/shortened.ts";
import type { Consensus } from "../cluster/consensus.ts";
import { acceptsSessions, type MemberStatus } from "../cluster/observation.ts";
import { maskedText } from "../cluster/spec/secrets.ts";
import type { StatusFields } from "./member-loop.ts";
import type { ThisMember } from "./this-member.ts";
import { IDLE_FOREVER, type IterationPause, untilAlignedTickMs, WakeableLoop } from "./wakeable-loop.ts";

/** A background task that `SideLoops` runs. Each of its functions may throw. */
export interface SideLoop {
  /** The loop's name in the log and in the warning. */
  readonly name: string;
  /**
   * Runs one iteration, and returns the pause before the next. Absent if the loop only listens or reports.
   */
  iterate?(): Promise<IterationPause> | IterationPause;
  /** Called at each change in consensus, including each new status of this member. */
  onChange?(): void;
  /**
   * Returns a summary of the state that the loop depends on, and is called whenever `onChange` would be. A
   * result that differs from the previous one starts an iteration.
   */
  wakeKey?(): string;
  /** Returns the fields that the loop contributes to the member's status. */
  reports?(): StatusFields;
  /**
   * Releases the loop's resources. Called after the last iteration, unless `iterationOnStop` says otherwise.
   */
  close?(): Promise<void> | void;
  /**
   * What happens to an iteration that is running when the loop is stopped: an early call of `close`
   * interrupts it, or it is left running. If absent, the stop waits for the iteration.
   */
  readonly iterationOnStop?: "interrupt" | "leave";
  /**
   * The delay after a failure: either a fixed one, or a pair between which the delay doubles. If absent,
   * `DEFAULT_RETRY_MS` applies.
   */
  readonly retryMs?: number | readonly [first: number, last: number];
  /**
   * Whether the loop fails whenever the local PostgreSQL does. PostgreSQL's failure has its own warnings, so
   * an error of this loop is no failure meanwhile, and is only retried.
   */
  readonly needsPostgres?: boolean;
  /**
   * The log event that replaces `loop.failed`. A loop that sets it must report `driver.failure` in a warning
   * of its own.
   */
  readonly failureEvent?: string;
  /** Returns true while nobody relies on the loop's work. Its failure is then only logged, as information. */
  isBestEffort?(): boolean;
  /** The loop's driver, which sets this field itself. */
  driver?: LoopControl;
}

/** What a side loop can use of the `LoopDriver` that runs it. */
export interface LoopControl {
  /** The current problem, and since when the loop has been failing. Null if the last iteration succeeded. */
  readonly failure: { readonly problem: string; readonly sinceMs: number } | null;
  /** Starts another iteration as soon as the current one has finished. */
  wake(): void;
  /**
   * Tracks work that the iteration does not wait for, or whose failure must not abort the iteration. A
   * rejection is recorded as a failure of the loop, and is not passed on.
   */
  trackBackgroundWork(work: Promise<void>): Promise<void>;
}

/** The base class of side loops that have state of their own. */
export abstract class LoopBase<Options = ThisMember> {
  /** This default does nothing. It is replaced when the loop is added to `SideLoops`. */
  driver: LoopControl = { failure: null, wake: () => {}, trackBackgroundWork: (work) => work };
  protected readonly options: Options;

  constructor(options: Options) {
    this.options = options;
  }
}

interface DriverDependencies {
  readonly clock: Clock;
  readonly log: Log;
  /**
   * Returns the interval between the member's checks while idle. The function is absent, or returns null, if
   * the interval is unknown.
   */
  readonly calmMs?: () => number | null;
  /** Returns whether the local PostgreSQL served the member at its last check. If absent, it counts as serving. */
  readonly isPostgresUsable?: () => boolean;
}

/**
 * A pause of at least this length is extended to the member's next idle check, so that it costs no wake-up of
 * its own.
 */
const ALIGNED_PAUSE_MS_MIN = 5_000;
const DEFAULT_RETRY_MS = [1_000, 5_000] as const;
/**
 * A failure becomes a warning only after this long. A restart of the server or an election makes some
 * iterations fail, and needs no operator.
 */
const WARN_AFTER_MS = 10_000;
/**
 * The same problem is logged again only after it has been absent for this long, because a loop may fail in
 * some iterations and not in others.
 */
const LOG_AGAIN_AFTER_MS = 60_000;

/** The side loops of one process. */
export class SideLoops {
  readonly #dependencies: DriverDependencies;
  readonly #drivers = new Map<SideLoop, LoopDriver>();

  /**
   * Returns the interval between the member's checks while idle. It is set once the member belongs to a
   * cluster.
   */
  calmMs: () => number | null = () => null;

  /** Returns the member's newest status. It is set once the member belongs to a cluster. */
  status: (() => MemberStatus | null) | null = null;

  constructor({ clock, log }: Pick<DriverDependencies, "clock" | "log">) {
    this.#dependencies = {
      clock,
      log,
      calmMs: () => this.calmMs(),
      isPostgresUsable: () => this.status === null || isPostgresUsable(this.status()),
    };
  }

  /** Registers the loops. They contribute to the member's status from now on, but run only after `start`. */
  add(...loops: readonly SideLoop[]): void {
    for (const loop of loops) this.#drivers.set(loop, new LoopDriver(loop, this.#dependencies));
  }

  /**
   * Starts the loops that do not run yet.
   * @param consensus null if this process has not started consensus yet.
   */
  start(consensus: Pick<Consensus, "onChange"> | null): void {
    for (const driver of this.#drivers.values()) driver.start(consensus);
  }

  async stop(...loops: readonly (SideLoop | null | undefined)[]): Promise<void> {
    await Promise.all(loops.map((loop) => loop && this.#drivers.get(loop)?.stop()));
  }

  /**
   * Collects the loops' parts of the member's status, and adds the loops whose failure has lasted.
   * @param status the member's last status.
   */
  reports(status: MemberStatus | null): readonly StatusFields[] {
    const nowMs = this.#dependencies.clock.nowMs();
    const reports: StatusFields[] = [];
    const failingLoops: { readonly name: string; readonly problem: string }[] = [];
    for (const driver of this.#drivers.values()) {
      const { name, needsPostgres, failureEvent } = driver.loop;
      if (driver.loop.reports !== undefined) reports.push(driver.reports());
      // An outage of PostgreSQL must not count towards the time after which a failure becomes a warning.
      if (needsPostgres === true && !isPostgresUsable(status)) driver.forgetFailure();
      const { failure } = driver;
      if (failure === null || nowMs - failure.sinceMs < WARN_AFTER_MS || failureEvent !== undefined) continue;
      if (driver.loop.isBestEffort?.() === true) continue;
      failingLoops.push({ name, problem: failure.problem });
    }
    return failingLoops.length === 0 ? reports : [...reports, { failingLoops }];
  }
}

function isPostgresUsable(status: MemberStatus | null): boolean {
  const { refusal, lockWait, connectionFailingMs } = status?.checks ?? {};
  return (
    acceptsSessions(status?.postgres) && (status?.entry ?? refusal ?? lockWait ?? connectionFailingMs) == null
  );
}

/** Runs one side loop, and handles its failures and retries. */
export class LoopDriver implements LoopControl {
  readonly loop: SideLoop;
  readonly #dependencies: DriverDependencies;
  readonly #wakeableLoop: WakeableLoop;
  #phase: "new" | "started" | "listening" | "stopped" = "new";
  #failure: LoopControl["failure"] = null;
  /** Whether any function of the loop has failed since the end of the last iteration. */
  #hasFailed = false;
  /**
   * How many promises that were passed to `trackBackgroundWork` are pending, and whether the last one that
   * settled was rejected.
   */
  #backgroundWorkCount = 0;
  #isBackgroundWorkFailing = false;
  #retryMs = 0;
  #lastProblem: { readonly problem: string; readonly atMs: number } | null = null;
  #isLogged = false;

  constructor(loop: SideLoop, dependencies: DriverDependencies) {
    this.loop = loop;
    this.#dependencies = dependencies;
    this.#wakeableLoop = new WakeableLoop(dependencies.clock, () => this.#iterate());
    loop.driver = this;
  }

  get failure(): LoopControl["failure"] {
    return this.#failure;
  }

  /**
   * Starts the loop, if it does not run yet. A loop that was started without consensus starts to listen at
   * the first call that passes one.
   */
  start(consensus: Pick<Consensus, "onChange"> | null): void {
    const phase = this.#phase;
    if (phase === "listening" || phase === "stopped") return;
    this.#phase = consensus === null ? "started" : "listening";
    const wakeKey = () => {
      this.loop.onChange?.();
      return this.loop.wakeKey?.() ?? "";
    };
    if (consensus !== null) this.#wakeableLoop.listen(consensus, () => this.#callCatching(wakeKey, ""));
    if (phase === "new") this.#wakeableLoop.start();
  }

  async stop(): Promise<void> {
    const { name: loop, iterationOnStop: atStop } = this.loop;
    const close = () =>
      Promise.try(() => this.loop.close?.()).catch((error: unknown) =>
        this.#dependencies.log.warn("loop.not-closed", { loop, problem: messageOf(error) }),
      );
    this.#phase = "stopped";
    const stopped = this.#wakeableLoop.stop();
    if (atStop === "interrupt") await close();
    if (atStop !== "leave") await stopped;
    await close();
  }

  wake(): void {
    this.#wakeableLoop.wake();
  }

  forgetFailure(): void {
    this.#failure = null;
  }

  trackBackgroundWork(work: Promise<void>): Promise<void> {
    this.#backgroundWorkCount += 1;
    return work
      .then(
        () => {
          this.#isBackgroundWorkFailing = false;
        },
        (error: unknown) => {
          this.#isBackgroundWorkFailing = true;
          this.#failOutsideIteration(error);
        },
      )
      .finally(() => {
        this.#backgroundWorkCount -= 1;
      });
  }

  reports(): StatusFields {
    return this.#callCatching(() => this.loop.reports?.() ?? {}, {});
  }

  async #iterate(): Promise<IterationPause> {
    let pause: IterationPause | null = null;
    try {
      pause = await (this.loop.iterate?.() ?? IDLE_FOREVER);
      // The condition that ends the idle state is tested once here, so that the iteration fails if the
      // condition throws.
      if (typeof pause !== "number") pause.until();
    } catch (error) {
      this.#fail(error);
    }
    // An iteration that only finds the next attempt of failed background work still running is no evidence of
    // recovery.
    const isUndecided =
      this.#failure !== null && this.#isBackgroundWorkFailing && this.#backgroundWorkCount > 0;
    if (pause === null || this.#hasFailed || isUndecided) {
      const { retryMs = DEFAULT_RETRY_MS } = this.loop;
      const [firstMs, lastMs] = typeof retryMs === "number" ? [retryMs, retryMs] : retryMs;
      this.#hasFailed = false;
      this.#retryMs = Math.min(lastMs, Math.max(firstMs, 2 * this.#retryMs));
      // A failing loop does not go idle, because only a successful iteration clears the failure.
      return typeof pause === "number" ? Math.min(pause, this.#retryMs) : this.#retryMs;
    }
    if (this.#isLogged) this.#dependencies.log.info("loop.recovered", { loop: this.loop.name });
    [this.#failure, this.#retryMs, this.#isLogged] = [null, 0, false];
    if (typeof pause === "number") return this.#alignToIdleCheck(pause);
    const { until, atMostMs } = pause;
    const limit = atMostMs === undefined ? {} : { atMostMs: this.#alignToIdleCheck(atMostMs) };
    return { ...limit, until: () => this.#callCatching(until, true) };
  }

  #alignToIdleCheck(pauseMs: number): number {
    const idleIntervalMs = pauseMs < ALIGNED_PAUSE_MS_MIN ? null : this.#dependencies.calmMs?.();
    return idleIntervalMs == null
      ? pauseMs
      : untilAlignedTickMs(this.#dependencies.clock.nowMs(), idleIntervalMs, pauseMs);
  }

  #callCatching<T>(callback: () => T, fallback: T): T {
    try {
      return callback();
    } catch (error) {
      this.#failOutsideIteration(error);
      return fallback;
    }
  }

  #failOutsideIteration(error: unknown): void {
    if (this.#failure === null && this.#retryMs === 0) this.wake();
    this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#hasFailed = true;
    // An error after the stop is not logged: the stop has closed the connection that the iteration was using.
    if (this.#phase === "stopped") return;
    const { name: loop, failureEvent = "loop.failed" } = this.loop;
    const problem = shortenMessage(maskedText(messageOf(error)));
    const isBug = error instanceof TypeError || error instanceof AssertionError;
    if (!isBug && this.loop.needsPostgres === true && this.#dependencies.isPostgresUsable?.() === false) {
      this.#dependencies.log.debug("loop.awaits-postgres", { loop, problem });
      return;
    }
    const nowMs = this.#dependencies.clock.nowMs();
    const isAlreadyLogged =
      problem === this.#lastProblem?.problem &&
      (this.#failure !== null || nowMs - this.#lastProblem.atMs < LOG_AGAIN_AFTER_MS);
    const level = !isBug && this.loop.isBestEffort?.() === true ? "info" : "warn";
    if (!isAlreadyLogged)
      this.#dependencies.log[level](failureEvent, {
        loop,
        problem,
        ...(isBug ? { stack: error.stack } : {}),
      });
    this.#isLogged ||= !isAlreadyLogged;
    this.#lastProblem = { problem, atMs: nowMs };
    this.#failure = { problem, sinceMs: this.#failure?.sinceMs ?? nowMs };
  }
}
