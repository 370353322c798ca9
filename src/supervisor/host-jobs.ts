/**
 * Runs the long work of a host by the rules in `job-kinds.ts`: repeated and cancelled requests, records, left programs, claims, and the
 * wait of a new supervisor. A pledge, a promotion and a stop are no jobs, and wait for none.
 */
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { within } from "../base/within.ts";
import { removeDurably, writeDurably } from "../disk/durable-file.ts";
import type { JobProgram } from "../system/program.ts";
import { type HostClaim, JOBS, type JobKind, type JobRules } from "./job-kinds.ts";
import { readJson } from "./json-file.ts";
import { endLeftProgram, jobProgram } from "./process/left-program.ts";
import { unavailable } from "./socket/refused.ts";

/** The reason in the signal of a job whose operation was cancelled. */
export const CANCELLED = new Error("it was cancelled");
export const INTERRUPTED = new Error(
  "it was interrupted: the supervisor or its host was stopped. Begin it again",
);
/** Within the deadline of a request for a restore. */
const GIVES_WAY_MS_MAX = 40_000;
const EXIT_MS_MAX = 2_000;

interface Host {
  readonly stateDirectory: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface Run {
  readonly operationId: string | undefined;
  readonly stop: AbortController;
  readonly ended: Promise<void>;
}

/** All jobs of one supervisor. */
export class HostJobs {
  readonly host: Host;
  /** Operations: the request for one may come after its cancellation. */
  readonly cancelled = new Set<string | undefined>();
  /** Aborted when the jobs are closed. The next supervisor may own the records from then on. */
  readonly exit = new AbortController();
  readonly #jobs = new Map<JobKind, { readonly job: HostJob<unknown>; readonly recover: () => void }>();

  constructor(host: Host) {
    this.host = host;
  }

  /** @param recover completes or undoes the work of an earlier supervisor, whose programs are ended by then. */
  add<Stored = never>(kind: JobKind, recover: () => void = () => undefined): HostJob<Stored> {
    const job = new HostJob<Stored>(kind, this);
    this.#jobs.set(kind, { job, recover });
    return job;
  }

  get #all(): readonly HostJob<unknown>[] {
    return [...this.#jobs.values()].map(({ job }) => job);
  }

