/**
 * Controls the postmaster of one data directory: starts it, finds it again after a restart of the supervisor,
 * notices its exit within milliseconds, and stops it.
 *
 * The postmaster is detached, so it keeps running when the supervisor exits. Process ids are reused, so a
 * process is recognized as this server's by its working directory, and never by its id alone.
 *
 * A stop is complete only when every process of the server is gone, because only then can no more commits be
 * acknowledged.
 */
import { closeSync, existsSync, openSync, readFileSync, readSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { withDeadlineOr } from "../base/within.ts";
import type { SessionsToEnd } from "../cluster/failover/closed-server.ts";
import type { ListenSettings } from "../cluster/managed-settings.ts";
import { type Message, parseServerLog } from "../cluster/monitoring/server-messages.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import type { ProgressReport, WatchedWork } from "../cluster/status/progress-report.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { hasShutDown } from "../postgres/control-data.ts";
import {
  clearForbiddenModeBits,
  ensureStandbySignal,
  managedDirectoryId,
  removeStandbySignal,
} from "../postgres/data-directory.ts";
import { lastFatalErrorIn } from "../postgres/last-fatal.ts";
import { collectedMessages } from "../postgres/log-file-tails.ts";
import { hasStartReachedData, removePostmasterOpts } from "../postgres/parameters/dry-start.ts";
import { failureMessagesOf } from "../postgres/parameters/validate-config.ts";
import {
  allPostgresIn,
  childIdsOf,
  type DirectoryId,
  directoryId,
  type OwnProcess,
  postgresIn,
  type StartedProcess,
  signalOwnProcess,
  startedProcessOf,
  workingDirectoryOf,
} from "../system/own-processes.ts";
import { giveOrdinaryPriority, serverEnvironment, startDaemon } from "../system/program.ts";
import { endClientSessions } from "./process/client-sessions.ts";
import { closeConnectionsOf } from "./process/client-socket.ts";
import { FastStop, type StopLimit } from "./process/fast-stop.ts";
import { onProcessExit } from "./process/process-exit.ts";
import { parentOf, processState, processTitle } from "./process/process-table.ts";
import { ProgressWatch } from "./process/progress-watch.ts";
import { terminateStalledLogins } from "./process/stalled-logins.ts";
import { IMMEDIATE_SHUTDOWN_DEADLINE_MS } from "./socket/protocol.ts";

export interface RunningPostmaster {
  readonly pid: number;
  readonly startedAtMs: number;
  /**
   * The process's start time in clock ticks. Together with the process id it identifies one process, however
   * often ids are reused. Null if the process exited before this could be read.
   */
  readonly startTicks: number | null;
}

export interface PostmasterExit {
  readonly code: number | null;
  readonly signal: string | null;
  /** The error in the server's log that made it exit. The promise never rejects. */
  readonly cause: Promise<{ readonly fatal?: string }>;
  /** True if the supervisor had asked the server to stop. */
  readonly wasStopped: boolean;
  /**
   * True if the server exited before it opened its data, so that its configuration or its host is the cause.
   */
  readonly isBeforeData: boolean;
}

export interface StartFailure {
  readonly message: string;
  /**
   * True if the server exited before it opened its data, so that its configuration or its host is the cause.
   */
  readonly isBeforeData: boolean;
}

export interface PostmasterOptions {
  readonly dataDirectory: string;
  readonly logFile: string;
  readonly spoolDirectory: string;
  readonly clock: Clock;
  readonly log: Log;
  /**
   * Called with the postmaster as soon as it was started or found, before any further file is touched. Called
   * with null when it has exited, together with `onExited`.
   */
  readonly onServer?: (server: StartedProcess | null) => void;
  /** Returns the status of the disks. If absent, the disks are assumed to work. */
  readonly disks?: () => readonly DiskStatus[];
  /** Called when a fast shutdown has made progress, and so was given more time. */
  readonly onStopAdvances?: (() => void) | undefined;
  /**
   * Called when the shutdown checkpoint is written, and the WAL senders of all members have exited
   * (`hasSentAll` in `ProgressReport`).
   */
  readonly onSentAll?: () => void;
  readonly onStarted: (postmaster: RunningPostmaster) => void;
  /**
   * Called when a server that this supervisor started has bound its sockets, and has written
   * `postmaster.opts`.
   */
  readonly onListening?: () => void;
  readonly onExited: (exit: PostmasterExit) => void;
}

/** How often to check whether a foreign server has exited after it was asked to shut down. */
const FOREIGN_SHUTDOWN_POLL_MS = 20;
const PROCESS_POLL_MS = 3;
const FOREIGN_EXIT_POLL_MS = 250;
const STOP_PROGRESS_CHECK_MS = 150;
/** The time allowed from the spawn until the sockets are bound. PostgreSQL usually needs about 20 ms. */
const START_DEADLINE_MS = 10_000;
const KILL_DEADLINE_MS = 10_000;
const LOG_TAIL_BYTES = 32_768;
/**
 * How long the logging collector gets to write the last messages of a server that has exited. Reading its
 * file has the same time limit, because its disk may hang.
 */
const COLLECTOR_TIMEOUT_MS = 250;
/**
 * The mode bits of a data directory with which PostgreSQL does not start: the group must not write, and
 * others must have no access.
 */
const FORBIDDEN_MODE_BITS = 0o027;
const NO_REASON_LOGGED = "no reason was found in its log file; check log_destination for where it logs";

/** The running postmaster, with the state that is needed to signal and watch it. */
interface WatchedPostmaster extends RunningPostmaster {
  /**
   * The handle through which the process is signalled. Null if the process exited before it could be
   * identified.
   */
  readonly own: OwnProcess | null;
  readonly exited: PromiseWithResolvers<void>;
  readonly headway: ProgressWatch | null;
}

/** The postmaster of one data directory, whether this supervisor or an earlier one has started it. */
export class Postmaster {
  /** True while `pg_upgrade` starts and stops its own server on this data. `adopt` ignores that server. */
  isUsedByPgUpgrade = false;
  readonly #options: PostmasterOptions;
  #running: WatchedPostmaster | null = null;
  /** Stops watching for the exit of a postmaster that is not a child of this process. */
  #unwatch: (() => void) | null = null;
  #isStopping = false;
  /** The fast shutdown in progress, if its deadline is extended for as long as it makes progress. */
  #extendableStop: FastStop | null = null;
  #isReloadPending = false;
  /** The offset in the log file from which on the messages are taken to be the current server's. */
  #logStartOffset = 0;
  #cachedAddress: { readonly of: WatchedPostmaster; readonly at: ListenSettings | null } | null = null;

  constructor(options: PostmasterOptions) {
    this.#options = options;
  }

  get running(): RunningPostmaster | null {
    if (this.#running === null) return null;
    const { pid, startedAtMs, startTicks } = this.#running;
    return { pid, startedAtMs, startTicks };
  }

  /**
   * Where the running server listens according to `postmaster.pid`, which may differ from the current
   * settings. Null if no server runs, or it has not created a Unix socket.
   */
  get place(): ListenSettings | null {
    const running = this.#running;
    if (running === null) return null;
    if (this.#cachedAddress?.of !== running) {
      const file = readPidFile(this.#options.dataDirectory);
      this.#cachedAddress =
        file?.pid === running.pid && file.hasSockets ? { of: running, at: file.place } : null;
    }
    return this.#cachedAddress?.at ?? null;
  }

  /** Returns all processes of the running server, including the postmaster. */
  processes(): readonly OwnProcess[] {
    const serverProcess = this.#running?.own ?? null;
    return serverProcess === null ? [] : allPostgresIn(serverProcess.directory);
  }

  /**
   * Returns whether the server's long work is making progress.
   * @param work the work to check. If it is null, only a shutdown in progress is reported.
   * @returns null if nothing is being watched.
   */
  headway(work: WatchedWork | null): ProgressReport | null {
    const [watch, stop] = [this.#running?.headway ?? null, this.#extendableStop];
    if (watch === null || (work === null && stop === null)) return null;
    const nowMs = this.#options.clock.nowMs();
    if (work !== null && stop === null) watch.sampleWorker(work, nowMs);
    return {
      ...(watch.advancedAtMs === null ? {} : { advancedAgoMs: Math.round(nowMs - watch.advancedAtMs) }),
      ...(stop?.isCheckpointWritten === false ? { isShuttingDown: true } : {}),
      ...(stop === null ? {} : { hasSentAll: stop.hasSentAll }),
    };
  }

  /**
   * True once, during the shutdown of the host, every process that could commit has exited (see `FastStop`).
   */
  get hasStoppedCommitting(): boolean {
    return this.#extendableStop?.hasStoppedCommitting === true;
  }

  /** Finds a postmaster that an earlier supervisor started, and watches it. */
  adopt(): void {
    if (this.#running !== null || this.isUsedByPgUpgrade) return;
    const directory = managedDirectoryId(this.#options.dataDirectory);
    const file = readPidFile(this.#options.dataDirectory);
    if (file === null || directory === null) return;
    // The pid file may have been written in another PID namespace. Only the working directory proves that the
    // process with this id belongs to this server.
    const serverProcess = postgresIn(directory, file.pid);
    if (serverProcess === null) return;
    // The id may have been reused for a backend, after its postmaster exited. The process is the postmaster
    // only if its parent is not a process of this server.
    const parent = parentOf(file.pid);
    if (parent !== null && postgresIn(directory, parent) !== null) return;
    const { startTicks } = serverProcess;
    this.#onStarted({ pid: file.pid, startedAtMs: file.startedAtMs, startTicks, own: serverProcess });
    this.#logStartOffset = Math.max(0, fileSize(this.#options.logFile) - LOG_TAIL_BYTES);
    this.#unwatch = onProcessExit(serverProcess, () => this.#onExited(null, null));
    this.#options.log.info("supervisor.postmaster.adopted", { pid: file.pid });
  }

  /**
   * Starts PostgreSQL, by default as a standby. It waits until the process has bound its sockets, and not
   * until it accepts connections.
   *
   * @param isWanted is called just before the spawn, because a stop may have been requested meanwhile.
   * @param role `primary` is only for a primary that has just shut down cleanly (`restarting.ts`).
   */
  async start(
    command: readonly string[],
    isWanted: () => boolean,
    role: "standby" | "primary" = "standby",
  ): Promise<Result<void, "unwanted" | StartFailure>> {
    this.adopt();
    if (this.#running !== null) return ok(undefined);
    const { dataDirectory, logFile, clock } = this.#options;
    const directory = managedDirectoryId(dataDirectory);
    if (directory === null)
      return err({ message: `${dataDirectory} lacks guacamole's marker file`, isBeforeData: false });
    if (!(await this.#killLeftoverProcesses([directory]))) {
      const message = `processes of an earlier PostgreSQL in ${dataDirectory} do not exit`;
      return err({ message, isBeforeData: false });
    }
    if (!isWanted()) return err("unwanted");
    if (this.#running !== null) return ok(undefined);
    if (clearForbiddenModeBits(dataDirectory, FORBIDDEN_MODE_BITS))
      this.#options.log.warn("supervisor.data-directory.closed", { to: "others" });
    removeStalePidFile(dataDirectory);
    removePostmasterOpts(dataDirectory);
    // PostgreSQL also removes `current_logfiles`, the list of its logging collector's files, but a start may
    // fail before that.
    for (const name of ["promote", "recovery.signal", "current_logfiles"])
      rmSync(join(dataDirectory, name), { force: true });
    if (role === "primary") removeStandbySignal(dataDirectory);
    else ensureStandbySignal(dataDirectory);
    const output = openSync(logFile, "a", 0o600);
    this.#logStartOffset = fileSize(logFile);
    const spawned = spawnDetached(command, this.#options, output, (code, signal) =>
      this.#onExited(code, signal),
    );
    closeSync(output);
    if (!spawned.ok) return err({ message: spawned.error, isBeforeData: false });
    const pid = spawned.value;
    const child = startedProcessOf(pid);
    const serverProcess = child === null ? null : { ...child, directory };
    this.#onStarted({
      pid,
      startedAtMs: clock.wallMs(),
      startTicks: child?.startTicks ?? null,
      own: serverProcess,
    });
    const deadlineMs = clock.nowMs() + START_DEADLINE_MS;
    while (clock.nowMs() < deadlineMs) {
      if (this.running?.pid !== spawned.value) {
        const isBeforeData = !hasStartReachedData(dataDirectory);
        const lines = (await this.#readLastMessages(true)).map(
          ({ severity, text }) => `${severity}:  ${text}`,
        );
        const reason = failureMessagesOf(lines.join("\n") || this.#logTail()) || NO_REASON_LOGGED;
        const when = isBeforeData ? "before it opened its data directory" : "while it started";
        return err({ message: `PostgreSQL ended ${when}: ${reason}`, isBeforeData });
      }
      const file = readPidFile(dataDirectory);
      if (file?.pid === spawned.value && this.#isReloadPending) {
        this.#isReloadPending = false;
        this.reload();
      }
      if (file?.pid === spawned.value && file.hasSockets) {
        this.#options.onListening?.();
        return ok(undefined);
      }
      await clock.sleep(PROCESS_POLL_MS);
    }
    // The server is still starting. PostgreSQL removes leftover temporary files before it reports that it
    // listens, and after a crash there may be very many.
    if (hasStartReachedData(dataDirectory)) return ok(undefined);
    return err({
      message: `PostgreSQL did not start listening within ${START_DEADLINE_MS / 1_000} s: ${failureMessagesOf(this.#logTail())}`,
      isBeforeData: false,
    });
  }

  /**
   * Stops PostgreSQL, and resolves once all its processes are gone. From then on this host acknowledges
   * nothing.
   *
   * @param immediateMs how long the immediate shutdown that follows a failed fast one may take before the
   * server is killed.
   * @returns false if processes remain: the kernel holds them even after SIGKILL, or they belong to a foreign
   * server.
   */
  async stop(
    mode: "fast" | "immediate",
    limit: number | StopLimit,
    immediateMs: number = IMMEDIATE_SHUTDOWN_DEADLINE_MS,
  ): Promise<boolean> {
    const stopLimit: StopLimit = typeof limit === "number" ? { deadlineMs: limit } : limit;
    const { deadlineMs, whileAdvancing } = stopLimit;
    this.adopt();
    const running = this.#running;
    // The data directory may have been moved while its server was running. So processes are killed both in
    // the server's directory and in the one that is at the path now.
    const directories = new Set([running?.own?.directory, managedDirectoryId(this.#options.dataDirectory)]);
    if (running !== null) {
      this.#isStopping = true;
      // A postmaster that is suspended by a signal reacts only to SIGKILL. Its children exit with it.
      const isFrozen = processState(running.pid) === "stopped";
      if (isFrozen) this.#options.log.warn("supervisor.stop.escalated", { to: "kill", why: "frozen" });
      if (isFrozen || mode === "immediate") this.#signal(isFrozen ? "SIGKILL" : "SIGQUIT");
      const hasExited =
        mode === "fast"
          ? await this.#stopFast(running, stopLimit)
          : await this.#exitsWithin(running.exited.promise, deadlineMs);
      if (!hasExited && mode === "fast") {
        this.#signal("SIGQUIT");
        const why = whileAdvancing ? "stood still" : "took too long";
        this.#options.log.warn("supervisor.stop.escalated", { to: "immediate", why, deadlineMs });
        await this.#exitsWithin(running.exited.promise, immediateMs);
      }
      if (this.#running === running) {
        this.#signal("SIGKILL");
        this.#options.log.warn("supervisor.stop.escalated", { to: "kill" });
        await this.#exitsWithin(running.exited.promise, KILL_DEADLINE_MS);
      }
    }
    const areAllGone = await this.#killLeftoverProcesses(
      [...directories].filter((directory) => directory != null),
    );
    return areAllGone && (await this.#waitForForeignExit());
  }

  /**
   * The process id of a foreign PostgreSQL, which runs at the data directory's path on data without
   * guacamole's marker file. Such a server is left alone. Null if there is none.
   */
  get foreignServerPid(): number | null {
    const { dataDirectory } = this.#options;
    const directory = directoryId(dataDirectory);
    if (directory === null || managedDirectoryId(dataDirectory) !== null) return null;
    return allPostgresIn(directory)[0]?.pid ?? null;
  }

  /**
   * Asks a foreign server for a fast shutdown, because its data is about to be adopted into this cluster. The
   * server is never killed.
   *
   * @returns false if the server still runs after the deadline.
   */
  async stopForeignServer(deadlineMs: number): Promise<boolean> {
    const { dataDirectory, clock } = this.#options;
    const directory = managedDirectoryId(dataDirectory) === null ? directoryId(dataDirectory) : null;
    const file = readPidFile(dataDirectory);
    const foreignPostmaster = directory === null || file === null ? null : postgresIn(directory, file.pid);
    if (foreignPostmaster !== null) signalOwnProcess(foreignPostmaster, "SIGINT");
    const untilMs = clock.nowMs() + deadlineMs;
    while (this.foreignServerPid !== null) {
      if (clock.nowMs() >= untilMs) return false;
      await clock.sleep(FOREIGN_SHUTDOWN_POLL_MS);
    }
    return true;
  }

  /** Makes PostgreSQL reload its configuration. Returns false if it is not running. */
  reload(): boolean {
    if (this.#running === null) return false;
    // SIGHUP *terminates* a postmaster that has not installed its signal handlers yet. Its pid file shows
    // that it has. Until then the reload is deferred, and not dropped, because the postmaster may have read
    // its settings already.
    if (this.#hasSignalHandlers()) this.#signal("SIGHUP");
    else this.#isReloadPending = true;
    return true;
  }

  /**
   * Signals a standby to check for the file `promote`. Returns false if the server is not running, or has not
   * installed its signal handlers yet.
   */
  signalPromotion(): boolean {
    if (this.#running === null || !this.#hasSignalHandlers()) return false;
    this.#signal("SIGUSR1");
    return true;
  }

  #signal(signal: NodeJS.Signals): void {
    const serverProcess = this.#running?.own ?? null;
    if (serverProcess !== null) signalOwnProcess(serverProcess, signal);
  }

  #hasSignalHandlers(): boolean {
    return readPidFile(this.#options.dataDirectory)?.pid === this.#running?.pid;
  }

  /**
   * Terminates the WAL receiver directly. The startup process normally does that after a reload. But a
   * recovery conflict may keep it busy for as long as `max_standby_streaming_delay`, while the WAL receiver
   * continues to acknowledge WAL.
   */
  terminateWalReceiver(clusterName: string): void {
    const postmaster = this.#running?.own ?? null;
    if (postmaster === null) return;
    const title = `postgres: ${clusterName}: walreceiver`;
    // The process title is checked first, because a standby may have thousands of sessions.
    for (const pid of childIdsOf(postmaster.pid) ??
      this.processes().map((serverProcess) => serverProcess.pid)) {
      const serverProcess = processTitle(pid)?.startsWith(title)
        ? postgresIn(postmaster.directory, pid)
        : null;
      if (serverProcess !== null) signalOwnProcess(serverProcess, "SIGTERM");
    }
  }

  /**
   * Closes the client connections of these backends, and leaves their processes running.
   * @returns the backends for which the host does not allow that.
   */
  disconnectClients(pids: readonly number[]): readonly number[] {
    const postmaster = this.#running?.own ?? null;
    if (postmaster === null) return [];
    const isBackend = (pid: number) =>
      pid !== postmaster.pid && postgresIn(postmaster.directory, pid) !== null;
    // A backend that exits meanwhile has no connection to close, and is no failure.
    return pids.filter((pid) => isBackend(pid) && !closeConnectionsOf(pid) && isBackend(pid));
  }

  /** Terminates the clients' sessions at once, so that none sees another one's waiting commit. */
  endSessions(sessions: SessionsToEnd): void {
    const postmaster = this.#running?.own ?? null;
    if (postmaster !== null) endClientSessions(postmaster, sessions);
  }

  /** Terminates the backends whose login has stalled. @returns how many there were. */
  terminateStalledLogins(): number {
    const postmaster = this.#running?.own ?? null;
    return postmaster === null ? 0 : terminateStalledLogins(postmaster);
  }

  /**
   * Returns the WAL receiver's status according to its process title, or null if there is no WAL receiver.
   */
  walReceiverStatus(): string | null {
    for (const { pid } of this.processes()) {
      const [, activity] = /^postgres: (?:.*: )?walreceiver(.*)$/.exec(processTitle(pid) ?? "") ?? [];
      if (activity !== undefined) return activity.trim().startsWith("streaming") ? "streaming" : "starting";
    }
    return null;
  }

  /** Returns the last messages in the running server's log. */
  lastMessages(): Promise<readonly Message[]> {
    return this.#readLastMessages(false);
  }

  /** Stops watching the postmaster, which keeps running. */
  release(): void {
    this.#unwatch?.();
    this.#unwatch = null;
  }

  #onStarted(postmaster: Omit<WatchedPostmaster, "exited" | "headway">): void {
    const { disks = () => [] } = this.#options;
    const progressWatch = postmaster.own === null ? null : new ProgressWatch(postmaster.own, disks);
    this.#running = { ...postmaster, headway: progressWatch, exited: Promise.withResolvers<void>() };
    this.#isStopping = false;
    this.#isReloadPending = false;
    this.#options.onServer?.(postmaster.own);
    this.#options.onStarted(postmaster);
  }

  #onExited(code: number | null, signal: string | null): void {
    const running = this.#running;
    if (running === null) return;
    this.release();
    this.#running = null;
    const isBeforeData = !hasStartReachedData(this.#options.dataDirectory);
    // The log is read only after a failure. A server that was shut down or killed did not exit because of an
    // error, and a failover must not wait for its log.
    const hasFailed = !this.#isStopping && code !== 0 && signal !== "SIGKILL";
    const log = hasFailed ? this.#readLastMessages(code !== null) : Promise.resolve([]);
    const cause = log.then((messages) => lastFatalErrorIn(messages, running.pid));
    this.#options.onServer?.(null);
    this.#options.onExited({ code, signal, cause, wasStopped: this.#isStopping, isBeforeData });
    running.exited.resolve();
  }

  async #stopFast(
    { exited, headway: progressWatch, own: serverProcess }: WatchedPostmaster,
    limit: StopLimit,
  ): Promise<boolean> {
    const { clock, dataDirectory, onStopAdvances, onSentAll } = this.#options;
    const parts = {
      headway: progressWatch,
      postmaster: serverProcess,
      hasShutDown: () => hasShutDown(dataDirectory),
      onSentAll,
    };
    const stop = new FastStop({ ...limit, ...parts }, clock.nowMs());
    if (limit.whileAdvancing) this.#extendableStop = stop;
    this.#signal("SIGINT");
    try {
      for (let nowMs = clock.nowMs(), checkedAtMs = nowMs; nowMs < stop.untilMs;) {
        if (await this.#exitsWithin(exited.promise, PROCESS_POLL_MS)) return true;
        nowMs = clock.nowMs();
        stop.pollCheckpoint(nowMs);
        if (nowMs < Math.min(stop.untilMs, checkedAtMs + STOP_PROGRESS_CHECK_MS)) continue;
        checkedAtMs = nowMs;
        if (stop.checkProgress(nowMs)) onStopAdvances?.();
      }
      return false;
    } finally {
      if (this.#extendableStop === stop) this.#extendableStop = null;
    }
  }

  #exitsWithin(exited: Promise<void>, durationMs: number): Promise<boolean> {
    const hasExited = exited.then(() => true);
    return withDeadlineOr(hasExited, durationMs, this.#options.clock, () => false);
  }

  /**
   * Kills the PostgreSQL processes that remain in the directories, and waits until they are gone. Children
   * outlive a killed postmaster for a moment, or longer if they are busy, and no new server may start beside
   * them.
   * @returns false if some remain at the deadline.
   */
  async #killLeftoverProcesses(directories: readonly DirectoryId[]): Promise<boolean> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + KILL_DEADLINE_MS;
    while (clock.nowMs() < deadlineMs) {
      if (this.#running !== null) return true;
      const leftovers = directories.flatMap(allPostgresIn);
      if (leftovers.length === 0) return true;
      for (const serverProcess of leftovers) signalOwnProcess(serverProcess, "SIGKILL");
      await clock.sleep(PROCESS_POLL_MS);
    }
    return false;
  }

  /**
   * Waits for a foreign server to exit, without signalling it. While such a server runs, the data directory
   * must not be reported as unused.
   * @returns false if it still runs at the deadline.
   */
  async #waitForForeignExit(): Promise<boolean> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + KILL_DEADLINE_MS;
    while (this.foreignServerPid !== null) {
      if (clock.nowMs() >= deadlineMs) return false;
      await clock.sleep(FOREIGN_EXIT_POLL_MS);
    }
    return true;
  }

  /**
   * Returns the server's last messages from the logging collector's files, or else from the server's standard
   * error.
   *
   * @param shouldAwaitCollector whether to wait briefly for the collector to exit. It exits soon if the
   * postmaster has terminated its other children.
   */
  async #readLastMessages(shouldAwaitCollector: boolean): Promise<readonly Message[]> {
    const { dataDirectory, clock, log } = this.#options;
    const [stderrMessages, directory] = [
      parseServerLog(this.#logTail(), "stderr"),
      managedDirectoryId(dataDirectory),
    ];
    const untilMs = clock.nowMs() + (shouldAwaitCollector ? COLLECTOR_TIMEOUT_MS : 0);
    while (clock.nowMs() < untilMs && directory !== null && allPostgresIn(directory).length > 0)
      await clock.sleep(PROCESS_POLL_MS);
    const reading = collectedMessages(dataDirectory, LOG_TAIL_BYTES).catch((error: unknown) => {
      log.warn("supervisor.logs.not-read", { why: messageOf(error) });
      return [];
    });
    const collected = await withDeadlineOr(reading, COLLECTOR_TIMEOUT_MS, clock, () => []);
    return collected.length > 0 ? collected : stderrMessages;
  }

  #logTail(): string {
    const { logFile } = this.#options;
    const size = fileSize(logFile);
    // If the log file is shorter than it was at the server's start, it has been truncated meanwhile.
    const start = this.#logStartOffset > size ? 0 : this.#logStartOffset;
    const from = Math.max(start, size - LOG_TAIL_BYTES);
    if (size <= from) return "";
    const file = openSync(logFile, "r");
    try {
      const bytes = Buffer.alloc(size - from);
      return bytes.toString("utf8", 0, readSync(file, bytes, 0, bytes.length, from));
    } finally {
      closeSync(file);
    }
  }
}

/**
 * The locale variables that keep the server's log readable. With the character type C, translated messages
 * lose every letter that is not ASCII. On a host without C.UTF-8, PostgreSQL falls back to C.
 */
const READABLE_LOG_LOCALE = { LC_ALL: "", LC_CTYPE: "C.UTF-8", LC_COLLATE: "C", LC_MESSAGES: "C" };

function spawnDetached(
  command: readonly string[],
  { dataDirectory: directory, spoolDirectory }: PostmasterOptions,
  output: number,
  onExit: (code: number | null, signal: string | null) => void,
): Result<number, string> {
  try {
    // The postmaster would change into the data directory later anyway. Starting it there lets the next
    // supervisor recognize it by its working directory from its first moment on.
    const child = startDaemon(command, {
      output,
      directory,
      environment: {
        PGBACKREST_SPOOL_PATH: spoolDirectory,
        ...serverEnvironment(process.env, directory),
        ...READABLE_LOG_LOCALE,
      },
    });
    void child.exited.then(() => onExit(child.exitCode, child.signalCode?.toString() ?? null));
    giveOrdinaryPriority(child.pid);
    return ok(child.pid);
  } catch (error) {
    return err(`${command[0] ?? ""} could not be started: ${messageOf(error)}`);
  }
}

interface PidFile {
  readonly pid: number;
  readonly startedAtMs: number;
  /** True if the file has its status line, which the server writes after it has bound its sockets. */
  readonly hasSockets: boolean;
  /** The directory and the port of the server's Unix socket. Null if the server has none. */
  readonly socket: { readonly directory: string; readonly port: number } | null;
  /** Like `socket`, together with the first TCP address on which the server listens. */
  readonly place: ListenSettings | null;
}

/**
 * Parses `postmaster.pid`. Its lines are the process id, the data directory, the start time, the port, the
 * socket directory, the listen address, the shared memory key and the status. The lock file beside a Unix
 * socket starts with the same lines.
 */
export function parsePidFile(text: string): PidFile | null {
  const lines = text.split("\n").map((line) => line.trim());
  const pid = Number(lines[0]);
  if (!Number.isSafeInteger(pid) || pid <= 0) return null;
  const [port = "", socketDirectory = "", listenAddresses = ""] = lines.slice(3, 6);
  return {
    pid,
    startedAtMs: (Number(lines[2]) || 0) * 1000,
    hasSockets: (lines[7] ?? "") !== "",
    socket: socketDirectory === "" ? null : { directory: socketDirectory, port: Number(port) },
    place: socketDirectory === "" ? null : { listenAddresses, port: Number(port), socketDirectory },
  };
}

/** Reads a data directory's `postmaster.pid`. Returns null if the file is missing or damaged. */
export function readPidFile(dataDirectory: string): PidFile | null {
  const file = readLockFile(join(dataDirectory, "postmaster.pid"));
  if (file?.socket == null || /^[/@]/.test(file.socket.directory)) return file;
  // A relative socket directory starts at the data directory, and libpq would take it for a host name. The
  // path is not normalized, because `..` leads elsewhere if the data directory is a symbolic link.
  return { ...file, socket: { ...file.socket, directory: `${dataDirectory}/${file.socket.directory}` } };
}

/**
 * Finds the server that runs on a cluster's data, for a process other than its supervisor. Returns null if
 * there is no such server, or this user cannot see it.
 */
export function findServer(
  dataDirectory: string,
): { readonly pid: number; readonly place: ListenSettings } | null {
  try {
    const [file, directory] = [readPidFile(dataDirectory), managedDirectoryId(dataDirectory)];
    if (file?.place == null || directory === null || postgresIn(directory, file.pid) === null) return null;
    return { pid: file.pid, place: file.place };
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "EACCES") return null;
    throw error;
  }
}

function readLockFile(file: string): PidFile | null {
  if (!existsSync(file)) return null;
  return unlessMissingSync(() => parsePidFile(readFileSync(file, "utf8")));
}

/**
 * Removes a leftover `postmaster.pid`, and the lock file of its socket. PostgreSQL refuses to start while
 * such a file names an existing process, even if that is a zombie or another program (a container reuses
 * process ids quickly).
 *
 * The caller has established that no `postgres` process runs in the directory. That is not certain for a
 * process whose working directory this user may not read, so in that case the files stay, and PostgreSQL
 * decides.
 */
function removeStalePidFile(dataDirectory: string): void {
  const file = readPidFile(dataDirectory);
  if (file === null || !existsSync(`/proc/${file.pid}`)) return;
  const { pid, startedAtMs, socket } = file;
  const socketLockFile = socket === null ? null : join(socket.directory, `.s.PGSQL.${socket.port}.lock`);
  if (processState(pid) !== null && workingDirectoryOf(pid) === null) return;
  const lock = socketLockFile === null ? null : readLockFile(socketLockFile);
  // The process that has this id now may be another PostgreSQL on the same socket. Its lock file would have a
  // different start time.
  if (socketLockFile !== null && lock?.pid === pid && lock.startedAtMs === startedAtMs)
    rmSync(socketLockFile, { force: true });
  rmSync(join(dataDirectory, "postmaster.pid"), { force: true });
}

function fileSize(path: string): number {
  return existsSync(path) ? statSync(path).size : 0;
}
