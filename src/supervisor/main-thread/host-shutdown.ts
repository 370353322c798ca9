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
import { withDeadlineOr } from "../../base/within.ts";
import {
  type HostShutdownProgress,
  type HostShutdownStep,
  REFUSED_DURING_SHUTDOWN,
  shutdownDeadlinesOf,
  WHY_HOST_SHUT_DOWN,
} from "../../cluster/members/host-shutdown.ts";
import { signalProcess } from "../../system/own-processes.ts";
import type { MessageKind } from "../socket/messages.ts";
import {
  IMMEDIATE_SHUTDOWN_DEADLINE_MS,
  type SupervisorReport,
  type SupervisorRequest,
  type SupervisorResponse,
} from "../socket/protocol.ts";
import { RunningTransactions } from "./running-transactions.ts";
import type { ServerGuard } from "./server-guard.ts";

export interface HostShutdownOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly guard: Pick<ServerGuard, "server" | "isLeaseRunningOut" | "lastProgressAtMs">;
  /** Sends a request to this supervisor itself. The promise never rejects. */
  readonly ask: (request: SupervisorRequest) => Promise<SupervisorResponse | null>;
  readonly hasMember: () => boolean;
  /**
   * Notifies the member of the shutdown. It is called every second, so that a member that has only just
   * connected is notified too.
   */
  readonly notifyMember: () => void;
}

/**
 * What the member reports in its `follow-end` request during a host's shutdown: what a step of the shutdown
 * must still wait for, and why there is no switchover.
 */
type MemberReport = NonNullable<SupervisorRequest<"follow-end">["word"]>;

const POLL_MS = 100;
const SESSION_POLL_MS = 5;
const NOTIFY_INTERVAL_MS = 1_000;
/**
 * The time after which the other members know of this shutdown. By then their poolers send no more readers to
 * this host, and it is known which other hosts shut down too.
 */
const SHUTDOWN_NOTICE_PROPAGATION_MS = 2_000;
const MEMBER_TIMEOUT_MS = 5_000;
/**
 * A transaction that has run for longer than this is waited for, while all other sessions continue to work.
 */
const SHORT_TRANSACTION_MS_MAX = 1_000;
/** How long new sessions are refused while the last transactions finish. */
const FINAL_DRAIN_MS_MAX = 5_000;
const QUERY_FAILURES_MAX = 3;
const REQUEST_TIMEOUT_MS = 3_000;
/**
 * The bounds of the time for which PostgreSQL's stop may make no progress. After that time the stop waits no
 * longer for the archive or for logical consumers, and no longer delays a failover.
 */
const NO_PROGRESS_TIMEOUT_MS = { least: 3_000, most: 30_000 };
/**
 * The requests that are refused during the shutdown. `hand-over`, which replaces this supervisor, is among
 * them, because the next supervisor would not know of the shutdown.
 */
const REFUSED_MESSAGES: readonly MessageKind[] = [...REFUSED_DURING_SHUTDOWN, "hand-over"];

export class HostShutdown {
  /** Resolves when PostgreSQL is stopped, or when the shutdown was cancelled. The promise never rejects. */
  readonly done: Promise<void>;
  readonly #options: HostShutdownOptions;
  readonly #beganAtMs: number;
  readonly #withinMs: number;
  readonly #deadlines: ReturnType<typeof shutdownDeadlinesOf>;
  readonly #notifyTimer: Timer;
  readonly #notes: string[] = [];
  #step: HostShutdownStep = "handing-over";
  #hasNoLongTransactions = false;
  #areCommitsStuck = false;
  #isCancelled = false;
  #problem: string | null = null;
  #memberReport: MemberReport | null = null;
  #lastContactAtMs: number;
  /** The time at which the stop of a primary started. Null if no primary is being stopped. */
  #primaryStopStartedAtMs: number | null = null;

