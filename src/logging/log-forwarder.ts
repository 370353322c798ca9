/**
 * Copies the logs of a container's programs to the container's standard output.
 *
 * The programs keep writing to their files, so a slow reader of the output cannot block them. The files serve
 * as the buffer: a message is read only after the output has accepted the previous one. The read positions
 * are saved in a file, so that the next container continues from them.
 */
import { type FSWatcher, watch } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { readJson } from "../supervisor/json-file.ts";
import { LOG_BYTES_MAX, LogRotation } from "../supervisor/process/log-rotation.ts";
import type { StatePaths } from "../supervisor/state-directory.ts";
import { type ContainerLog, ContainerLogs } from "./container-logs.ts";
import { LogTail, type TailPosition } from "./log-tail.ts";
import type { ProcessLog } from "./process-log.ts";

/**
 * The maximum backlog of one log, beyond which the oldest lines are dropped. It is less than the size at
 * which a log is rotated, so that the dropped lines can still be counted.
 */
const BACKLOG_BYTES_MAX = LOG_BYTES_MAX / 2;
/** The maximum backlog of one log at shutdown, when the last lines matter most and there is little time. */
const FINAL_BACKLOG_BYTES_MAX = 256 * 1024;
const FINAL_FORWARD_MS_MAX = 1_000;
/** How long a shutdown waits for the forwarder. Only a disk that hangs makes the forwarder take this long. */
const SHUTDOWN_MS_MAX = 3_000;
/** The time between two polls of the logs, so that a busy log is read in batches. */
const BATCH_INTERVAL_MS = 200;
/**
 * The time until the next poll after a problem, for example when the Kubernetes node has no inotify watches
 * left.
 */
const RETRY_MS = 1_000;

/**
 * The saved read position of each log, by the log's id. `dropped` is the number of dropped lines that have
 * not been reported in the output yet.
 */
type SavedPositions = Record<
  string,
  { readonly position: TailPosition | null; readonly dropped: number } | undefined
>;

interface FollowedLog {
  readonly tail: LogTail;
  log: ContainerLog;
  dropped: number;
}

/** The forwarder runs from its construction until `end` is called, and does nothing while no log grows. */
export class LogForwarder {
  readonly #logs: ContainerLogs;
  readonly #log: ProcessLog;
  readonly #clock: Clock;
  readonly #startedAtMs: number;
  readonly #positionsFile: string;
  readonly #savedPositions: SavedPositions;
  #savedPositionsText = "";
  /** The logs in round-robin order. The first entry is read next. */
  readonly #followed = new Map<string, FollowedLog>();
  readonly #watchers: FSWatcher[] = [];
  #wakeUp = Promise.withResolvers<void>();
  #problems = new Set<string>();
  #previousProblems = new Set<string>();
  #isStopping = false;
  readonly #running: Promise<void>;

