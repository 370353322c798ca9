/**
 * Runs the long work of a host, such as clones, backups and restores, by the rules in `job-kinds.ts`. Those
 * rules cover repeated and cancelled requests, each job's record file, programs that an earlier supervisor
 * left running, claims on shared resources, and which jobs a new supervisor waits for.
 *
 * A pledge (the record that a standby accepts no more of a primary's WAL), a promotion and a stop are not
 * jobs, and never wait for one.
 */
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { within } from "../base/within.ts";
import { removeDurably, writeDurably } from "../disk/durable-file.ts";
import type { JobProgramOptions } from "../system/program.ts";
import { type HostClaim, JOBS, type JobKind, type JobRules } from "./job-kinds.ts";
import { readJson } from "./json-file.ts";
import { jobProgramOptions, killLeftoverProgram } from "./process/leftover-program.ts";
import { unavailable } from "./socket/refused.ts";

/** The abort reason of a job whose operation was cancelled. */
export const CANCELLED = new Error("it was cancelled");
/** The abort reason of a job whose supervisor is exiting. */
export const INTERRUPTED = new Error(
  "it was interrupted: the supervisor or its host was stopped. Begin it again",
);
/**
 * How long to wait for a preempted job to clean up. It must be shorter than the deadline of a request for a
 * restore.
 */
const PREEMPTION_MS_MAX = 40_000;
/** How long an exiting supervisor waits for a job whose `atExit` rule is `abort`. */
const ABORT_AT_EXIT_MS_MAX = 2_000;

interface JobEnvironment {
  readonly stateDirectory: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface JobRun {
  readonly operationId: string | undefined;
  readonly stop: AbortController;
  readonly ended: Promise<void>;
}

/** All jobs of one supervisor. */
export class HostJobs {
  readonly host: JobEnvironment;
  /**
   * The ids of cancelled operations. They are remembered because the request for an operation may arrive
   * after its cancellation.
   */
  readonly cancelledOperationIds = new Set<string | undefined>();
  /** Aborted when `close` has finished. From then on the record files may belong to the next supervisor. */
  readonly exit = new AbortController();
  readonly #jobs = new Map<JobKind, { readonly job: HostJob<unknown>; readonly recover: () => void }>();

  constructor(host: JobEnvironment) {
    this.host = host;
  }

  /**
   * Creates the job of one kind.
   * @param recover completes or undoes the work of an earlier supervisor, whose programs have been terminated
   * by then.
   */
  add<Stored = never>(kind: JobKind, recover: () => void = () => undefined): HostJob<Stored> {
    const job = new HostJob<Stored>(kind, this);
    this.#jobs.set(kind, { job, recover });
    return job;
  }

  get #all(): readonly HostJob<unknown>[] {
    return [...this.#jobs.values()].map(({ job }) => job);
  }

