/**
 * The supervisor's disk thread, which does all of its work on files. The thread may use synchronous calls, so
 * it has no `await` between a check and its effect, during which a pledge (a record on disk to accept no more
 * of a primary's WAL) could slip in (invariants F1 to F3 in `roadmap/0002-failover.md`).
 *
 * A disk that hangs blocks only this thread, and not the main thread (`supervise.ts`).
 */
import { chmodSync, rmSync } from "node:fs";
import { defined } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import type { DiskStatus } from "../cluster/observation.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { installationOf } from "../postgres/versions.ts";
import { ownUser } from "../system/system-user.ts";
import { inspectExistingData } from "./adopt/other-manager.ts";
import { Watchdog } from "./failover/watchdog.ts";
import { openWatchdogDevice } from "./failover/watchdog-device.ts";
import type {
  AnswerOf,
  ArgumentOf,
  CallName,
  DiskFacts,
  FromDiskThread,
  SupervisorSettings,
  ToDiskThread,
} from "./main-thread/thread-protocol.ts";
import { findServer } from "./postmaster.ts";
import { recordLevel } from "./process/await-member.ts";
import { linkGuacamoleExecutable, pathWithGuacamole } from "./process/executable-link.ts";
import { SupervisorHandover } from "./process/hand-over.ts";
import { hostTime } from "./process/host-time.ts";
import type { LockHolder } from "./process/lock-holder.ts";
import { MemberGuard } from "./process/member-guard.ts";
import { killOldSupervisor, takeOverFromOldSupervisor } from "./process/replace-supervisor.ts";
import { startMember } from "./process/start-member.ts";
import { SelectedInstallation } from "./programs.ts";
import { MemberConnections } from "./socket/member-connections.ts";
import { MESSAGES } from "./socket/messages.ts";
import {
  CONTAINER_SOCKET_MODE,
  isForMainThread,
  type SupervisorRequest,
  type SupervisorResponse,
} from "./socket/protocol.ts";
import {
  createStateDirectory,
  linkChangeOf,
  StateLock,
  type StatePaths,
  statePaths,
} from "./state-directory.ts";
import { Supervisor } from "./supervisor.ts";

declare const self: Worker;

/**
 * The mode of the supervisor's socket on a host. It is restrictive, because any client of the socket can make
 * PostgreSQL load code.
 */
const HOST_SOCKET_MODE = 0o600;
/** The size of the path in `sockaddr_un`, without the terminating zero. */
const MAX_SOCKET_PATH_BYTES = 107;

type Handlers = {
  readonly [Name in CallName]: (asked: ArgumentOf<Name>) => AnswerOf<Name> | Promise<AnswerOf<Name>>;
};

/** The supervisor's log. */
export interface SupervisorLog extends Log {
  /** Starts to forward the log files of the supervisor's programs to this log. */
  readonly forwardLogs?: (paths: StatePaths) => Promise<LogForwarding>;
  /** Called after the last line was logged. */
  readonly finish?: () => void;
}

interface LogForwarding {
  /** Forwards the remaining lines, within a short time, and stops. */
  end(): Promise<void>;
}

/** Answers the main thread's calls from now on. Call it once, in the entry file of the disk thread. */
export function serveDiskThread(
  clock: Clock,
  openLog: (settings: SupervisorSettings) => SupervisorLog,
): void {
  let diskWork: DiskWork | null = null;
  const work = (): DiskWork => defined(diskWork, "the front asks nothing before the beginning");
  const earlyLogLines: ArgumentOf<"log">[] = [];
  const handlers: Handlers = {
    begin: async (settings) => {
      const log = openLog(settings);
      diskWork = new DiskWork(await lockStateDirectory(settings, clock, log));
      for (const line of earlyLogLines.splice(0)) diskWork.writeLog(line);
      return diskWork.places;
    },
    log: (line) => {
      if (diskWork === null) earlyLogLines.push(line);
      else diskWork.writeLog(line);
      return null;
    },
    listening: () => work().listening(),
    request: (asked) => work().request(asked),
    facts: ({ wantsExisting }) => work().facts(wantsExisting),
    removeSocket: () => work().removeSocket(),
    standBy: () => work().standBy(),
    end: () => work().end(),
  };
  self.onmessage = async ({ data }: MessageEvent<string>) => {
    const { id, name, asked } = parseJson(data) as ToDiskThread;
    try {
      sendToMainThread({ kind: "answer", id, answer: await handlers[name](asked as never) });
    } catch (error) {
      sendToMainThread({ kind: "failure", id, message: messageOf(error) });
    }
  };
}

