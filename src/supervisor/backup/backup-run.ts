/**
 * Runs one backup from its request to its end. The backup is aborted if its disk runs low, if the server
 * stops or is promoted during the copy, or if the tool makes no progress.
 */
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import type { BackupProgress } from "../../cluster/backup/backup.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { whyNoFreeSpace } from "./backup-free-space.ts";
import { withStateFile } from "./state-file.ts";

export type BackupRunOptions = Omit<
  BackupJob,
  "signal" | "onStarted" | "onProgress" | "onRemark" | "guardFreeSpaceIn"
>;

const CHECK_INTERVAL_MS = 200;
/**
 * How long a backup may make no progress. The limit is longer than a checkpoint or the copy of one file
 * takes, and shorter than the leader waits for an update.
 */
const NO_PROGRESS_MS_MAX = 20 * 60_000;
/**
 * Syncing and verifying a copy report no progress, and take time in proportion to its size. They may take
 * this multiple of the time that copying took.
 */
const VERIFY_TO_COPY_TIME_RATIO = 4;
/** How long an aborted backup waits for its files to be removed, before its failure is reported. */
const REMOVAL_MS_MAX = 45_000;

export class BackupRun {
  readonly #options: BackupRunOptions;
  readonly #stop: AbortController;
  readonly #started = Promise.withResolvers<void>();
  readonly #startedAtMs: number;
  #lastProgressAtMs: number;
  #guardedDirectory: string | null = null;
  #name: string;
  #progress: BackupProgress = { doneBytes: null, totalBytes: null };
  #result: { readonly problem: string | null } | null = null;
  /** Resolves when the backup has a result, and its tool is no longer blocked by hanging storage. */
  readonly whenIdle: Promise<unknown>;
  readonly remarks: string[] = [];

  /** Starts the backup. @param ready the tool is started only after this promise has resolved. */
  constructor(driver: BackupDriver, options: BackupRunOptions, ready: Promise<void>, stop: AbortController) {
    this.#options = options;
    this.#stop = stop;
    this.#name = options.name;
    this.#startedAtMs = options.clock.nowMs();
    this.#lastProgressAtMs = this.#startedAtMs;
    const toolResult = this.#runTool(driver, ready);
    this.whenIdle = Promise.allSettled([toolResult, this.#awaitResult(driver, toolResult)]);
    void this.#abortOnStallOrLowSpace();
  }

  get name(): string {
    return this.#name;
  }

  get operationId(): string | undefined {
    return this.#options.operationId;
  }

  get progress(): BackupProgress {
    return this.#progress;
  }

  /** The result of the backup, or null while it is running. */
  get end(): { readonly problem: string | null } | null {
    return this.#result;
  }

  /** Resolves when copying starts, or when the backup ends without having started. */
  get begun(): Promise<void> {
    return this.#started.promise;
  }

  /** Aborts the backup. If it is called more than once, the first reason is reported. */
  #abort(why: string): void {
    this.#stop.abort(new Error(why));
  }

  /**
   * Aborts the backup after a stop or promotion of the server, unless copying is complete. PostgreSQL would
   * refuse the backup only at its end, which may be hours away.
   */
  onServerChange(change: string): void {
    if (!this.#isCopied) this.#abort(`${change} during the backup`);
  }

  get #isCopied(): boolean {
    const { doneBytes, totalBytes, percent } = this.#progress;
    return percent === 100 || (totalBytes !== null && doneBytes === totalBytes);
  }

  async #awaitResult(driver: BackupDriver, toolResult: Promise<string>): Promise<void> {
    const { clock, log } = this.#options;
    const { signal } = this.#stop;
    const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
    try {
      await Promise.race([toolResult, aborted]);
      this.#name = await within(toolResult, REMOVAL_MS_MAX, { clock, what: driver.place });
      this.#result = { problem: null };
      log.info("supervisor.backup.made", { name: this.#name });
    } catch (error) {
      const leftoverClause =
        error instanceof DeadlineExceeded ? `; what it has written is not removed yet` : "";
      this.#result = { problem: `${messageOf(signal.aborted ? signal.reason : error)}${leftoverClause}` };
      log.warn("supervisor.backup.failed", { name: this.#name, ...this.#result });
    }
    this.#started.resolve();
  }

  async #runTool(driver: BackupDriver, ready: Promise<void>): Promise<string> {
    const { paths, state, clock, log } = this.#options;
    await ready;
    const job: BackupJob = {
      ...this.#options,
      signal: this.#stop.signal,
      onStarted: (name) => {
        this.#name = name;
        log.info("supervisor.backup.started", { name });
        this.#started.resolve();
      },
      onProgress: (progress) => {
        this.#progress = progress;
        this.#lastProgressAtMs = clock.nowMs();
      },
      onRemark: (remark) => {
        this.remarks.push(remark);
        log.warn("supervisor.backup.remark", { remark });
      },
      guardFreeSpaceIn: (directory) => {
        this.#guardedDirectory = directory;
      },
    };
    return withStateFile(paths.dataDirectory, state, () => driver.create(job));
  }

  async #abortOnStallOrLowSpace(): Promise<void> {
    const { clock, log, isSameServer } = this.#options;
    // The disk may hang, so at most one free space check is pending at a time.
    let isCheckPending = false;
    let hasWarned = false;
    const checkFreeSpace = async (directory: string) => {
      isCheckPending = true;
      try {
        const why = await whyNoFreeSpace(directory, 0);
        if (why !== null) this.#abort(why);
      } catch (error) {
        if (!hasWarned) log.warn("supervisor.backup.room-unknown", { problem: messageOf(error) });
        hasWarned = true;
      }
      isCheckPending = false;
    };
    while (this.#result === null && !this.#stop.signal.aborted) {
      if (this.#guardedDirectory !== null && !isCheckPending) void checkFreeSpace(this.#guardedDirectory);
      if (!isSameServer()) this.onServerChange("PostgreSQL was stopped");
      const verifyMsMax = this.#isCopied
        ? VERIFY_TO_COPY_TIME_RATIO * (this.#lastProgressAtMs - this.#startedAtMs)
        : 0;
      const noProgressMs = clock.nowMs() - this.#lastProgressAtMs;
      if (noProgressMs > Math.max(NO_PROGRESS_MS_MAX, verifyMsMax))
        this.#abort(
          `it made no progress for ${Math.floor(noProgressMs / 60_000)} minutes: its storage may hang`,
        );
      await clock.sleep(CHECK_INTERVAL_MS);
    }
  }
}