  /** Call it before a server is looked for. */
  recover(): void {
    for (const job of this.#all) job.endLeftProgram();
    for (const kind of Object.keys(JOBS) as JobKind[]) this.#jobs.get(kind)?.recover();
  }

  cancel(operationId: string): void {
    this.cancelled.add(operationId);
    for (const job of this.#all) if (job.operationId === operationId) job.abort(CANCELLED);
  }

  /** Resolves when the present run of this kind is over. */
  async ended(kind: JobKind): Promise<void> {
    await this.#jobs.get(kind)?.job.ended();
  }

  holderOf(claim: HostClaim): HostJob<unknown> | undefined {
    return this.#all.find((job) => job.isRunning && job.rules.claims?.includes(claim));
  }

  /** Ends the jobs that have borrowed a claim of this kind. Resolves when they have cleaned up, unless their disk hangs. */
  async makeRoomFor(kind: JobKind): Promise<void> {
    const { claims = [], doing }: JobRules = JOBS[kind];
    const borrowers = this.#all.filter(({ rules }) => claims.some((claim) => claim === rules.borrows));
    for (const job of borrowers) job.abort(new Error(`it was aborted in favour of other work: ${doing}`));
    await Promise.all(borrowers.map((job) => job.ended(GIVES_WAY_MS_MAX)));
  }

  /** The work that a new supervisor would lose, as a clause. Null: there is none. */
  get busy(): string | null {
    const job = this.#all.find((each) => each.isWorthWaitingFor);
    if (job === undefined) return null;
    const { rules, operationId } = job;
    return operationId === undefined ? rules.doing : `${rules.doing} (operation ${operationId})`;
  }

  /** @param queued the tasks that wait for their turn, which still write records. */
  async close(queued: Promise<void>): Promise<void> {
    const ending = this.#all.filter(({ rules }) => rules.atExit !== "leave");
    for (const job of ending) if (job.rules.atExit !== "wait") job.abort(INTERRUPTED);
    await Promise.all(ending.map((job) => job.ended(job.rules.atExit === "abort" ? EXIT_MS_MAX : null)));
    await queued;
    this.exit.abort(INTERRUPTED);
  }
}

/** One kind of job, with its record and its present run. */
export class HostJob<Stored> {
  readonly kind: JobKind;
  readonly rules: JobRules;
  /** Why the record could not be read. Null: it could, or there was none. */
  readonly damage: string | null = null;
  /** The record. An assignment changes only the memory, as for progress. */
  stored: Stored | null = null;
  /** The run waits for an answer that may never come. */
  isWaiting = false;
  readonly #jobs: HostJobs;
  readonly #file: string;
  readonly #programFile: string;
  #run: Run | null = null;

  /** @throws {Error} if its record is damaged, and that is fatal. */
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

  /** Durably, before the step that the record announces. Null removes it. @throws errors of the disk, and nothing has changed then. */
  save(stored: Stored | null): void {
    this.#jobs.exit.signal.throwIfAborted();
    if (stored === null) removeDurably(this.#file);
    else writeDurably(this.#file, `${JSON.stringify(stored)}\n`);
    this.stored = stored;
  }

  /** A result is reported on a full disk, too. The next supervisor then finds an interrupted run. */
  saveResult(stored: Stored): void {
    this.stored = stored;
    try {
      this.save(stored);
    } catch (error) {
      this.#warn("not-noted", error);
    }
  }

  /**
   * @param isRecorded the record is of this very request.
   * @returns false for a request that is repeated, as by a new leader.
   * @throws {RequestRefused} if the job must not run.
   */
  admit(operationId: string | undefined, isRecorded: boolean): boolean {
    const { doing, borrows, isQueued } = this.rules;
    const isAtWork = !isQueued && this.operationId === operationId;
    if (operationId !== undefined && (isRecorded || isAtWork)) return false;
    if (this.#jobs.cancelled.has(operationId)) throw unavailable(CANCELLED.message);
    if (this.isRunning && !isQueued) throw unavailable(`${doing} already`);
    const holder = borrows === undefined ? undefined : this.#jobs.holderOf(borrows);
    if (holder !== undefined) throw unavailable(holder.rules.doing);
    return true;
  }

  /** The job runs until `work` has settled, so that includes its cleaning up. */
  async run<T>(operationId: string | undefined, work: (stop: AbortController) => Promise<T>): Promise<T> {
    const [before, ended] = [this.#run, Promise.withResolvers<void>()];
    const run = { operationId, stop: new AbortController(), ended: ended.promise };
    this.#run = run;
    this.isWaiting = false;
    void this.#jobs.makeRoomFor(this.kind);
    try {
      if (before !== null) await before.ended;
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

  /** An aborted run has nothing to lose, and may hang on its storage for ever. */
  get isWorthWaitingFor(): boolean {
    return this.#run?.stop.signal.aborted === false && !this.isWaiting && !this.rules.isExpendable;
  }

  /** The first reason stays. */
  abort(reason: Error): void {
    this.#run?.stop.abort(reason);
  }

  /** Resolves when the present run is over, or after `waitMs`. */
  async ended(waitMs: number | null = null): Promise<void> {
    if (this.#run === null || waitMs === null) return this.#run?.ended;
    const waiting = within(this.#run.ended, waitMs, { clock: this.#jobs.host.clock, what: this.kind });
    await waiting.catch((error: unknown) => this.#warn("not-ended", error));
  }

  /** For `runProgram`. @param signal that of the present run. */
  program(signal: AbortSignal): JobProgram {
    return jobProgram(this.#programFile, signal, this.#jobs.host.log);
  }

  endLeftProgram(): void {
    endLeftProgram(this.#programFile, this.#jobs.host.log);
  }

  #warn(event: string, error: unknown): void {
    this.#jobs.host.log.warn(`supervisor.${this.kind}.${event}`, { problem: messageOf(error) });
  }
}
