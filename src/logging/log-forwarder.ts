/**
 * Copies the logs of a container's programs to its output. They go on writing files, so no reader can hold them up, and the files are the
 * buffer: a message is read only when the output has taken the one before.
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

/** Of one log. Less than a rotation takes, so that dropped lines can still be counted. */
const UNREAD_BYTES_MAX = LOG_BYTES_MAX / 2;
/** At the end the last lines matter most, and there is little time. */
const LAST_BYTES_MAX = 256 * 1024;
const LAST_MS_MAX = 1_000;
/** Only a disk that hangs takes so long. */
const END_MS_MAX = 3_000;
/** Between two looks, so that a busy log is read in batches. */
const GATHER_MS = 200;
/** After a problem, such as a node that has no inotify watches left. */
const RETRY_MS = 1_000;

/** By the id of the log. `dropped` are lines of which the reader was not told yet. */
type Kept = Record<string, { readonly position: TailPosition | null; readonly dropped: number } | undefined>;

interface Followed {
  readonly tail: LogTail;
  log: ContainerLog;
  dropped: number;
}

/** It runs from its creation until `end`, and does nothing while no log grows. */
export class LogForwarder {
  readonly #logs: ContainerLogs;
  readonly #log: ProcessLog;
  readonly #clock: Clock;
  readonly #sinceMs: number;
  readonly #keptFile: string;
  readonly #kept: Kept;
  #keptText = "";
  /** The one whose turn is next comes first. */
  readonly #followed = new Map<string, Followed>();
  readonly #watchers: FSWatcher[] = [];
  #news = Promise.withResolvers<void>();
  #problems = new Set<string>();
  #toldProblems = new Set<string>();
  #isEnding = false;
  readonly #running: Promise<void>;

  /** @param environment as for `ContainerLogs`. */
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

  /** Passes on the last lines. What a stopped reader does not take is left to the next container. */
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
      // One event is enough, and a flood costs no more.
      this.#unwatch();
      if (!this.#isEnding) await this.#clock.sleep(GATHER_MS);
    }
    this.#unwatch();
    for (const { tail } of this.#followed.values()) await this.#tried(() => tail.close());
  }

  /** Directories are watched anew each time, since a clone or a rehearsal replaces them. */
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
    // After the sizes: a key is in the configuration before a command can print it.
    await this.#logs.learnSecrets();
  }

  /** The logs take turns. @returns false if there is more, and it is time for another look. */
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

  /** @returns whether this log may have more. */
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
    // This thread has the supervisor's work to do, and the processor is PostgreSQL's.
    if (workedMs >= 1 && !isLast) await this.#clock.sleep(workedMs);
    return hasRead || this.#log.output.isBehind;
  }

  /** It is not synced, and neither are the logs. */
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
      // Its creation shows in a log or a directory that is watched.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") this.#note(messageOf(error));
    }
  }

  #unwatch(): void {
    for (const watcher of this.#watchers.splice(0)) watcher.close();
  }

  /** One log that cannot be read holds up no other. */
  async #tried<T>(work: () => Promise<T>): Promise<T | null> {
    try {
      return await work();
    } catch (error) {
      this.#note(messageOf(error));
      return null;
    }
  }

  /** It is said once while it lasts. */
  #note(problem: string): void {
    if (!this.#toldProblems.has(problem) && !this.#problems.has(problem))
      this.#log.warn("log.forwarding.problem", { problem });
    this.#problems.add(problem);
  }
}
