import { closeSync, existsSync, openSync, readFileSync, readSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { withinOr } from "../base/within.ts";
import type { ServerPlace } from "../cluster/managed-settings.ts";
import { type Message, messagesIn } from "../cluster/monitoring/server-messages.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import type { Headway, WatchedWork } from "../cluster/status/headway.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { hasShutDown } from "../postgres/control-data.ts";
import {
  closeToOthers,
  ensureStandbySignal,
  ownDirectory,
  removeStandbySignal,
} from "../postgres/data-directory.ts";
import { fatalIn } from "../postgres/last-fatal.ts";
import { collectedMessages } from "../postgres/log-ends.ts";
import { forgetReachedData, hasReachedData } from "../postgres/parameters/dry-start.ts";
import { saidOf } from "../postgres/parameters/try-config.ts";
import {
  allPostgresIn,
  childIdsOf,
  childOf,
  type DirectoryId,
  directoryId,
  type OwnProcess,
  postgresIn,
  type StartedProcess,
  signalOwn,
  workingDirectoryOf,
} from "../system/own-processes.ts";
import { giveOrdinaryPriority, serverEnvironment, startDaemon } from "../system/program.ts";
import { closeConnectionsOf } from "./process/client-socket.ts";
import { FastStop, type StopLimit } from "./process/fast-stop.ts";
import { HeadwayWatch } from "./process/headway-watch.ts";
import { onProcessEnd } from "./process/process-end.ts";
import { parentOf, processState, processTitle } from "./process/process-table.ts";
import { endStalledLogins } from "./process/stalled-logins.ts";
import { IMMEDIATE_DEADLINE_MS } from "./socket/protocol.ts";

export interface RunningPostmaster {
  readonly pid: number;
  readonly startedAtMs: number;
  /** With the id it names one process for ever, however often ids are used again. Null: it was gone too soon to ask. */
  readonly startTicks: number | null;
}

export interface PostmasterExit {
  readonly code: number | null;
  readonly signal: string | null;
  /** The error in its log that has ended it. Never rejects. */
  readonly cause: Promise<{ readonly fatal?: string }>;
  /** We asked for it. */
  readonly wasStopped: boolean;
  /** It never came as far as its data: its configuration or its host ended it. */
  readonly isBeforeData: boolean;
}

export interface StartFailure {
  readonly message: string;
  /** As in `PostmasterExit`. */
  readonly isBeforeData: boolean;
}

export interface PostmasterOptions {
  readonly dataDirectory: string;
  readonly logFile: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Told of a start before any file is touched, and of an end together with `onExited`. */
  readonly onServer?: (server: StartedProcess | null) => void;
  /** Absent: they are taken to work. */
  readonly disks?: () => readonly DiskStatus[];
  /** A fast stop has got more time. */
  readonly onStopAdvances?: (() => void) | undefined;
  /** As `hasSentAll` in `Headway`. */
  readonly onSentAll?: () => void;
  readonly onStarted: (postmaster: RunningPostmaster) => void;
  /** A server that was started here has its sockets, and has written `postmaster.opts`. */
  readonly onListening?: () => void;
  readonly onExited: (exit: PostmasterExit) => void;
}

/** How often a stranger that was told to end is looked at. */
const STRANGER_END_MS = 20;
const POLL_MS = 3;
const STRANGER_LOOK_MS = 250;
const STOP_LOOK_MS = 150;
/** From spawn to sockets bound; PostgreSQL needs some 20 ms. */
const START_DEADLINE_MS = 10_000;
const KILL_DEADLINE_MS = 10_000;
const LOG_TAIL_BYTES = 32_768;
/** How long the logging collector gets to write what a server said last. Its file is read for as long again, since its disk may hang. */
const COLLECTOR_MS = 250;
/** Modes with which PostgreSQL does not start: its group may only read, and others may do nothing. */
const MODE_REFUSED = 0o027;
const NOTHING_SAID = "no reason was found in its log file; check log_destination for where it logs";

interface Held extends RunningPostmaster {
  /** Null: it was gone too soon to ask. */
  readonly own: OwnProcess | null;
  readonly ended: PromiseWithResolvers<void>;
  readonly headway: HeadwayWatch | null;
}

/**
 * One PostgreSQL server process of one data directory: starts it, finds it again, sees it end within milliseconds, ends
 * it. It is detached: it lives on when this process ends.
 */
export class Postmaster {
  /** `pg_upgrade` starts and stops a server of its own on this data. */
  isLent = false;
  readonly #options: PostmasterOptions;
  #running: Held | null = null;
  /** Ends the watch of a postmaster that is not our child. */
  #unwatch: (() => void) | null = null;
  #isStopping = false;
  /** The stop that goes on while it advances. */
  #patientStop: FastStop | null = null;
  #isReloadOwed = false;
  #logStart = 0;
  #place: { readonly of: Held; readonly at: ServerPlace | null } | null = null;

  constructor(options: PostmasterOptions) {
    this.#options = options;
  }

  get running(): RunningPostmaster | null {
    if (this.#running === null) return null;
    const { pid, startedAtMs, startTicks } = this.#running;
    return { pid, startedAtMs, startTicks };
  }

  /** Where the running server listens, whatever the settings say by now. Null: it has made no Unix socket. */
  get place(): ServerPlace | null {
    const running = this.#running;
    if (running === null) return null;
    if (this.#place?.of !== running) {
      const file = readPidFile(this.#options.dataDirectory);
      this.#place = file?.pid === running.pid && file.hasSockets ? { of: running, at: file.place } : null;
    }
    return this.#place?.at ?? null;
  }

  /** Every process of the server that runs, itself among them. */
  processes(): readonly OwnProcess[] {
    const own = this.#running?.own ?? null;
    return own === null ? [] : allPostgresIn(own.directory);
  }

  /** @param work null: only a stop is told of. @returns null if nothing is watched. */
  headway(work: WatchedWork | null): Headway | null {
    const [watch, stop] = [this.#running?.headway ?? null, this.#patientStop];
    if (watch === null || (work === null && stop === null)) return null;
    const nowMs = this.#options.clock.nowMs();
    if (work !== null && stop === null) watch.look(work, nowMs);
    return {
      ...(watch.advancedAtMs === null ? {} : { advancedAgoMs: Math.round(nowMs - watch.advancedAtMs) }),
      ...(stop?.isWritten === false ? { isShuttingDown: true } : {}),
      ...(stop === null ? {} : { hasSentAll: stop.hasSentAll }),
    };
  }

  /** As in `FastStop`. */
  get commitsNoMore(): boolean {
    return this.#patientStop?.commitsNoMore === true;
  }

  /** Finds a postmaster that an earlier supervisor started, and watches it. */
  adopt(): void {
    if (this.#running !== null || this.isLent) return;
    const directory = ownDirectory(this.#options.dataDirectory);
    const file = readPidFile(this.#options.dataDirectory);
    if (file === null || directory === null) return;
    // The file may have been written in another PID namespace: only where a process works says that it is the one.
    const own = postgresIn(directory, file.pid);
    if (own === null) return;
    // The id may have been given to a backend of a postmaster that is gone: only a parentless one is the postmaster.
    const parent = parentOf(file.pid);
    if (parent !== null && postgresIn(directory, parent) !== null) return;
    const { startTicks } = own;
    this.#begin({ pid: file.pid, startedAtMs: file.startedAtMs, startTicks, own });
    this.#logStart = Math.max(0, fileSize(this.#options.logFile) - LOG_TAIL_BYTES);
    this.#unwatch = onProcessEnd(own, () => this.#end(null, null));
    this.#options.log.info("supervisor.postmaster.adopted", { pid: file.pid });
  }

  /**
   * Starts PostgreSQL as a standby and waits until its process runs with its sockets bound (not until it takes
   * connections). `isWanted` is asked last thing before the spawn: a stop may have come in between.
   *
   * @param role `primary` only for the very primary that has ended cleanly (`restarting.ts`).
   */
  async start(
    command: readonly string[],
    isWanted: () => boolean,
    role: "standby" | "primary" = "standby",
  ): Promise<Result<void, "unwanted" | StartFailure>> {
    this.adopt();
    if (this.#running !== null) return ok(undefined);
    const { dataDirectory, logFile, clock } = this.#options;
    const directory = ownDirectory(dataDirectory);
    if (directory === null)
      return err({ message: `${dataDirectory} lacks guacamole's marker file`, isBeforeData: false });
    if (!(await this.#clear([directory]))) {
      const message = `processes of an earlier PostgreSQL in ${dataDirectory} do not exit`;
      return err({ message, isBeforeData: false });
    }
    if (!isWanted()) return err("unwanted");
    if (this.#running !== null) return ok(undefined);
    if (closeToOthers(dataDirectory, MODE_REFUSED))
      this.#options.log.warn("supervisor.data-directory.closed", { to: "others" });
    removeStalePidFile(dataDirectory);
    forgetReachedData(dataDirectory);
    // PostgreSQL removes the list of its collector's files too, but a start may fail before that.
    for (const name of ["promote", "recovery.signal", "current_logfiles"])
      rmSync(join(dataDirectory, name), { force: true });
    if (role === "primary") removeStandbySignal(dataDirectory);
    else ensureStandbySignal(dataDirectory);
    const output = openSync(logFile, "a", 0o600);
    this.#logStart = fileSize(logFile);
    const spawned = spawnDetached(command, dataDirectory, output, (code, signal) => this.#end(code, signal));
    closeSync(output);
    if (!spawned.ok) return err({ message: spawned.error, isBeforeData: false });
    const pid = spawned.value;
    const child = childOf(pid);
    const own = child === null ? null : { ...child, directory };
    this.#begin({ pid, startedAtMs: clock.wallMs(), startTicks: child?.startTicks ?? null, own });
    const deadlineMs = clock.nowMs() + START_DEADLINE_MS;
    while (clock.nowMs() < deadlineMs) {
      if (this.running?.pid !== spawned.value) {
        const isBeforeData = !hasReachedData(dataDirectory);
        const lines = (await this.#messages(true)).map(({ severity, text }) => `${severity}:  ${text}`);
        const said = saidOf(lines.join("\n") || this.#logTail()) || NOTHING_SAID;
        const when = isBeforeData ? "before it opened its data directory" : "while it started";
        return err({ message: `PostgreSQL ended ${when}: ${said}`, isBeforeData });
      }
      const file = readPidFile(dataDirectory);
      if (file?.pid === spawned.value && this.#isReloadOwed) {
        this.#isReloadOwed = false;
        this.reload();
      }
      if (file?.pid === spawned.value && file.hasSockets) {
        this.#options.onListening?.();
        return ok(undefined);
      }
      await clock.sleep(POLL_MS);
    }
    // It removes left-over temporary files before it says that it listens, and after a crash there may be very many.
    if (hasReachedData(dataDirectory)) return ok(undefined);
    return err({
      message: `PostgreSQL did not start listening within ${START_DEADLINE_MS / 1_000} s: ${saidOf(this.#logTail())}`,
      isBeforeData: false,
    });
  }

  /**
   * Ends PostgreSQL, every process of it. Resolves once all are gone: from then on nothing is acknowledged here.
   *
   * @param immediateMs how long an immediate stop that follows a fast one may take before it becomes a kill.
   * @returns false if processes do not end even when killed (the kernel holds them).
   */
  async stop(
    mode: "fast" | "immediate",
    limit: number | StopLimit,
    immediateMs: number = IMMEDIATE_DEADLINE_MS,
  ): Promise<boolean> {
    const stopLimit: StopLimit = typeof limit === "number" ? { deadlineMs: limit } : limit;
    const { deadlineMs, whileAdvancing } = stopLimit;
    this.adopt();
    const running = this.#running;
    // It may have been moved with its server: then both are cleared, the one that it has and the one that is there now.
    const directories = new Set([running?.own?.directory, ownDirectory(this.#options.dataDirectory)]);
    if (running !== null) {
      this.#isStopping = true;
      // One that is stopped by a signal hears no other; its children end with it.
      const isFrozen = processState(running.pid) === "stopped";
      if (isFrozen) this.#options.log.warn("supervisor.stop.escalated", { to: "kill", why: "frozen" });
      if (isFrozen || mode === "immediate") this.#signal(isFrozen ? "SIGKILL" : "SIGQUIT");
      const hasEnded =
        mode === "fast"
          ? await this.#endsFast(running, stopLimit)
          : await this.#endsWithin(running.ended.promise, deadlineMs);
      if (!hasEnded && mode === "fast") {
        this.#signal("SIGQUIT");
        const why = whileAdvancing ? "stood still" : "took too long";
        this.#options.log.warn("supervisor.stop.escalated", { to: "immediate", why, deadlineMs });
        await this.#endsWithin(running.ended.promise, immediateMs);
      }
      if (this.#running === running) {
        this.#signal("SIGKILL");
        this.#options.log.warn("supervisor.stop.escalated", { to: "kill" });
        await this.#endsWithin(running.ended.promise, KILL_DEADLINE_MS);
      }
    }
    const isClear = await this.#clear([...directories].filter((directory) => directory != null));
    return isClear && (await this.#strangerEnds());
  }

  /**
   * A PostgreSQL that works in the place for ours, on data that does not carry our mark: somebody else's, which is left alone. Null:
   * there is none.
   */
  get strangerPid(): number | null {
    const { dataDirectory } = this.#options;
    const directory = directoryId(dataDirectory);
    if (directory === null || ownDirectory(dataDirectory) !== null) return null;
    return allPostgresIn(directory)[0]?.pid ?? null;
  }

  /**
   * Ends such a server cleanly: its data is about to become this cluster's. It is never killed.
   *
   * @returns false if it still runs after the deadline.
   */
  async endStranger(deadlineMs: number): Promise<boolean> {
    const { dataDirectory, clock } = this.#options;
    const directory = ownDirectory(dataDirectory) === null ? directoryId(dataDirectory) : null;
    const file = readPidFile(dataDirectory);
    const stranger = directory === null || file === null ? null : postgresIn(directory, file.pid);
    if (stranger !== null) signalOwn(stranger, "SIGINT");
    const untilMs = clock.nowMs() + deadlineMs;
    while (this.strangerPid !== null) {
      if (clock.nowMs() >= untilMs) return false;
      await clock.sleep(STRANGER_END_MS);
    }
    return true;
  }

  /** Has PostgreSQL read its settings again. False: it does not run. */
  reload(): boolean {
    if (this.#running === null) return false;
    // A process that has not come as far as its own handlers is *ended* by this signal. Its pid file says that it has; until
    // then the reload is owed, since it may have read its settings already.
    if (this.#hasHandlers()) this.#signal("SIGHUP");
    else this.#isReloadOwed = true;
    return true;
  }

  /** Has a standby look for the promote file. False: it does not run, or not far enough to look. */
  tellToPromote(): boolean {
    if (this.#running === null || !this.#hasHandlers()) return false;
    this.#signal("SIGUSR1");
    return true;
  }

  #signal(signal: NodeJS.Signals): void {
    const own = this.#running?.own ?? null;
    if (own !== null) signalOwn(own, signal);
  }

  #hasHandlers(): boolean {
    return readPidFile(this.#options.dataDirectory)?.pid === this.#running?.pid;
  }

  /**
   * Ends the walreceiver directly. The startup process, which normally does that after a reload, may be busy (a recovery
   * conflict) for as long as `max_standby_streaming_delay`, while the walreceiver goes on acknowledging.
   */
  endWalReceiver(clusterName: string): void {
    const postmaster = this.#running?.own ?? null;
    if (postmaster === null) return;
    const title = `postgres: ${clusterName}: walreceiver`;
    // By the title first: a standby may have thousands of sessions.
    for (const pid of childIdsOf(postmaster.pid) ?? this.processes().map((own) => own.pid)) {
      const own = processTitle(pid)?.startsWith(title) ? postgresIn(postmaster.directory, pid) : null;
      if (own !== null) signalOwn(own, "SIGTERM");
    }
  }

  /** As the message `disconnect-clients` says. */
  disconnectClients(pids: readonly number[]): void {
    const postmaster = this.#running?.own ?? null;
    if (postmaster === null) return;
    for (const pid of pids) {
      const own = pid === postmaster.pid ? null : postgresIn(postmaster.directory, pid);
      if (own !== null && !closeConnectionsOf(pid)) signalOwn(own, "SIGTERM");
    }
  }

  /** @returns how many connections were ended. */
  endStalledLogins(): number {
    const postmaster = this.#running?.own ?? null;
    return postmaster === null ? 0 : endStalledLogins(postmaster);
  }

  /** What the walreceiver's title says of it; null: there is none. */
  walReceiverStatus(): string | null {
    for (const { pid } of this.processes()) {
      const [, doing] = /^postgres: (?:.*: )?walreceiver(.*)$/.exec(processTitle(pid) ?? "") ?? [];
      if (doing !== undefined) return doing.trim().startsWith("streaming") ? "streaming" : "starting";
    }
    return null;
  }

  /** Stops watching; PostgreSQL lives on. */
  release(): void {
    this.#unwatch?.();
    this.#unwatch = null;
  }

  #begin(postmaster: Omit<Held, "ended" | "headway">): void {
    const { disks = () => [] } = this.#options;
    const headway = postmaster.own === null ? null : new HeadwayWatch(postmaster.own, disks);
    this.#running = { ...postmaster, headway, ended: Promise.withResolvers<void>() };
    this.#isStopping = false;
    this.#isReloadOwed = false;
    this.#options.onServer?.(postmaster.own);
    this.#options.onStarted(postmaster);
  }

  #end(code: number | null, signal: string | null): void {
    const running = this.#running;
    if (running === null) return;
    this.release();
    this.#running = null;
    const isBeforeData = !hasReachedData(this.#options.dataDirectory);
    // No error has ended a server that was shut down or killed, and a failover must not wait for its log.
    const hasFailed = !this.#isStopping && code !== 0 && signal !== "SIGKILL";
    const log = hasFailed ? this.#messages(code !== null) : Promise.resolve([]);
    const cause = log.then((messages) => fatalIn(messages, running.pid));
    this.#options.onServer?.(null);
    this.#options.onExited({ code, signal, cause, wasStopped: this.#isStopping, isBeforeData });
    running.ended.resolve();
  }

  async #endsFast({ ended, headway, own }: Held, limit: StopLimit): Promise<boolean> {
    const { clock, dataDirectory, onStopAdvances, onSentAll } = this.#options;
    const parts = { headway, postmaster: own, hasShutDown: () => hasShutDown(dataDirectory), onSentAll };
    const stop = new FastStop({ ...limit, ...parts }, clock.nowMs());
    if (limit.whileAdvancing) this.#patientStop = stop;
    this.#signal("SIGINT");
    try {
      for (let nowMs = clock.nowMs(), lookedAtMs = nowMs; nowMs < stop.untilMs; ) {
        if (await this.#endsWithin(ended.promise, POLL_MS)) return true;
        nowMs = clock.nowMs();
        stop.glance(nowMs);
        if (nowMs < Math.min(stop.untilMs, lookedAtMs + STOP_LOOK_MS)) continue;
        lookedAtMs = nowMs;
        if (stop.look(nowMs)) onStopAdvances?.();
      }
      return false;
    } finally {
      if (this.#patientStop === stop) this.#patientStop = null;
    }
  }

  #endsWithin(ended: Promise<void>, durationMs: number): Promise<boolean> {
    const hasEnded = ended.then(() => true);
    return withinOr(hasEnded, durationMs, this.#options.clock, () => false);
  }

  /** Children outlive a killed postmaster for a moment, and one that is busy for longer. No new server beside them. */
  async #clear(directories: readonly DirectoryId[]): Promise<boolean> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + KILL_DEADLINE_MS;
    while (clock.nowMs() < deadlineMs) {
      if (this.#running !== null) return true;
      const left = directories.flatMap(allPostgresIn);
      if (left.length === 0) return true;
      for (const own of left) signalOwn(own, "SIGKILL");
      await clock.sleep(POLL_MS);
    }
    return false;
  }

  /** A server that is not ours is not ended. While it runs there, the directory is not reported as idle. */
  async #strangerEnds(): Promise<boolean> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + KILL_DEADLINE_MS;
    while (this.strangerPid !== null) {
      if (clock.nowMs() >= deadlineMs) return false;
      await clock.sleep(STRANGER_LOOK_MS);
    }
    return true;
  }

  /**
   * From the files of the logging collector, or else from the server's own output.
   *
   * @param awaitsCollector the server has ended its other processes, so the collector ends soon.
   */
  async #messages(awaitsCollector: boolean): Promise<readonly Message[]> {
    const { dataDirectory, clock, log } = this.#options;
    const [own, directory] = [messagesIn(this.#logTail(), "stderr"), ownDirectory(dataDirectory)];
    const untilMs = clock.nowMs() + (awaitsCollector ? COLLECTOR_MS : 0);
    while (clock.nowMs() < untilMs && directory !== null && allPostgresIn(directory).length > 0)
      await clock.sleep(POLL_MS);
    const reading = collectedMessages(dataDirectory, LOG_TAIL_BYTES).catch((error: unknown) => {
      log.warn("supervisor.logs.not-read", { why: messageOf(error) });
      return [];
    });
    const collected = await withinOr(reading, COLLECTOR_MS, clock, () => []);
    return collected.length > 0 ? collected : own;
  }

  #logTail(): string {
    const { logFile } = this.#options;
    const size = fileSize(logFile);
    // It was emptied meanwhile, where it is shorter than it was.
    const start = this.#logStart > size ? 0 : this.#logStart;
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

/** In the locale C, translated messages lose every letter that ASCII lacks. On a host without C.UTF-8 PostgreSQL falls back to it. */
const READABLE_LOG = { LC_ALL: "", LC_CTYPE: "C.UTF-8", LC_COLLATE: "C", LC_MESSAGES: "C" };

function spawnDetached(
  command: readonly string[],
  directory: string,
  output: number,
  onExit: (code: number | null, signal: string | null) => void,
): Result<number, string> {
  try {
    // It works there later in any case; from its first moment on the next supervisor knows it by that.
    const child = startDaemon(command, {
      output,
      directory,
      environment: { ...serverEnvironment(process.env, directory), ...READABLE_LOG },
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
  /** The server has bound its sockets: it wrote its status. */
  readonly hasSockets: boolean;
  /** Null: it has no Unix socket. */
  readonly socket: { readonly directory: string; readonly port: number } | null;
  /** The same, with the first address on which it listens. */
  readonly place: ServerPlace | null;
}

/**
 * Reads `postmaster.pid`: id, directory, start, port, socket directory, address, shared memory, status. The lock beside a Unix
 * socket begins in the same way.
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

/** The postmaster of a data directory, by its pid file. Null: there is none, or the file is damaged. */
export function readPidFile(dataDirectory: string): PidFile | null {
  return readLock(join(dataDirectory, "postmaster.pid"));
}

/** The server that runs on a cluster's data, for a process that is not its supervisor. Null: there is none, or this user cannot see it. */
export function findServer(
  dataDirectory: string,
): { readonly pid: number; readonly place: ServerPlace } | null {
  try {
    const [file, directory] = [readPidFile(dataDirectory), ownDirectory(dataDirectory)];
    if (file?.place == null || directory === null || postgresIn(directory, file.pid) === null) return null;
    return { pid: file.pid, place: file.place };
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "EACCES") return null;
    throw error;
  }
}

function readLock(file: string): PidFile | null {
  if (!existsSync(file)) return null;
  return unlessMissingSync(() => parsePidFile(readFileSync(file, "utf8")));
}

/**
 * PostgreSQL refuses to start while a left-over file names a process that is there, even if it is another program by now
 * (ids are reused soon in a container), or dead and not buried yet. We know better: no `postgres` process works in the
 * directory. Of a process that we may not look into we do not: then PostgreSQL judges.
 */
function removeStalePidFile(dataDirectory: string): void {
  const file = readPidFile(dataDirectory);
  if (file === null || !existsSync(`/proc/${file.pid}`)) return;
  const { pid, startedAtMs, socket } = file;
  const socketLockFile = socket === null ? null : join(socket.directory, `.s.PGSQL.${socket.port}.lock`);
  if (processState(pid) !== null && workingDirectoryOf(pid) === null) return;
  const lock = socketLockFile === null ? null : readLock(socketLockFile);
  // The process that has the id by now may be a PostgreSQL on that socket, too: then its lock has another start time.
  if (socketLockFile !== null && lock?.pid === pid && lock.startedAtMs === startedAtMs)
    rmSync(socketLockFile, { force: true });
  rmSync(join(dataDirectory, "postmaster.pid"), { force: true });
}

function fileSize(path: string): number {
  return existsSync(path) ? statSync(path).size : 0;
}
