/**
 * Runs one backup from its request to its end. The backup is aborted if its disk runs low, if the server
 * stops or is promoted during the copy, or if the tool makes no progress.
 */
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import type { BackupProgress } from "../../cluster/backup/backup.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { whyNoRoom } from "./backup-room.ts";
import { withStateFile } from "./state-file.ts";

export type BackupOrder = Omit<BackupJob, "signal" | "onBegun" | "onProgress" | "onRemark" | "keepRoomIn">;

const LOOK_MS = 200;
/**
 * How long a backup may make no progress. The limit is longer than a checkpoint or the copy of one file
 * takes, and shorter than the leader waits for an update.
 */
const STILL_MS_MAX = 20 * 60_000;
/**
 * Syncing and verifying a copy report no progress, and take time in proportion to its size. They may take
 * this multiple of the time that copying took.
 */
const CHECK_PER_COPY = 4;
/** How long an aborted backup waits for its files to be removed, before its failure is reported. */
const REMOVAL_MS_MAX = 45_000;

export class BackupRun {
  readonly #order: BackupOrder;
  readonly #stop: AbortController;
  readonly #begun = Promise.withResolvers<void>();
  readonly #beganAtMs: number;
  #heardAtMs: number;
  #guarded: string | null = null;
  #name: string;
  #progress: BackupProgress = { doneBytes: null, totalBytes: null };
  #end: { readonly problem: string | null } | null = null;
  /** Resolves when the backup has a result, and its tool is no longer blocked by hanging storage. */
  readonly idle: Promise<unknown>;
  readonly remarks: string[] = [];

  /** Starts the backup. @param ready the tool is started only after this promise has resolved. */
  constructor(driver: BackupDriver, order: BackupOrder, ready: Promise<void>, stop: AbortController) {
    this.#order = order;
    this.#stop = stop;
    this.#name = order.name;
    this.#beganAtMs = order.clock.nowMs();
    this.#heardAtMs = this.#beganAtMs;
    const made = this.#make(driver, ready);
    this.idle = Promise.allSettled([made, this.#run(driver, made)]);
    void this.#watch();
  }

  get name(): string {
    return this.#name;
  }

  get operationId(): string | undefined {
    return this.#order.operationId;
  }

  get progress(): BackupProgress {
    return this.#progress;
  }

  /** The result of the backup, or null while it is running. */
  get end(): { readonly problem: string | null } | null {
    return this.#end;
  }

  /** Resolves when copying starts, or when the backup ends without having started. */
  get begun(): Promise<void> {
    return this.#begun.promise;
  }

  /** Aborts the backup. If it is called more than once, the first reason is reported. */
  #giveUp(why: string): void {
    this.#stop.abort(new Error(why));
  }

  /**
   * Aborts the backup after a stop or promotion of the server, unless copying is complete. PostgreSQL would
   * refuse the backup only at its end, which may be hours away.
   */
  noteServerChange(what: string): void {
    if (!this.#isCopied) this.#giveUp(`${what} during the backup`);
  }

  get #isCopied(): boolean {
    const { doneBytes, totalBytes, percent } = this.#progress;
    return percent === 100 || (totalBytes !== null && doneBytes === totalBytes);
  }

  async #run(driver: BackupDriver, made: Promise<string>): Promise<void> {
    const { clock, log } = this.#order;
    const { signal } = this.#stop;
    const givenUp = new Promise((resolve) => signal.addEventListener("abort", resolve));
    try {
      await Promise.race([made, givenUp]);
      this.#name = await within(made, REMOVAL_MS_MAX, { clock, what: driver.place });
      this.#end = { problem: null };
      log.info("supervisor.backup.made", { name: this.#name });
    } catch (error) {
      const rest = error instanceof DeadlineExceeded ? `; what it has written is not removed yet` : "";
      this.#end = { problem: `${messageOf(signal.aborted ? signal.reason : error)}${rest}` };
      log.warn("supervisor.backup.failed", { name: this.#name, ...this.#end });
    }
    this.#begun.resolve();
  }

  async #make(driver: BackupDriver, ready: Promise<void>): Promise<string> {
    const { paths, state, clock, log } = this.#order;
    await ready;
    const job: BackupJob = {
      ...this.#order,
      signal: this.#stop.signal,
      onBegun: (name) => {
        this.#name = name;
        log.info("supervisor.backup.started", { name });
        this.#begun.resolve();
      },
      onProgress: (progress) => {
        this.#progress = progress;
        this.#heardAtMs = clock.nowMs();
      },
      onRemark: (remark) => {
        this.remarks.push(remark);
        log.warn("supervisor.backup.remark", { remark });
      },
      keepRoomIn: (directory) => {
        this.#guarded = directory;
      },
    };
    return withStateFile(paths.dataDirectory, state, () => driver.make(job));
  }

  async #watch(): Promise<void> {
    const { clock, log, isSameServer } = this.#order;
    // The disk may hang, so at most one free space check is pending at a time. After a check has failed with
    // an error, no further check is made.
    let isLooking = false;
    const checkRoom = async (directory: string) => {
      isLooking = true;
      try {
        const why = await whyNoRoom(directory, 0);
        if (why !== null) this.#giveUp(why);
        isLooking = false;
      } catch (error) {
        log.warn("supervisor.backup.room-unknown", { problem: messageOf(error) });
      }
    };
    while (this.#end === null && !this.#stop.signal.aborted) {
      if (this.#guarded !== null && !isLooking) void checkRoom(this.#guarded);
      if (!isSameServer()) this.noteServerChange("PostgreSQL was stopped");
      const checkMs = this.#isCopied ? CHECK_PER_COPY * (this.#heardAtMs - this.#beganAtMs) : 0;
      const stillMs = clock.nowMs() - this.#heardAtMs;
      if (stillMs > Math.max(STILL_MS_MAX, checkMs))
        this.#giveUp(`it made no progress for ${Math.floor(stillMs / 60_000)} minutes: its storage may hang`);
      await clock.sleep(LOOK_MS);
    }
  }
}