function sendToMainThread(message: FromDiskThread): void {
  self.postMessage(JSON.stringify(message));
}

/** What the supervisor has once it holds the lock of the state directory. */
interface SupervisorContext {
  readonly settings: SupervisorSettings;
  readonly clock: Clock;
  readonly log: SupervisorLog;
  /**
   * The forwarding of the programs' logs in a container. Null on a host, where the logs stay in their files.
   */
  readonly forwarding: LogForwarding | null;
  readonly paths: StatePaths;
  readonly socketPath: string;
  readonly installation: SelectedInstallation;
  readonly username: string;
  readonly lock: StateLock;
  /** The supervisor that this one replaces, if there is one. */
  readonly before: LockHolder | null;
}

/**
 * Finds PostgreSQL's programs, and locks the state directory. If this supervisor is a replacement, it gets
 * the lock from the running one.
 */
async function lockStateDirectory(
  settings: SupervisorSettings,
  clock: Clock,
  log: SupervisorLog,
): Promise<SupervisorContext> {
  const { uid, username } = ownUser();
  if (uid === 0) {
    throw new Error(
      "PostgreSQL does not run as root, and so does not its supervisor: run it as PostgreSQL's system user (postgres.user)",
    );
  }
  const major = majorOfData(settings.dataDirectory);
  const found = installationOf(settings.binDirectory, process.env["PATH"] ?? "", major);
  if (!found.ok) throw new Error(found.error);
  const paths = statePaths(settings.dataDirectory);
  const socketPath = settings.socketPath ?? paths.socketFile;
  if (Buffer.byteLength(socketPath) > MAX_SOCKET_PATH_BYTES) {
    throw new Error(
      `the socket path ${socketPath} is longer than the ${MAX_SOCKET_PATH_BYTES} bytes that Unix sockets allow; set supervisor.socket`,
    );
  }
  createStateDirectory(paths, username);
  const lock = new StateLock(paths);
  const hasLock = lock.take();
  if (!hasLock && !settings.isReplacement) {
    throw new Error(
      `another supervisor controls ${paths.dataDirectory} already (it holds ${paths.lockFile})`,
    );
  }
  // With programs of another major version, this supervisor would treat the running server's data as foreign.
  if (!hasLock && found.value.major !== major && findServer(paths.dataDirectory) !== null)
    throw new Error(
      `${found.value.binDirectory} has PostgreSQL ${found.value.major}, but the running server is ${major}: set postgres.bin-dir to that server's binaries`,
    );
  const { release, startedWith } = settings;
  const predecessor = hasLock
    ? null
    : await takeOverFromOldSupervisor({
        paths,
        socketPath,
        lock,
        release,
        startedWith,
        hostTime: hostTime(),
        clock,
        log,
      });
  // `PATH` is set in this thread, because it starts all programs and has its own copy of the environment.
  process.env["PATH"] = pathWithGuacamole(process.env["PATH"], settings.dataDirectory);
  try {
    if (Bun.isStandaloneExecutable) linkGuacamoleExecutable(settings.dataDirectory, process.execPath);
  } catch (error) {
    // This error is not fatal, because PostgreSQL needs its supervisor all the more on a full disk. The
    // earlier link, or the rest of `PATH`, may be sufficient.
    log.warn("supervisor.program-not-linked", { message: messageOf(error) });
  }
  try {
    recordLevel(paths);
  } catch (error) {
    // Without the record, a container's next supervisor only waits for its member before it starts.
    log.warn("supervisor.level-not-recorded", { message: messageOf(error) });
  }
  const installation = new SelectedInstallation(found.value);
  const forwarding = settings.isContainer ? ((await log.forwardLogs?.(paths)) ?? null) : null;
  return {
    settings,
    clock,
    log,
    forwarding,
    paths,
    socketPath,
    installation,
    username,
    lock,
    before: predecessor,
  };
}