  /** @param environment the environment of the programs, to which `ContainerLogs` may add a variable. */
  constructor(
    paths: StatePaths,
    environment: Record<string, string | undefined>,
    log: ProcessLog,
    clock: Clock,
  ) {
    this.#logs = new ContainerLogs(paths, environment);
    this.#log = log;
    this.#clock = clock;
    this.#startedAtMs = clock.wallMs();
    this.#positionsFile = join(paths.stateDirectory, "log-positions.json");
    const saved = readJson(this.#positionsFile);
    if (!saved.ok) this.#reportProblem(saved.error);
    this.#savedPositions = { ...(saved.ok ? (saved.value as SavedPositions | null) : null) };
    this.#running = this.#run();
  }

  /**
   * Forwards the last lines, and stops the forwarder. If the output's reader is stopped, the remaining lines
   * are left for the next container to forward.
   */
  async end(): Promise<void> {
    this.#isStopping = true;
    this.#wakeUp.resolve();
    await Promise.race([this.#running, this.#clock.sleep(SHUTDOWN_MS_MAX)]);
  }

  async #run(): Promise<void> {
    for (let isFinalPass = false; !isFinalPass;) {
      isFinalPass = this.#isStopping;
      this.#wakeUp = Promise.withResolvers();
      await this.#reportingErrors(() => this.#poll(isFinalPass));
      const isDone = await this.#forward(isFinalPass);
      await this.#reportingErrors(() => this.#savePositions());
      const hasProblems = this.#problems.size > 0;
      [this.#previousProblems, this.#problems] = [this.#problems, new Set()];
      if (this.#isStopping || !isDone) continue;
      await Promise.race([this.#wakeUp.promise, ...(hasProblems ? [this.#clock.sleep(RETRY_MS)] : [])]);
      // One file event is enough to start the next poll. The watchers are closed so that a flood of events
      // costs nothing more.
      this.#unwatch();
      if (!this.#isStopping) await this.#clock.sleep(BATCH_INTERVAL_MS);
    }
    this.#unwatch();
    for (const { tail } of this.#followed.values()) await this.#reportingErrors(() => tail.close());
  }

  /**
   * Finds the current logs and their new contents. The directories are watched anew each time, because a
   * clone or a restore test replaces them.
   */
  async #poll(isFinalPass: boolean): Promise<void> {
    this.#unwatch();
    for (const log of await this.#logs.list((directory, names) => this.#watch(directory, names))) {
      const { position = null, dropped = 0 } = this.#savedPositions[log.id] ?? {};
      const followed = this.#followed.get(log.id) ?? {
        log,
        dropped,
        tail: new LogTail(position, this.#startedAtMs),
      };
      followed.log = log;
      this.#followed.set(log.id, followed);
    }
    for (const followed of this.#followed.values())
      await this.#reportingErrors(async () => {
        const { tail, log } = followed;
        await tail.poll(log.path);
        followed.dropped += await tail.dropBacklogBeyond(
          isFinalPass ? FINAL_BACKLOG_BYTES_MAX : BACKLOG_BYTES_MAX,
        );
        if (log.needsRotation === true && tail.size > LOG_BYTES_MAX)
          await new LogRotation([log.path], LOG_BYTES_MAX, this.#log).rotate();
      });
    // The secrets are read after the files' sizes. A secret is in the configuration before a command can
    // print it, so every secret within those sizes is then known.
    await this.#logs.refreshSecrets();
  }

  /**
   * Forwards messages from the logs in round-robin order.
   * @returns false if unread messages remain, and it is time for another poll.
   */
  async #forward(isFinalPass: boolean): Promise<boolean> {
    const { output } = this.#log;
    const untilMs = this.#clock.nowMs() + (isFinalPass ? FINAL_FORWARD_MS_MAX : BATCH_INTERVAL_MS);
    for (let hasMore = true; hasMore;) {
      hasMore = false;
      for (const [id, followed] of [...this.#followed]) {
        if (output.isBehind) await this.#untilCaughtUp(untilMs);
        if (output.isBehind) {
          output.onCaughtUp = () => this.#wakeUp.resolve();
          return true;
        }
        this.#followed.delete(id);
        this.#followed.set(id, followed);
        if (await this.#reportingErrors(() => this.#forwardBatch(followed, isFinalPass))) hasMore = true;
      }
      if (hasMore && this.#clock.nowMs() >= untilMs) return false;
    }
    return true;
  }

  async #untilCaughtUp(untilMs: number): Promise<void> {
    const caughtUp = new Promise<void>((resolve) => {
      this.#log.output.onCaughtUp = resolve;
    });
    await Promise.race([caughtUp, this.#clock.sleep(Math.max(0, untilMs - this.#clock.nowMs()))]);
  }

  /** Forwards one batch of a log's messages. @returns whether this log may have more unread messages. */
  async #forwardBatch(followed: FollowedLog, isFinalPass: boolean): Promise<boolean> {
    const { tail, dropped, log } = followed;
    const { source } = log;
    if (dropped > 0) this.#log.warn("log.dropped", { source, lines: dropped, file: log.path });
    followed.dropped = 0;
    let workedMs = 0;
    const hasRead = await tail.read((message) => {
      if (this.#log.output.isBehind) return false;
      const fromMs = this.#clock.nowMs();
      this.#log.forwarded({ source, ...this.#logs.shown(source, message) });
      workedMs += this.#clock.nowMs() - fromMs;
      return true;
    }, isFinalPass);
    // Sleep for as long as the forwarding took, because this thread also does the supervisor's work, and
    // PostgreSQL needs the CPU.
    if (workedMs >= 1 && !isFinalPass) await this.#clock.sleep(workedMs);
    return hasRead || this.#log.output.isBehind;
  }

  /**
   * Saves the read positions if they have changed. The file is not synced to disk, and neither are the logs.
   */
  async #savePositions(): Promise<void> {
    for (const [id, { tail, dropped }] of this.#followed)
      this.#savedPositions[id] = { position: tail.position, dropped };
    const text = JSON.stringify(this.#savedPositions);
    if (text === this.#savedPositionsText) return;
    await writeFile(`${this.#positionsFile}.new`, text, { mode: 0o600 });
    await rename(`${this.#positionsFile}.new`, this.#positionsFile);
    this.#savedPositionsText = text;
  }

  #watch(directory: string, names: RegExp): void {
    try {
      const watcher = watch(directory, (_kind, name) => {
        if (typeof name !== "string" || names.test(name)) this.#wakeUp.resolve();
      });
      this.#watchers.push(watcher.on("error", () => this.#wakeUp.resolve()));
    } catch (error) {
      // A missing directory is no problem. Its creation causes a change in a log or in another directory that
      // is watched.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") this.#reportProblem(messageOf(error));
    }
  }

  #unwatch(): void {
    for (const watcher of this.#watchers.splice(0)) watcher.close();
  }

  /**
   * Runs `work`, and reports an error instead of throwing it, so that one unreadable log does not block the
   * others.
   */
  async #reportingErrors<T>(work: () => Promise<T>): Promise<T | null> {
    try {
      return await work();
    } catch (error) {
      this.#reportProblem(messageOf(error));
      return null;
    }
  }

  /** Logs a problem only once for as long as the problem lasts. */
  #reportProblem(problem: string): void {
    if (!this.#previousProblems.has(problem) && !this.#problems.has(problem))
      this.#log.warn("log.forwarding.problem", { problem });
    this.#problems.add(problem);
  }
}
