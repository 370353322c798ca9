import { rmSync } from "node:fs";
import type { Clock } from "../base/clock.ts";
import type { Epoch } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Result } from "../base/result.ts";
import type { WorkProgress } from "../cluster/observation.ts";
import type { ProgramFailure } from "../outside/program.ts";
import type { CopyProgress } from "../postgres/replication/clone.ts";
import { endLeftProgram, noteProgram } from "./process/left-program.ts";
import { RequestRefused } from "./socket/refused.ts";

export interface CurrentTaskOptions {
  readonly programFile: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Called at most a few times a second, and at each new phase. */
  readonly onProgress: (work: WorkProgress) => void;
  /** Called after each task, successful or not. */
  readonly onFinished: () => void;
}

const PROGRESS_INTERVAL_MS = 250;

/** Runs long tasks: one at a time, with its progress, its program, and a way to end it early. */
export class CurrentTask {
  readonly #options: CurrentTaskOptions;
  #work: WorkProgress | null = null;
  #progressSentAtMs = Number.NEGATIVE_INFINITY;
  #phaseSinceMs = 0;
  #queue: Promise<void> = Promise.resolve();
  /** The present clone or initdb, which a stop or a pledge ends. */
  #cancellable: { readonly controller: AbortController; readonly epoch: Epoch | null } | null = null;
  #rewind: AbortController | null = null;
  #stopCount = 0;

  constructor(options: CurrentTaskOptions) {
    this.#options = options;
  }

  get work(): WorkProgress | null {
    return this.#work;
  }

  /** Whether a clone or a rewind runs, or is about to. */
  get isReplacingData(): boolean {
    const isCloning = this.#cancellable !== null && this.#cancellable.epoch !== null;
    return isCloning || this.#work?.kind === "rewind";
  }

  /** How often everything was told to stop. Work that was requested before the last stop is not done any more. */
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
  idle(): Promise<void> {
    return this.#queue;
  }

  begin(kind: WorkProgress["kind"], phase: string): void {
    this.#progressSentAtMs = Number.NEGATIVE_INFINITY;
    this.progressed(kind, phase, null);
  }

  /** Starts a task that a stop ends, and a pledge of `epoch` or a newer one. */
  beginCancellable(epoch: Epoch | null): AbortController {
    const controller = new AbortController();
    this.#cancellable = { controller, epoch };
    return controller;
  }

  /** Starts a task that only `endCopy` ends, because half a rewind leaves data that must be cloned. */
  beginRewind(): AbortSignal {
    this.#rewind = new AbortController();
    return this.#rewind.signal;
  }

  /** Ends the present clone or rewind. */
  endCopy(): void {
    if (this.isReplacingData) (this.#rewind ?? this.#cancellable?.controller)?.abort();
  }

  finish(): void {
    this.#rewind = null;
    this.#work = null;
    this.#cancellable = null;
    rmSync(this.#options.programFile, { force: true });
    this.#options.onFinished();
  }

  /** Ends what can be ended. Waiting tasks do not start. */
  stopAll(): void {
    this.#stopCount += 1;
    this.#cancellable?.controller.abort();
  }

  /** Ends tasks that receive WAL of `epoch` or an older one. */
  endUpTo(epoch: Epoch): void {
    const cancellable = this.#cancellable;
    if (cancellable === null || cancellable.epoch === null || cancellable.epoch > epoch) return;
    cancellable.controller.abort();
  }

  progressed(kind: WorkProgress["kind"], phase: string, progress: CopyProgress | null): void {
    const isNewPhase = this.#work?.phase !== phase;
    const nowMs = this.#options.clock.nowMs();
    if (isNewPhase) this.#phaseSinceMs = nowMs;
    const work: WorkProgress = {
      kind,
      phase,
      doneBytes: progress?.doneBytes ?? null,
      totalBytes: progress?.totalBytes ?? null,
      ...(progress === null ? {} : { copyingMs: Math.round(nowMs - this.#phaseSinceMs) }),
    };
    this.#work = work;
    if (!isNewPhase && nowMs - this.#progressSentAtMs < PROGRESS_INTERVAL_MS) return;
    this.#progressSentAtMs = nowMs;
    this.#options.onProgress(work);
  }

  /** For the next supervisor, which must end the program first if this one is killed. */
  noteProgram(pid: number): void {
    noteProgram(this.#options.programFile, pid);
  }

  endLeftOverProgram(): void {
    endLeftProgram(this.#options.programFile, this.#options.log);
  }
}

/** @throws {RequestRefused} with the program's message if it failed. */
export function requireSuccess(result: Result<unknown, ProgramFailure>): void {
  if (result.ok) return;
  const { wasCancelled, message } = result.error;
  throw new RequestRefused(wasCancelled ? "unavailable" : "program-failed", message);
}