  constructor(options: HostShutdownOptions, withinMs: number, drainMs?: number) {
    this.#options = options;
    this.#beganAtMs = this.#lastContactAtMs = options.clock.nowMs();
    this.#withinMs = withinMs;
    this.#deadlines = shutdownDeadlinesOf(withinMs, drainMs);
    options.log.info("supervisor.end.begun", { withinMs });
    this.#notifyTimer = setInterval(options.notifyMember, NOTIFY_INTERVAL_MS).unref();
    options.notifyMember();
    this.done = this.#run();
  }

  get report(): HostShutdownProgress {
    const problem = this.#problem === null ? {} : { problem: this.#problem };
    return {
      step: this.#step,
      isCalm: this.#hasNoLongTransactions,
      isLate: this.#isDrainTimeOver,
      notes: this.#notes,
      ...problem,
    };
  }

  /**
   * Records the member's `follow-end` request. A request without a report shows that the member is responsive
   * only in the step `draining`. In the other steps, a member that keeps asking without reporting anything is
   * not receiving the answers, because the disk thread hangs.
   */
  recordMemberReport(memberReport: MemberReport | undefined): void {
    if (memberReport !== undefined || this.#step === "draining")
      this.#lastContactAtMs = this.#options.clock.nowMs();
    this.#memberReport = memberReport ?? null;
  }

  /** Cancels the shutdown. A switchover or a stop of PostgreSQL that has already started continues. */
  cancel(): void {
    this.#isCancelled = true;
    clearInterval(this.#notifyTimer);
    this.#options.log.info("supervisor.end.cancelled", {});
    void this.#options.ask({ kind: "withdraw-pooler", isOver: true });
  }

  /**
   * Returns the refusal of a request that is not allowed during the shutdown, or null if the request may be
   * carried out.
   */
  refusalOf({ kind }: SupervisorRequest): SupervisorResponse | null {
    return REFUSED_MESSAGES.includes(kind)
      ? { ok: false, code: "unavailable", message: WHY_HOST_SHUT_DOWN }
      : null;
  }

  /**
   * Returns a promise that the member's request must wait for. Returns null if there is nothing to wait for,
   * so that the request keeps its position in the order of requests.
   */
  prerequisiteOf(request: SupervisorRequest): Promise<unknown> | null {
    if (request.kind !== "stop" && request.kind !== "pledge") return null;
    // The leader treats a primary that is shutting down as lost, and starts a failover. Stopping that primary
    // by force would only cost its last transactions and its clean shutdown.
    if (this.#primaryStopStartedAtMs !== null) return this.#waitWhilePrimaryProgresses();
    const isPlanned = request.kind === "stop" && request.mode === "fast" && request.whileAdvancing === true;
    return isPlanned
      ? this.#readSupervisorReport().then((supervisorReport) => this.#terminateSessions(supervisorReport))
      : null;
  }

  async #waitWhilePrimaryProgresses(): Promise<void> {
    const { clock, guard } = this.#options;
    while (
      this.#primaryStopStartedAtMs !== null &&
      clock.nowMs() - Math.max(this.#primaryStopStartedAtMs, guard.lastProgressAtMs) <
        NO_PROGRESS_TIMEOUT_MS.most
    )
      await clock.sleep(POLL_MS);
  }

  get #elapsedMs(): number {
    return this.#options.clock.nowMs() - this.#beganAtMs;
  }

  get #isDrainTimeOver(): boolean {
    return this.#elapsedMs >= this.#deadlines.drainMs;
  }

  /**
   * Whether the shutdown may keep waiting. It must not wait while the lease runs out, because an expired
   * lease would stop PostgreSQL by force.
   */
  get #mayWait(): boolean {
    return (
      !this.#isCancelled && this.#elapsedMs < this.#deadlines.stopMs && !this.#options.guard.isLeaseRunningOut
    );
  }

