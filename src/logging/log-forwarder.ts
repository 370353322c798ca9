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
const UNREAD_BYTES_MAX = LOG_BYTES_MAX / 2;
/** The maximum backlog of one log at shutdown, when the last lines matter most and there is little time. */
const LAST_BYTES_MAX = 256 * 1024;
const LAST_MS_MAX = 1_000;
/** How long a shutdown waits for the forwarder. Only a disk that hangs makes the forwarder take this long. */
const END_MS_MAX = 3_000;
/** The time between two polls of the logs, so that a busy log is read in batches. */
const GATHER_MS = 200;
/**
 * The time until the next poll after a problem, for example when the Kubernetes node has no inotify watches
 * left.
 */
const RETRY_MS = 1_000;

/**
 * The saved read position of each log, by the log's id. `dropped` is the number of dropped lines that have
 * not been reported in the output yet.
 */
type Kept = Record<string, { readonly position: TailPosition | null; readonly dropped: number } | undefined>;

interface Followed {
  readonly tail: LogTail;
  log: ContainerLog;
  dropped: number;
}

/** The forwarder runs from its construction until `end` is called, and does nothing while no log grows. */
export class LogForwarder {
  readonly #logs: ContainerLogs;
  readonly #log: ProcessLog;
  readonly #clock: Clock;
  readonly #sinceMs: number;
  readonly #keptFile: string;
  readonly #kept: Kept;
  #keptText = "";
  /** The logs in round-robin order. The first entry is read next. */
  readonly #followed = new Map<string, Followed>();
  readonly #watchers: FSWatcher[] = [];
  #news = Promise.withResolvers<void>();
  #problems = new Set<string>();
  #toldProblems = new Set<string>();
  #isEnding = false;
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
    this.#sinceMs = clock.wallMs();
    this.#keptFile = join(paths.stateDirectory, "log-positions.json");
    const kept = readJson(this.#keptFile);
    if (!kept.ok) this.#note(kept.error);
    this.#kept = { ...(kept.ok ? (kept.value as Kept | null) : null) };
    this.#running = this.#run();
  }

  /**
   * Forwards the last lines, and stops the forwarder. If the output's reader is stopped, the remaining lines
   * are left for the next container to forward.
   */
  async end(): Promise<void> {
    this.#isEnding = true;
    this.#news.resolve();
    await Promise.race([this.#running, this.#clock.sleep(END_MS_MAX)]);
  }

  async #run(): Promise<void> {
    for (let isLast = false; !isLast; ) {
      isLast = this.#isEnding;
      this.#news = Promise.withResolvers();
      await this.#tried(() => this.#look(isLast));
      const isDone = await this.#forward(isLast);
      await this.#tried(() => this.#keep());
      const hasProblems = this.#problems.size > 0;
      [this.#toldProblems, this.#problems] = [this.#problems, new Set()];
      if (this.#isEnding || !isDone) continue;
      await Promise.race([this.#news.promise, ...(hasProblems ? [this.#clock.sleep(RETRY_MS)] : [])]);
      // One file event is enough to start the next poll. The watchers are closed so that a flood of events
      // costs nothing more.
      this.#unwatch();
      if (!this.#isEnding) await this.#clock.sleep(GATHER_MS);
    }
    this.#unwatch();
    for (const { tail } of this.#followed.values()) await this.#tried(() => tail.close());
  }

  /**
   * Finds the current logs and their new contents. The directories are watched anew each time, because a
   * clone or a restore test replaces them.
   */
  async #look(isLast: boolean): Promise<void> {
    this.#unwatch();
    for (const log of await this.#logs.list((directory, names) => this.#watch(directory, names))) {
      const { position = null, dropped = 0 } = this.#kept[log.id] ?? {};
      const followed = this.#followed.get(log.id) ?? {
        log,
        dropped,
        tail: new LogTail(position, this.#sinceMs),
      };
      followed.log = log;
      this.#followed.set(log.id, followed);
    }
    for (const followed of this.#followed.values())
      await this.#tried(async () => {
        const { tail, log } = followed;
        await tail.look(log.path);
        followed.dropped += await tail.dropBeyond(isLast ? LAST_BYTES_MAX : UNREAD_BYTES_MAX);
        if (log.needsRotation === true && tail.size > LOG_BYTES_MAX)
          await new LogRotation([log.path], LOG_BYTES_MAX, this.#log).rotate();
      });
    // The secrets are read after the files' sizes. A secret is in the configuration before a command can
    // print it, so every secret within those sizes is then known.
    await this.#logs.learnSecrets();
  }

  /**
   * Forwards messages from the logs in round-robin order.
   * @returns false if unread messages remain, and it is time for another poll.
   */
  async #forward(isLast: boolean): Promise<boolean> {
    const { output } = this.#log;
    const untilMs = this.#clock.nowMs() + (isLast ? LAST_MS_MAX : GATHER_MS);
    for (let hasMore = true; hasMore; ) {
      hasMore = false;
      for (const [id, followed] of [...this.#followed]) {
        if (output.isBehind) await this.#untilCaughtUp(untilMs);
        if (output.isBehind) {
          output.onCaughtUp = () => this.#news.resolve();
          return true;
        }
        this.#followed.delete(id);
        this.#followed.set(id, followed);
        if (await this.#tried(() => this.#pass(followed, isLast))) hasMore = true;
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
  async #pass(followed: Followed, isLast: boolean): Promise<boolean> {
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
    }, isLast);
    // Sleep for as long as the forwarding took, because this thread also does the supervisor's work, and
    // PostgreSQL needs the CPU.
    if (workedMs >= 1 && !isLast) await this.#clock.sleep(workedMs);
    return hasRead || this.#log.output.isBehind;
  }

  /**
   * Saves the read positions if they have changed. The file is not synced to disk, and neither are the logs.
   */
  async #keep(): Promise<void> {
    for (const [id, { tail, dropped }] of this.#followed)
      this.#kept[id] = { position: tail.position, dropped };
    const text = JSON.stringify(this.#kept);
    if (text === this.#keptText) return;
    await writeFile(`${this.#keptFile}.new`, text, { mode: 0o600 });
    await rename(`${this.#keptFile}.new`, this.#keptFile);
    this.#keptText = text;
  }

  #watch(directory: string, names: RegExp): void {
    try {
      const watcher = watch(directory, (_kind, name) => {
        if (typeof name !== "string" || names.test(name)) this.#news.resolve();
      });
      this.#watchers.push(watcher.on("error", () => this.#news.resolve()));
    } catch (error) {
      // A missing directory is no problem. Its creation causes a change in a log or in another directory that
      // is watched.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") this.#note(messageOf(error));
    }
  }

  #unwatch(): void {
    for (const watcher of this.#watchers.splice(0)) watcher.close();
  }

  /**
   * Runs `work`, and reports an error instead of throwing it, so that one unreadable log does not block the
   * others.
   */
  async #tried<T>(work: () => Promise<T>): Promise<T | null> {
    try {
      return await work();
    } catch (error) {
      this.#note(messageOf(error));
      return null;
    }
  }

  /** Logs a problem only once for as long as the problem lasts. */
  #note(problem: string): void {
    if (!this.#toldProblems.has(problem) && !this.#problems.has(problem))
      this.#log.warn("log.forwarding.problem", { problem });
    this.#problems.add(problem);
  }
}
