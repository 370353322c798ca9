import { rmSync } from "node:fs";
import type { Clock } from "../base/clock.ts";
import type { Epoch } from "../base/ids.ts";
import type { Result } from "../base/result.ts";
import type { WorkProgress } from "../cluster/observation.ts";
import type { CopyProgress } from "../postgres/replication/clone.ts";
import { InactivityTimer } from "../system/inactivity-timer.ts";
import { processStat } from "../system/own-processes.ts";
import type { JobProgramOptions, ProgramFailure } from "../system/program.ts";
import { CANCELLED, type HostJob, type HostJobs } from "./host-jobs.ts";
import { RequestRefused } from "./socket/refused.ts";

export interface CurrentTaskOptions {
  readonly programFile: string;
  readonly jobs: HostJobs;
  readonly clock: Clock;
  /** Called with the task's progress at each new phase, and otherwise at most a few times a second. */
  readonly onProgress: (work: WorkProgress) => void;
  /** Called after each task, successful or not. */
  readonly onFinished: () => void;
}

const PROGRESS_INTERVAL_MS = 250;
const ACTIVITY_CHECK_INTERVAL_MS = 1_000;

/**
 * The queue of the tasks that work on the data directory itself, and the progress of the running one. A stop,
 * or a pledge to accept no more WAL of an epoch, aborts a task and does not wait for it.
 */
export class CurrentTask {
  readonly #options: CurrentTaskOptions;
  #progress: WorkProgress | null = null;
  #progressSentAtMs = Number.NEGATIVE_INFINITY;
  #phaseSinceMs = 0;
  #queue: Promise<void> = Promise.resolve();
  readonly #preparationJob: HostJob<never>;
  #running: { readonly job: HostJob<unknown>; readonly epoch: Epoch | null } | null = null;
  /** Measures for how long the task's program has made no progress. */
  #stallDetector: InactivityTimer | null = null;
  #isPastPointOfNoReturn = false;
  #stopCount = 0;

  constructor(options: CurrentTaskOptions) {
    this.#options = options;
    this.#preparationJob = options.jobs.add("preparation");
  }

  get work(): WorkProgress | null {
    const work = this.#progress;
    const stallDetector = this.#stallDetector;
    if (work === null || stallDetector === null) return work;
    const state = processStat(stallDetector.pid)?.[0];
    if (state === undefined) return work;
    const nowMs = this.#options.clock.nowMs();
    // In state `D` the program is waiting for this host's disk, as in the sync of a large file. That is
    // treated as progress, because terminating the program would not end the wait.
    if (state === "D") stallDetector.recordProgress(nowMs);
    // While a clone copies files, child processes are ignored, because a child of `pg_basebackup` continues
    // to receive WAL when the copy has stalled.
    const children = work.kind === "clone" && work.phase === "copying" ? "ignored" : "count";
    return { ...work, stillMs: stallDetector.stillMs(nowMs, children) };
  }

  /** Whether a clone or a rewind is running, or is about to. */
  get isReplacingData(): boolean {
    return this.#running?.epoch != null;
  }

  /**
   * How often `stopAll` was called. Work that was requested before the last stop is no longer carried out.
   */
  get stopCount(): number {
    return this.#stopCount;
  }

  enqueue<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(work);
    this.#queue = done.then(
      () => undefined,
      () => undefined,
    );
    return done;
  }

  /** Resolves when all queued tasks are finished. */
  untilIdle(): Promise<void> {
    return this.#queue;
  }

  begin(kind: WorkProgress["kind"], phase: string): void {
    this.#progressSentAtMs = Number.NEGATIVE_INFINITY;
    this.reportProgress(kind, phase, null);
  }

  /**
   * Runs a task as a run of `job`. Call it within `enqueue`.
   * @param epoch the epoch whose WAL the task receives, or null if it receives no WAL.
   */
  run(
    epoch: Epoch | null,
    work: (program: JobProgramOptions) => Promise<void>,
    job: HostJob<unknown> = this.#preparationJob,
  ): Promise<void> {
    this.#running = { job, epoch };
    return job.run(undefined, async ({ signal }) => {
      try {
        const program = job.program(signal);
        const onStarted = (pid: number): void => {
          program.onStarted(pid);
          if (epoch !== null) this.follow(pid);
        };
        await work({ ...program, onStarted });
      } finally {
        this.#stallDetector = null;
        this.#isPastPointOfNoReturn = false;
        this.#running = null;
        this.#progress = null;
        rmSync(this.#options.programFile, { force: true });
        this.#options.onFinished();
      }
    });
  }

  /** Measures the task's progress by the activity of this process from now on. */
  follow(pid: number): void {
    this.#stallDetector = new InactivityTimer(pid, this.#options.clock.nowMs(), ACTIVITY_CHECK_INTERVAL_MS);
  }

  /**
   * Declares that an interruption would leave data that must be cloned. From then on only `abortCopy` aborts
   * the task.
   */
  passPointOfNoReturn(): void {
    this.#isPastPointOfNoReturn = true;
  }

  /** Aborts the running clone or rewind. */
  abortCopy(): void {
    if (this.isReplacingData) this.#running?.job.abort(CANCELLED);
  }

  /**
   * Aborts the running task, unless it is past its point of no return. A start that is still queued is not
   * carried out.
   */
  stopAll(): void {
    this.#stopCount += 1;
    this.#interrupt();
  }

  /**
   * Aborts the running task if it receives WAL of `epoch` or of an older epoch, unless it is past its point
   * of no return.
   */
  abortUpToEpoch(epoch: Epoch): void {
    if (this.#running?.epoch != null && this.#running.epoch <= epoch) this.#interrupt();
  }

  #interrupt(): void {
    if (!this.#isPastPointOfNoReturn) this.#running?.job.abort(CANCELLED);
  }

  reportProgress(kind: WorkProgress["kind"], phase: string, progress: CopyProgress | null): void {
    const isNewPhase = this.#progress?.phase !== phase;
    const nowMs = this.#options.clock.nowMs();
    if (isNewPhase) this.#phaseSinceMs = nowMs;
    if (isNewPhase || progress?.doneBytes !== this.#progress?.doneBytes)
      this.#stallDetector?.recordProgress(nowMs);
    const work: WorkProgress = {
      kind,
      phase,
      doneBytes: progress?.doneBytes ?? null,
      totalBytes: progress?.totalBytes ?? null,
      ...(progress === null ? {} : { copyingMs: Math.round(nowMs - this.#phaseSinceMs) }),
    };
    this.#progress = work;
    if (!isNewPhase && nowMs - this.#progressSentAtMs < PROGRESS_INTERVAL_MS) return;
    this.#progressSentAtMs = nowMs;
    this.#options.onProgress(work);
  }
}

/**
 * Requires that a program has succeeded.
 * @throws {RequestRefused} with the program's message if it failed.
 */
export function requireSuccess(result: Result<unknown, ProgramFailure>): void {
  if (result.ok) return;
  const { wasCancelled, message } = result.error;
  throw new RequestRefused(wasCancelled ? "unavailable" : "program-failed", message);
}
