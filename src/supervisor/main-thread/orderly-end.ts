/**
 * The orderly shutdown of this host or container. Its steps are:
 * 1. Withdraw the pooler, so that new clients go to other hosts.
 * 2. Let the member switch over, if its PostgreSQL is the primary.
 * 3. Let running transactions finish.
 * 4. Wait for the member again, so that hosts which shut down together stop in order.
 * 5. Stop PostgreSQL.
 *
 * The shutdown needs neither the member nor a Raft majority, and no wait exceeds its share of the deadline.
 * Nothing about the shutdown is stored on disk. So it remains in effect exactly as long as this process runs,
 * which is until the next boot, soft reboot or container.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { withinOr } from "../../base/within.ts";
import {
  type Ending,
  type EndingStep,
  endingTimes,
  NOT_WHILE_ENDING,
  WHY_ENDED,
} from "../../cluster/members/ending.ts";
import { signalProcess } from "../../system/own-processes.ts";
import type { MessageKind } from "../socket/messages.ts";
import {
  IMMEDIATE_DEADLINE_MS,
  type SupervisorReport,
  type SupervisorRequest,
  type SupervisorResponse,
} from "../socket/protocol.ts";
import { RunningTransactions } from "./running-transactions.ts";
import type { ServerGuard } from "./server-guard.ts";

export interface OrderlyEndOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly guard: Pick<ServerGuard, "server" | "isLeaseRunningOut" | "advancedAtMs">;
  /** Sends a request to this supervisor itself. The promise never rejects. */
  readonly ask: (request: SupervisorRequest) => Promise<SupervisorResponse | null>;
  readonly hasMember: () => boolean;
  /**
   * Notifies the member of the shutdown. It is called every second, so that a member that has only just
   * connected is notified too.
   */
  readonly tellMember: () => void;
}

/**
 * What the member reports in `follow-end`: what a step of the shutdown must still wait for, and why there is
 * no switchover.
 */
type Word = NonNullable<SupervisorRequest<"follow-end">["word"]>;

const POLL_MS = 100;
const LAST_POLL_MS = 5;
const TELL_MS = 1_000;
/**
 * The time after which the other members know of this shutdown. By then their poolers send no more readers to
 * this host, and it is known which other hosts shut down too.
 */
const SPREAD_MS = 2_000;
const MEMBER_SILENT_MS = 5_000;
/**
 * A transaction that has run for longer than this is waited for, while all other sessions continue to work.
 */
const SHORT_MS = 1_000;
/** How long new sessions are refused while the last transactions finish. */
const LAST_MS = 5_000;
const FAILURES_MAX = 3;
const LOOK_MS = 3_000;
/**
 * The bounds of the time for which PostgreSQL's stop may make no progress. After that time the stop waits no
 * longer for the archive or for logical consumers, and no longer delays a failover.
 */
const STILL_MS = { least: 3_000, most: 30_000 };
/**
 * The requests that are refused during the shutdown. `hand-over` is among them, because the next supervisor
 * would not know of the shutdown.
 */
const REFUSED: readonly MessageKind[] = [...NOT_WHILE_ENDING, "hand-over"];

export class OrderlyEnd {
  /** Resolves when PostgreSQL is stopped, or when the shutdown was cancelled. The promise never rejects. */
  readonly done: Promise<void>;
  readonly #options: OrderlyEndOptions;
  readonly #beganAtMs: number;
  readonly #withinMs: number;
  readonly #times: ReturnType<typeof endingTimes>;
  readonly #timer: Timer;
  readonly #notes: string[] = [];
  #step: EndingStep = "handing-over";
  #isCalm = false;
  #isStuck = false;
  #isCancelled = false;
  #problem: string | null = null;
  #word: Word | null = null;
  #heardAtMs: number;
  /** The time at which the stop of a primary started. Null if no primary is being stopped. */
  #primaryStopsSinceMs: number | null = null;

  constructor(options: OrderlyEndOptions, withinMs: number, drainMs?: number) {
    this.#options = options;
    this.#beganAtMs = this.#heardAtMs = options.clock.nowMs();
    this.#withinMs = withinMs;
    this.#times = endingTimes(withinMs, drainMs);
    options.log.info("supervisor.end.begun", { withinMs });
    this.#timer = setInterval(options.tellMember, TELL_MS).unref();
    options.tellMember();
    this.done = this.#run();
  }