  async #run(): Promise<void> {
    const { ask, clock } = this.#options;
    const withdrawn = await withDeadlineOr(
      ask({ kind: "withdraw-pooler" }),
      REQUEST_TIMEOUT_MS,
      clock,
      () => null,
    );
    const lacksPooler = withdrawn?.ok === true && "isRunning" in withdrawn && !withdrawn.isRunning;
    void this.#watchTransactions();
    await this.#awaitMember();
    this.#step = "draining";
    if (!lacksPooler) await this.#drainPooler();
    await this.#waitUntilDone(() =>
      this.#hasNoLongTransactions || this.#isDrainTimeOver ? null : "running transactions",
    );
    this.#step = "in-turn";
    await this.#awaitMember();
    this.#step = "stopping";
    if (!this.#isCancelled) await this.#stopPostgres();
    this.#step = "stopped";
  }

  /**
   * Waits until `awaited` returns null, or until no time is left.
   * @param awaited returns a phrase for what is still being waited for.
   */
  async #waitUntilDone(awaited: () => string | null): Promise<void> {
    for (let what = awaited(); what !== null; what = awaited()) {
      if (!this.#mayWait) return this.#addNote(`There is no time left to wait for ${what}.`);
      if (this.#elapsedMs >= SHUTDOWN_NOTICE_PROPAGATION_MS) this.#addNote(`Waiting for ${what}.`);
      await this.#options.clock.sleep(POLL_MS);
    }
  }

  async #awaitMember(): Promise<void> {
    const { clock, hasMember } = this.#options;
    const isMemberGone = () => !hasMember() || clock.nowMs() - this.#lastContactAtMs >= MEMBER_TIMEOUT_MS;
    const reportForStep = () =>
      this.#memberReport?.step === this.#step ? this.#memberReport : { awaited: "the member" };
    await this.#waitUntilDone(() => (isMemberGone() ? null : (reportForStep().awaited ?? null)));
    const why = isMemberGone() ? "the member does not answer" : this.#memberReport?.whyNoHandOver;
    if (why !== undefined) this.#addNote(`No switchover before the shutdown: ${why}.`);
  }

  async #drainPooler(): Promise<void> {
    const { ask, clock } = this.#options;
    const { withdrawMs, drainMs, stopMs } = this.#deadlines;
    await this.#waitUntilDone(() =>
      this.#elapsedMs < withdrawMs ? "new clients to go to other poolers" : null,
    );
    if (this.#isCancelled) return;
    const withinMs = Math.min(
      Math.max(drainMs - this.#elapsedMs, FINAL_DRAIN_MS_MAX),
      stopMs - this.#elapsedMs,
    );
    let isDrained = false;
    void ask({ kind: "finish-pooler", withinMs: Math.max(0, Math.round(withinMs)) }).then((answer) => {
      if (answer?.ok === false) this.#addNote(`The pooler was not drained: ${answer.message}.`);
      isDrained = true;
    });
    await clock.sleep(POLL_MS);
    await this.#waitUntilDone(() =>
      isDrained || this.#areCommitsStuck ? null : "the pooler's transactions",
    );
  }

  /**
   * Polls the running transactions until the stop of PostgreSQL begins, and keeps `#hasNoLongTransactions` up
   * to date.
   */
  async #watchTransactions(): Promise<void> {
    const { clock, guard } = this.#options;
    const listenSettings = (await this.#readSupervisorReport())?.postmaster?.place;
    const transactions = listenSettings === undefined ? null : new RunningTransactions(listenSettings, clock);
    for (
      let failures = 0;
      this.#step !== "stopping" && this.#step !== "stopped";
      await clock.sleep(POLL_MS)
    ) {
      if (transactions === null || guard.server === null || failures >= QUERY_FAILURES_MAX) {
        this.#hasNoLongTransactions = true;
        break;
      }
      try {
        const ages = await transactions.queryAgesMs();
        this.#areCommitsStuck = transactions.isStuck;
        [this.#hasNoLongTransactions, failures] = [
          this.#elapsedMs >= SHUTDOWN_NOTICE_PROPAGATION_MS &&
            ages.every((ms) => ms < SHORT_TRANSACTION_MS_MAX),
          0,
        ];
      } catch (error) {
        failures += 1;
        if (failures === QUERY_FAILURES_MAX) this.#recordQueryFailure(error);
      }
    }
    transactions?.close();
  }

  /**
   * Terminates the client sessions without interrupting their transactions. A smart shutdown makes PostgreSQL
   * refuse new sessions, and each existing session is then terminated between two transactions. Transactions
   * that were already older than `FINAL_DRAIN_MS_MAX` at the start are not waited for.
   */
  async #terminateSessions(supervisorReport: SupervisorReport | null): Promise<void> {
    const { clock, guard } = this.#options;
    const [{ server }, listenSettings] = [guard, supervisorReport?.postmaster?.place];
    if (server === null || listenSettings === undefined || !this.#mayWait) return;
    const transactions = new RunningTransactions(listenSettings, clock);
    try {
      // This query opens the monitoring session, which must be connected before the signal makes PostgreSQL
      // refuse new sessions.
      await transactions.queryAgesMs().catch(() => transactions.queryAgesMs());
      signalProcess(server, "SIGTERM");
      const beganAtMs = clock.nowMs();
      for (
        let waitedMs = 0;
        waitedMs < FINAL_DRAIN_MS_MAX && this.#mayWait;
        waitedMs = clock.nowMs() - beganAtMs
      ) {
        const sessions = await transactions.terminateIdleSessions();
        const tooOld = (await transactions.queryAgesMs()).filter((ms) => ms - waitedMs > FINAL_DRAIN_MS_MAX);
        // Idle sessions are included in the count, because a session that is idle now could start its next
        // transaction before the stop.
        if (transactions.isStuck || tooOld.length >= sessions) break;
        await clock.sleep(SESSION_POLL_MS);
      }
    } catch (error) {
      this.#recordQueryFailure(error);
    } finally {
      transactions.close();
    }
  }

  async #stopPostgres(): Promise<void> {
    const { ask, clock, guard, log } = this.#options;
    const [reportBeforeStop, wasRunning] = [await this.#readSupervisorReport(), guard.server !== null];
    if (reportBeforeStop?.hasStandbySignal === false) this.#primaryStopStartedAtMs = clock.nowMs();
    await this.#terminateSessions(reportBeforeStop);
    const remainingMs = this.#withinMs - this.#elapsedMs - IMMEDIATE_SHUTDOWN_DEADLINE_MS;
    const deadlineMs = Math.round(
      Math.min(NO_PROGRESS_TIMEOUT_MS.most, Math.max(NO_PROGRESS_TIMEOUT_MS.least, remainingMs)),
    );
    const cleanWithinMs = Math.round(Math.max(0, remainingMs));
    const answer = await ask({ kind: "stop", mode: "fast", deadlineMs, whileAdvancing: true, cleanWithinMs });
    this.#primaryStopStartedAtMs = null;
    const data = answer?.ok === true ? answer.look.dataDirectory : null;
    if (answer?.ok === false) this.#problem = answer.message;
    else if (wasRunning && data?.kind === "present" && !data.state.startsWith("shut down"))
      this.#problem = `its control file says '${data.state}', so its next start is a crash recovery`;
    if (this.#problem === null) log.info("supervisor.end.done", { tookMs: Math.round(this.#elapsedMs) });
    else log.error("supervisor.stop.failed", { message: this.#problem });
  }

  /**
   * Asks the disk thread for its report on PostgreSQL. Returns null if the disk thread does not answer in
   * time.
   */
  async #readSupervisorReport(): Promise<SupervisorReport | null> {
    const answer = await withDeadlineOr(
      this.#options.ask({ kind: "look" }),
      REQUEST_TIMEOUT_MS,
      this.#options.clock,
      () => null,
    );
    return answer?.ok === true ? answer.look : null;
  }

  #recordQueryFailure(error: unknown): void {
    if (this.#options.guard.server === null) return;
    this.#addNote(
      `The running transactions could not be read from PostgreSQL: ${messageOf(error).replace("PgBouncer", "it")}.`,
    );
  }

  #addNote(text: string): void {
    if (this.#isCancelled || this.#notes.includes(text)) return;
    this.#notes.push(text);
    this.#options.log.info("supervisor.end.note", { text });
  }
}