  /**
   * Terminates the programs that an earlier supervisor left running, and recovers each job. Call it before
   * searching for a running server.
   */
  recover(): void {
    for (const job of this.#all) job.terminateLeftoverProgram();
    for (const kind of Object.keys(JOBS) as JobKind[]) this.#jobs.get(kind)?.recover();
  }

  cancel(operationId: string): void {
    this.cancelledOperationIds.add(operationId);
    for (const job of this.#all) if (job.operationId === operationId) job.abort(CANCELLED);
  }

  /** Resolves when the current run of this kind of job has finished. */
  async ended(kind: JobKind): Promise<void> {
    await this.#jobs.get(kind)?.job.ended();
  }

  holderOf(claim: HostClaim): HostJob<unknown> | undefined {
    return this.#all.find((job) => job.isRunning && job.rules.claims?.includes(claim));
  }

  /**
   * Aborts the jobs that have borrowed any of the claims that this kind of job holds. Resolves when they have
   * cleaned up, or after a timeout if their disk hangs.
   */
  async preemptFor(kind: JobKind): Promise<void> {
    const { claims = [], doing }: JobRules = JOBS[kind];
    const borrowers = this.#all.filter(({ rules }) => claims.some((claim) => claim === rules.borrows));
    for (const job of borrowers) job.abort(new Error(`it was aborted in favour of other work: ${doing}`));
    await Promise.all(borrowers.map((job) => job.ended(PREEMPTION_MS_MAX)));
  }

  /**
   * A clause that describes the work that would be lost if the supervisor were replaced now. Null if there is
   * no such work.
   */
  get busyWith(): string | null {
    const job = this.#all.find((each) => each.isWorthWaitingFor);
    if (job === undefined) return null;
    const { rules, operationId } = job;
    return operationId === undefined ? rules.doing : `${rules.doing} (operation ${operationId})`;
  }

  /**
   * Aborts or awaits each job according to its `atExit` rule.
   * @param queued resolves when the queued tasks have finished. They still write record files, so they are
   * awaited too.
   */
  async close(queued: Promise<void>): Promise<void> {
    const jobsToClose = this.#all.filter(({ rules }) => rules.atExit !== "leave");
    for (const job of jobsToClose) if (job.rules.atExit !== "wait") job.abort(INTERRUPTED);
    await Promise.all(
      jobsToClose.map((job) => job.ended(job.rules.atExit === "abort" ? ABORT_AT_EXIT_MS_MAX : null)),
    );
    await queued;
    this.exit.abort(INTERRUPTED);
  }
}

/** One kind of job, with its record file and its current run. */
export class HostJob<Stored> {
  readonly kind: JobKind;
  readonly rules: JobRules;
  /** Why the record file could not be read. Null if it was read, or did not exist. */
  readonly damage: string | null = null;
  /**
   * The job's record. Assigning to this field changes only the copy in memory, which is enough for progress.
   */
  stored: Stored | null = null;
  /**
   * True while the run waits for an answer that may never come, so that a new supervisor does not wait for
   * the run.
   */
  isWaiting = false;
  readonly #jobs: HostJobs;
  readonly #file: string;
  readonly #programFile: string;
  #run: JobRun | null = null;

  /**
   * Reads the job's record file.
   * @throws {Error} if the file is damaged, and the job's rules make that fatal.
   */
  constructor(kind: JobKind, jobs: HostJobs) {
    this.kind = kind;
    this.rules = JOBS[kind];
    this.#jobs = jobs;
    const { record } = this.rules;
    this.#file = join(jobs.host.stateDirectory, record?.file ?? `${kind}.json`);
    this.#programFile = join(jobs.host.stateDirectory, this.rules.programFile);
    const read = readJson(this.#file);
    if (read.ok) this.stored = read.value as Stored | null;
    else if (record?.fatal !== undefined) throw new Error(`${read.error}. ${record.fatal}`);
    else {
      this.damage = read.error;
      jobs.host.log.warn("supervisor.file.damaged", { message: read.error, taken: record?.taken ?? null });
    }
  }

  /**
   * Writes the record durably, or removes it if `stored` is null. Call it before the step that the record
   * announces.
   * @throws errors of the disk, in which case the record has not changed.
   */
  save(stored: Stored | null): void {
    this.#jobs.exit.signal.throwIfAborted();
    if (stored === null) removeDurably(this.#file);
    else writeDurably(this.#file, `${JSON.stringify(stored)}\n`);
    this.stored = stored;
  }

  /**
   * Like `save`, but only logs an error, so that the result is reported even if the disk is full. The next
   * supervisor then finds the record of an interrupted run.
   */
  saveResult(stored: Stored): void {
    this.stored = stored;
    try {
      this.save(stored);
    } catch (error) {
      this.#warn("not-noted", error);
    }
  }

  /**
   * Decides whether a request starts a new run.
   * @param isRecorded whether the job's record belongs to this very request.
   * @returns false for a repeated request, such as one from a new leader.
   * @throws {RequestRefused} if the job must not run.
   */
  admit(operationId: string | undefined, isRecorded: boolean): boolean {
    const { doing, borrows, isQueued } = this.rules;
    const isAlreadyRunning = !isQueued && this.operationId === operationId;
    if (operationId !== undefined && (isRecorded || isAlreadyRunning)) return false;
    if (this.#jobs.cancelledOperationIds.has(operationId)) throw unavailable(CANCELLED.message);
    if (this.isRunning && !isQueued) throw unavailable(`${doing} already`);
    const holder = borrows === undefined ? undefined : this.#jobs.holderOf(borrows);
    if (holder !== undefined) throw unavailable(holder.rules.doing);
    return true;
  }

  /**
   * Runs `work` after the previous run has finished. The job is running until `work` has settled, which
   * includes its cleanup.
   */
  async run<T>(operationId: string | undefined, work: (stop: AbortController) => Promise<T>): Promise<T> {
    const [previousRun, ended] = [this.#run, Promise.withResolvers<void>()];
    const run = { operationId, stop: new AbortController(), ended: ended.promise };
    this.#run = run;
    this.isWaiting = false;
    void this.#jobs.preemptFor(this.kind);
    try {
      if (previousRun !== null) await previousRun.ended;
      return await work(run.stop);
    } finally {
      if (this.#run === run) this.#run = null;
      ended.resolve();
    }
  }

  /** Like `run`, for a caller that does not wait. */
  start(operationId: string | undefined, work: (stop: AbortController) => Promise<void>): void {
    this.run(operationId, work).catch((error: unknown) => this.#warn("failed", error));
  }

  get isRunning(): boolean {
    return this.#run !== null;
  }

  get operationId(): string | undefined {
    return this.#run?.operationId;
  }

  /**
   * Whether a new supervisor should wait for the current run. An aborted run is not waited for, because it
   * has nothing to lose, and may hang on its storage forever.
   */
  get isWorthWaitingFor(): boolean {
    return this.#run?.stop.signal.aborted === false && !this.isWaiting && !this.rules.isExpendable;
  }

  /** Aborts the current run. If the run was aborted before, the first reason remains. */
  abort(reason: Error): void {
    this.#run?.stop.abort(reason);
  }

  /** Resolves when the current run has finished, or after `waitMs` at the latest. */
  async ended(waitMs: number | null = null): Promise<void> {
    if (this.#run === null || waitMs === null) return this.#run?.ended;
    const waiting = within(this.#run.ended, waitMs, { clock: this.#jobs.host.clock, what: this.kind });
    await waiting.catch((error: unknown) => this.#warn("not-ended", error));
  }

  /**
   * Returns the options for `runProgram` that record the program as this job's.
   * @param signal the abort signal of the current run.
   */
  program(signal: AbortSignal): JobProgramOptions {
    return jobProgramOptions(this.#programFile, signal, this.#jobs.host.log);
  }

  /** Terminates this job's program, if an earlier supervisor has left it running. */
  terminateLeftoverProgram(): void {
    killLeftoverProgram(this.#programFile, this.#jobs.host.log);
  }

  #warn(event: string, error: unknown): void {
    this.#jobs.host.log.warn(`supervisor.${this.kind}.${event}`, { problem: messageOf(error) });
  }
}