/** Carries out the main thread's calls, once the state directory is locked. */
class DiskWork {
  readonly #context: SupervisorContext;
  readonly #supervisor: Supervisor;
  readonly #memberGuard: MemberGuard | null;
  readonly #handOver: SupervisorHandover;
  readonly #watchdog: Watchdog;
  /** True if the supervisor that has asked to replace this one would not feed this one's watchdog device. */
  #successorDropsWatchdog = false;
  readonly #memberConnections = new MemberConnections();
  #disks: readonly DiskStatus[] = [];
  #hasListened = false;
  /** True once a volume was found to be mounted over the state directory. */
  #isStateDirectoryMountedOver = false;
  /** True once this supervisor exits because the data directory's link leads elsewhere. */
  #hasDataMoved = false;

  constructor(context: SupervisorContext) {
    const { settings, paths, installation, clock, log } = context;
    const { startedWith, release, rehearsalCommand } = settings;
    this.#context = context;
    this.#memberGuard = settings.isContainer ? null : new MemberGuard({ clock, log, start: startMember });
    this.#watchdog = new Watchdog({
      mode: startedWith.watchdog?.mode ?? "off",
      open: () =>
        openWatchdogDevice(defined(startedWith.watchdog, "only a watchdog that is on is opened").device),
      nowMs: () => clock.nowMs(),
      log,
    });
    this.#supervisor = new Supervisor({
      paths,
      installation,
      release,
      startedWith,
      rehearsalCommand,
      superuserSystemUsers: ["root", context.username],
      clock,
      log,
      onEvent: (event) => sendToMainThread({ kind: "event", event }),
      mainThread: {
        disks: () => this.#disks,
        onServer: (server) => sendToMainThread({ kind: "server", server }),
        onStopAdvances: () => sendToMainThread({ kind: "stop-advances" }),
        onLease: (lease) => sendToMainThread({ kind: "lease", lease }),
      },
      hostTime: hostTime(),
      watchdog: this.#watchdog,
      memberGuard: this.#memberGuard,
    });
    this.#handOver = new SupervisorHandover(context.lock, clock);
    this.#notifyMainThreadOfHandover();
    // The socket file of a killed supervisor would prevent binding a new socket. Holding the lock proves that
    // nobody listens on the old one.
    this.removeSocket();
  }

  get places(): AnswerOf<"begin"> {
    return { paths: this.#context.paths, socketPath: this.#context.socketPath };
  }

  writeLog({ level, event, fields }: ArgumentOf<"log">): void {
    this.#context.log[level](event, fields);
  }

  listening(): null {
    const { settings, socketPath, before: predecessor, installation, log } = this.#context;
    // Until this call only the socket's owner could connect. The mode is not set by a umask, because that
    // would apply to the files of both threads.
    chmodSync(socketPath, settings.isContainer ? CONTAINER_SOCKET_MODE : HOST_SOCKET_MODE);
    if (this.#hasListened) {
      this.#supervisor.pooler.resumeLoop();
      return null;
    }
    this.#hasListened = true;
    // The old supervisor may still be running, and would not know of new pledges. So it is terminated before
    // this one answers any request.
    if (predecessor !== null) killOldSupervisor(predecessor);
    const { release } = settings;
    log.info("supervisor.listening", { socketPath, release, postgresVersion: installation.version });
    return null;
  }

  async request({
    request,
    connectionId: line,
    disks,
    isShuttingDown,
  }: ArgumentOf<"request">): Promise<SupervisorResponse | null> {
    const supervisor = this.#supervisor;
    this.#disks = disks;
    if (line !== null && this.#exitIfMountedOver()) return null;
    if (line !== null && !isShuttingDown && this.#exitIfDataMoved(request)) return null;
    if (request.kind === "install-certificates" && line !== null) this.#memberConnections.claim(line);
    if (request.kind === "hand-over") this.#successorDropsWatchdog = request.dropsWatchdog === true;
    const carryOut = async (): Promise<SupervisorResponse> => {
      if (isForMainThread(request)) return supervisor.handle({ kind: "look" });
      const response = await supervisor.handle(
        request,
        () => line === null || this.#memberConnections.isCurrentMember(line),
      );
      return request.kind === "hand-over" ? this.#handOver.answer(response) : response;
    };
    const response = await this.#handOver.runRequest(request, carryOut);
    // This runs in a later iteration of the event loop, so that the answer is sent first.
    if (request.kind === "hand-over") setImmediate(() => this.#handOver.onAnswerSent());
    return response;
  }

  facts(wantsExisting: boolean): DiskFacts {
    const { dataDirectory } = this.#context.paths;
    return {
      ...this.#supervisor.facts,
      ...(wantsExisting ? { existingServes: inspectExistingData(dataDirectory, "").serves } : {}),
    };
  }

  removeSocket(): null {
    rmSync(this.#context.socketPath, { force: true });
    return null;
  }

  /**
   * Releases the lock for the next supervisor. Resolves only if that supervisor does not come up, and this
   * one has to continue.
   */
  async standBy(): Promise<null> {
    void this.#supervisor.pooler.suspendLoop();
    // PostgreSQL's lease is still enforced during the wait. The member cannot reach this process meanwhile,
    // so the member guard must not conclude that the member hangs.
    const wait = () =>
      this.#handOver.releaseLockUntilReplacementFails(() => this.#memberGuard?.recordContact());
    await (this.#successorDropsWatchdog ? this.#watchdog.disarmDuring(wait) : wait());
    this.#context.log.warn("supervisor.goes-on", {
      why: "the one that was to take its place did not come up",
    });
    this.#notifyMainThreadOfHandover();
    return this.removeSocket();
  }

  async end(): Promise<null> {
    const { lock, log, forwarding } = this.#context;
    const { pooler } = this.#supervisor;
    // If a volume was mounted over PgBouncer's directory, the next supervisor cannot find that PgBouncer, but
    // needs its port. So it is stopped in that case.
    await (this.#isStateDirectoryMountedOver ? pooler.stop() : pooler.suspendLoop());
    await this.#supervisor.enforceDeadlines(lock);
    // The main thread stops enforcing the lease, because the next supervisor may extend it.
    sendToMainThread({ kind: "lease", lease: null });
    await this.#supervisor.close();
    await forwarding?.end();
    lock.release();
    log.info("supervisor.ended", {});
    log.finish?.();
    return null;
  }

  #notifyMainThreadOfHandover(): void {
    void this.#handOver.granted.then(() => sendToMainThread({ kind: "granted" }));
  }

  /**
   * Checks whether the data's volume was mounted over the state directory after this supervisor started, and
   * if so makes the supervisor exit. Its fencing state is then not that of the data, and must not be written
   * beside the data. The next supervisor reads the real state.
   */
  #exitIfMountedOver(): boolean {
    const { lock, paths, log } = this.#context;
    if (!this.#isStateDirectoryMountedOver && !this.#supervisor.hasServer && lock.isMountedOver()) {
      log.warn("supervisor.directory-covered", { directory: paths.stateDirectory });
      this.#isStateDirectoryMountedOver = true;
      sendToMainThread({ kind: "covered" });
    }
    return this.#isStateDirectoryMountedOver;
  }

  /**
   * Checks whether the data directory's link has changed since this supervisor started, and if so makes the
   * supervisor exit as soon as it is at rest. All its components use the paths of its start, so a clone would
   * return to the old disk. The next supervisor resolves the link again.
   *
   * The exit leaves the request unanswered, so it is taken only at a status request or at long work, both of
   * which the member repeats.
   */
  #exitIfDataMoved({ kind }: SupervisorRequest): boolean {
    if (this.#hasDataMoved) return true;
    const isRepeated = kind === "look" || MESSAGES[kind].lane === "queue";
    if (!isRepeated || this.#supervisor.hasServer || !this.#handOver.isIdle) return false;
    const change = linkChangeOf(this.#context.paths);
    if (change?.isUsable !== true || !this.#supervisor.isAtRest) return false;
    this.#context.log.info("supervisor.data-moved", { directory: change.target });
    this.#hasDataMoved = true;
    sendToMainThread({ kind: "covered" });
    return true;
  }
}