  get report(): Ending {
    const problem = this.#problem === null ? {} : { problem: this.#problem };
    return { step: this.#step, isCalm: this.#isCalm, isLate: this.#isLate, notes: this.#notes, ...problem };
  }

  /**
   * Records the member's `follow-end` request. A request without a report shows that the member is responsive
   * only in the step `draining`. In the other steps, a member that keeps asking without reporting anything is
   * not receiving the answers, because the disk thread hangs.
   */
  hear(word: Word | undefined): void {
    if (word !== undefined || this.#step === "draining") this.#heardAtMs = this.#options.clock.nowMs();
    this.#word = word ?? null;
  }

  /** Cancels the shutdown. A switchover or a stop of PostgreSQL that has already started continues. */
  cancel(): void {
    this.#isCancelled = true;
    clearInterval(this.#timer);
    this.#options.log.info("supervisor.end.cancelled", {});
    void this.#options.ask({ kind: "withdraw-pooler", isOver: true });
  }

  /**
   * Returns the refusal of a request that is not allowed during the shutdown, or null if the request may be
   * carried out.
   */
  refusalOf({ kind }: SupervisorRequest): SupervisorResponse | null {
    return REFUSED.includes(kind) ? { ok: false, code: "unavailable", message: WHY_ENDED } : null;
  }

  /**
   * Returns a promise that the member's request must wait for. Returns null if there is nothing to wait for,
   * so that the request keeps its position in the order of requests.
   */
  before(request: SupervisorRequest): Promise<unknown> | null {
    if (request.kind !== "stop" && request.kind !== "pledge") return null;
    // The leader treats a primary that is shutting down as lost, and starts a failover. Stopping that primary
    // by force would only cost its last transactions and its clean shutdown.
    if (this.#primaryStopsSinceMs !== null) return this.#whilePrimaryAdvances();
    const isPlanned = request.kind === "stop" && request.mode === "fast" && request.whileAdvancing === true;
    return isPlanned ? this.#look().then((look) => this.#endSessions(look)) : null;
  }

  async #whilePrimaryAdvances(): Promise<void> {
    const { clock, guard } = this.#options;
    while (
      this.#primaryStopsSinceMs !== null &&
      clock.nowMs() - Math.max(this.#primaryStopsSinceMs, guard.advancedAtMs) < STILL_MS.most
    )
      await clock.sleep(POLL_MS);
  }

  get #passedMs(): number {
    return this.#options.clock.nowMs() - this.#beganAtMs;
  }

  get #isLate(): boolean {
    return this.#passedMs >= this.#times.drainMs;
  }

  /**
   * Whether the shutdown may keep waiting. It must not wait while the lease runs out, because an expired
   * lease would stop PostgreSQL by force.
   */
  get #mayWait(): boolean {
    return (
      !this.#isCancelled && this.#passedMs < this.#times.stopMs && !this.#options.guard.isLeaseRunningOut
    );
  }

  async #run(): Promise<void> {
    const { ask, clock } = this.#options;
    const withdrawn = await withinOr(ask({ kind: "withdraw-pooler" }), LOOK_MS, clock, () => null);
    const lacksPooler = withdrawn?.ok === true && "isRunning" in withdrawn && !withdrawn.isRunning;
    void this.#watchTransactions();
    await this.#awaitMember();
    this.#step = "draining";
    if (!lacksPooler) await this.#drainPooler();
    await this.#until(() => (this.#isCalm || this.#isLate ? null : "running transactions"));
    this.#step = "in-turn";
    await this.#awaitMember();
    this.#step = "stopping";
    if (!this.#isCancelled) await this.#stop();
    this.#step = "stopped";
  }

  /**
   * Waits until `awaited` returns null, or until no time is left.
   * @param awaited returns a phrase for what is still being waited for.
   */
  async #until(awaited: () => string | null): Promise<void> {
    for (let what = awaited(); what !== null; what = awaited()) {
      if (!this.#mayWait) return this.#note(`There is no time left to wait for ${what}.`);
      if (this.#passedMs >= SPREAD_MS) this.#note(`Waiting for ${what}.`);
      await this.#options.clock.sleep(POLL_MS);
    }
  }

  async #awaitMember(): Promise<void> {
    const { clock, hasMember } = this.#options;
    const isGone = () => !hasMember() || clock.nowMs() - this.#heardAtMs >= MEMBER_SILENT_MS;
    const word = () => (this.#word?.step === this.#step ? this.#word : { awaited: "the member" });
    await this.#until(() => (isGone() ? null : (word().awaited ?? null)));
    const why = isGone() ? "the member does not answer" : this.#word?.whyNoHandOver;
    if (why !== undefined) this.#note(`No switchover before the shutdown: ${why}.`);
  }

  async #drainPooler(): Promise<void> {
    const { ask, clock } = this.#options;
    const { withdrawMs, drainMs, stopMs } = this.#times;
    await this.#until(() => (this.#passedMs < withdrawMs ? "new clients to go to other poolers" : null));
    if (this.#isCancelled) return;
    const withinMs = Math.min(Math.max(drainMs - this.#passedMs, LAST_MS), stopMs - this.#passedMs);
    let isOver = false;
    void ask({ kind: "finish-pooler", withinMs: Math.max(0, Math.round(withinMs)) }).then((answer) => {
      if (answer?.ok === false) this.#note(`The pooler was not drained: ${answer.message}.`);
      isOver = true;
    });
    await clock.sleep(POLL_MS);
    await this.#until(() => (isOver || this.#isStuck ? null : "the pooler's transactions"));
  }

  /** Polls the running transactions until the stop of PostgreSQL begins, and keeps `#isCalm` up to date. */
  async #watchTransactions(): Promise<void> {
    const { clock, guard } = this.#options;
    const place = (await this.#look())?.postmaster?.place;
    const running = place === undefined ? null : new RunningTransactions(place, clock);
    for (
      let failures = 0;
      this.#step !== "stopping" && this.#step !== "stopped";
      await clock.sleep(POLL_MS)
    ) {
      if (running === null || guard.server === null || failures >= FAILURES_MAX) {
        this.#isCalm = true;
        break;
      }
      try {
        const ages = await running.ages();
        this.#isStuck = running.isStuck;
        [this.#isCalm, failures] = [this.#passedMs >= SPREAD_MS && ages.every((ms) => ms < SHORT_MS), 0];
      } catch (error) {
        failures += 1;
        if (failures === FAILURES_MAX) this.#noteUnseen(error);
      }
    }
    running?.close();
  }

  /**
   * Terminates the client sessions without interrupting their transactions. A smart shutdown makes PostgreSQL
   * refuse new sessions, and each existing session is then terminated between two transactions. Transactions
   * that were already older than `LAST_MS` at the start are not waited for.
   */
  async #endSessions(look: SupervisorReport | null): Promise<void> {
    const { clock, guard } = this.#options;
    const [{ server }, place] = [guard, look?.postmaster?.place];
    if (server === null || place === undefined || !this.#mayWait) return;
    const running = new RunningTransactions(place, clock);
    try {
      // This query opens the monitoring session, which must be connected before the signal makes PostgreSQL
      // refuse new sessions.
      await running.ages().catch(() => running.ages());
      signalProcess(server, "SIGTERM");
      const beganAtMs = clock.nowMs();
      for (let passedMs = 0; passedMs < LAST_MS && this.#mayWait; passedMs = clock.nowMs() - beganAtMs) {
        const sessions = await running.endIdle();
        const tooOld = (await running.ages()).filter((ms) => ms - passedMs > LAST_MS);
        // Idle sessions are included in the count, because a session that is idle now could start its next
        // transaction before the stop.
        if (running.isStuck || tooOld.length >= sessions) break;
        await clock.sleep(LAST_POLL_MS);
      }
    } catch (error) {
      this.#noteUnseen(error);
    } finally {
      running.close();
    }
  }

  async #stop(): Promise<void> {
    const { ask, clock, guard, log } = this.#options;
    const [before, wasRunning] = [await this.#look(), guard.server !== null];
    if (before?.hasStandbySignal === false) this.#primaryStopsSinceMs = clock.nowMs();
    await this.#endSessions(before);
    const leftMs = this.#withinMs - this.#passedMs - IMMEDIATE_DEADLINE_MS;
    const deadlineMs = Math.round(Math.min(STILL_MS.most, Math.max(STILL_MS.least, leftMs)));
    const cleanWithinMs = Math.round(Math.max(0, leftMs));
    const answer = await ask({ kind: "stop", mode: "fast", deadlineMs, whileAdvancing: true, cleanWithinMs });
    this.#primaryStopsSinceMs = null;
    const data = answer?.ok === true ? answer.look.dataDirectory : null;
    if (answer?.ok === false) this.#problem = answer.message;
    else if (wasRunning && data?.kind === "present" && !data.state.startsWith("shut down"))
      this.#problem = `its control file says '${data.state}', so its next start is a crash recovery`;
    if (this.#problem === null) log.info("supervisor.end.done", { tookMs: Math.round(this.#passedMs) });
    else log.error("supervisor.stop.failed", { message: this.#problem });
  }

  /**
   * Asks the disk thread for its report on PostgreSQL. Returns null if the disk thread does not answer in
   * time.
   */
  async #look(): Promise<SupervisorReport | null> {
    const answer = await withinOr(
      this.#options.ask({ kind: "look" }),
      LOOK_MS,
      this.#options.clock,
      () => null,
    );
    return answer?.ok === true ? answer.look : null;
  }

  #noteUnseen(error: unknown): void {
    if (this.#options.guard.server === null) return;
    this.#note(
      `The running transactions could not be read from PostgreSQL: ${messageOf(error).replace("PgBouncer", "it")}.`,
    );
  }

  #note(text: string): void {
    if (this.#isCancelled || this.#notes.includes(text)) return;
    this.#notes.push(text);
    this.#options.log.info("supervisor.end.note", { text });
  }
}
