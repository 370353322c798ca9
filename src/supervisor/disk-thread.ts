/**
 * The thread that does all of the supervisor's work on files. It may use synchronous calls, and so has no `await` between a check and its
 * effect (F1 to F3). A disk that hangs stops it, and nothing else (`supervise.ts`).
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
import { lookAtExisting } from "./adopt/other-manager.ts";
import { Watchdog } from "./failover/watchdog.ts";
import { openWatchdogDevice } from "./failover/watchdog-device.ts";
import type {
  Answered,
  Asked,
  CallName,
  DiskFacts,
  FromDiskThread,
  SupervisorSettings,
  ToDiskThread,
} from "./main-thread/thread-protocol.ts";
import { findServer } from "./postmaster.ts";
import { HandOver } from "./process/hand-over.ts";
import { hostTime } from "./process/host-time.ts";
import type { LockHolder } from "./process/lock-holder.ts";
import { MemberGuard } from "./process/member-guard.ts";
import { linkOwnProgram, pathWithOwnProgram } from "./process/own-program.ts";
import { startMember } from "./process/start-member.ts";
import { end, takePlace } from "./process/successor.ts";
import { Programs } from "./programs.ts";
import { MemberLines } from "./socket/member-lines.ts";
import { isOfFront, type SupervisorResponse } from "./socket/protocol.ts";
import { createStateDirectory, StateLock, type StatePaths, statePaths } from "./state-directory.ts";
import { Supervisor } from "./supervisor.ts";

declare const self: Worker;

/** Any client of this socket can make PostgreSQL load code. A member in another container connects as one of the group. */
const OWNER_MODE = 0o600;
const CONTAINER_MODE = 0o660;
/** The space in `sockaddr_un`, without the final zero. */
const MAX_SOCKET_PATH_BYTES = 107;

type Handlers = {
  readonly [Name in CallName]: (asked: Asked<Name>) => Answered<Name> | Promise<Answered<Name>>;
};

/** The supervisor's log. */
export interface SupervisorLog extends Log {
  /** From now on it carries the logs of the supervisor's programs, too. */
  readonly forwardLogs?: (paths: StatePaths) => Promise<Forwarding>;
  /** The last line was logged. */
  readonly finish?: () => void;
}

interface Forwarding {
  /** Passes on the last lines, within a short time. */
  end(): Promise<void>;
}

/** Call it once, in the entry file of the thread. */
export function serveDiskThread(
  clock: Clock,
  openLog: (settings: SupervisorSettings) => SupervisorLog,
): void {
  let begun: DiskWork | null = null;
  const work = (): DiskWork => defined(begun, "the front asks nothing before the beginning");
  const early: Asked<"log">[] = [];
  const handlers: Handlers = {
    begin: async (settings) => {
      const log = openLog(settings);
      begun = new DiskWork(await takeDirectory(settings, clock, log));
      for (const line of early.splice(0)) begun.write(line);
      return begun.places;
    },
    log: (line) => {
      if (begun === null) early.push(line);
      else begun.write(line);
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
      tell({ kind: "answer", id, answer: await handlers[name](asked as never) });
    } catch (error) {
      tell({ kind: "failure", id, message: messageOf(error) });
    }
  };
}

function tell(message: FromDiskThread): void {
  self.postMessage(JSON.stringify(message));
}

interface Taken {
  readonly settings: SupervisorSettings;
  readonly clock: Clock;
  readonly log: SupervisorLog;
  /** Null on a host, where logs stay in their files. */
  readonly forwarding: Forwarding | null;
  readonly paths: StatePaths;
  readonly socketPath: string;
  readonly installation: Programs;
  readonly username: string;
  readonly lock: StateLock;
  /** The supervisor whose place this one takes. */
  readonly before: LockHolder | null;
}

async function takeDirectory(settings: SupervisorSettings, clock: Clock, log: SupervisorLog): Promise<Taken> {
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
  const isFree = lock.take();
  if (!isFree && !settings.isReplacement) {
    throw new Error(
      `another supervisor controls ${paths.dataDirectory} already (it holds ${paths.lockFile})`,
    );
  }
  // With these programs it would take the running server's data for a stranger's.
  if (!isFree && found.value.major !== major && findServer(paths.dataDirectory) !== null)
    throw new Error(
      `${found.value.binDirectory} has PostgreSQL ${found.value.major}, but the running server is ${major}: set postgres.bin-dir to that server's binaries`,
    );
  const { release, startedWith } = settings;
  const before = isFree
    ? null
    : await takePlace({ paths, socketPath, lock, release, startedWith, hostTime: hostTime(), clock, log });
  // This thread starts all programs, and has an environment of its own.
  process.env["PATH"] = pathWithOwnProgram(process.env["PATH"], settings.dataDirectory);
  try {
    if (Bun.isStandaloneExecutable) linkOwnProgram(settings.dataDirectory, process.execPath);
  } catch (error) {
    // On a full disk PostgreSQL needs its supervisor all the more. The former link, or the rest of `PATH`, may do.
    log.warn("supervisor.program-not-linked", { message: messageOf(error) });
  }
  const installation = new Programs(found.value);
  const forwarding = settings.isContainer ? ((await log.forwardLogs?.(paths)) ?? null) : null;
  return { settings, clock, log, forwarding, paths, socketPath, installation, username, lock, before };
}

class DiskWork {
  readonly #taken: Taken;
  readonly #supervisor: Supervisor;
  readonly #memberGuard: MemberGuard | null;
  readonly #handOver: HandOver;
  readonly #watchdog: Watchdog;
  /** The supervisor that has asked for this one's place would not feed its watchdog device. */
  #dropsWatchdog = false;
  readonly #lines = new MemberLines();
  #disks: readonly DiskStatus[] = [];
  #hasListened = false;
  #isCovered = false;

  constructor(taken: Taken) {
    const { settings, paths, installation, clock, log } = taken;
    const { startedWith, release, rehearsalCommand } = settings;
    this.#taken = taken;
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
      superuserSystemUsers: ["root", taken.username],
      clock,
      log,
      onEvent: (event) => tell({ kind: "event", event }),
      front: {
        disks: () => this.#disks,
        onServer: (server) => tell({ kind: "server", server }),
        onStopAdvances: () => tell({ kind: "stop-advances" }),
        onLease: (lease) => tell({ kind: "lease", lease }),
      },
      hostTime: hostTime(),
      watchdog: this.#watchdog,
      memberGuard: this.#memberGuard,
    });
    this.#handOver = new HandOver(taken.lock, clock);
    this.#tellOfGrant();
    // A killed supervisor's socket file prevents a new one. The lock shows that nobody listens on it.
    this.removeSocket();
  }

  get places(): Answered<"begin"> {
    return { paths: this.#taken.paths, socketPath: this.#taken.socketPath };
  }

  write({ level, event, fields }: Asked<"log">): void {
    this.#taken.log[level](event, fields);
  }

  listening(): null {
    const { settings, socketPath, before, installation, log } = this.#taken;
    // Until now only its owner could connect. Another umask for the socket would hold for the files of both threads.
    chmodSync(socketPath, settings.isContainer ? CONTAINER_MODE : OWNER_MODE);
    if (this.#hasListened) {
      this.#supervisor.pooler.goOn();
      return null;
    }
    this.#hasListened = true;
    // Before the first answer: the old supervisor would not know of new pledges, and might still run.
    if (before !== null) end(before);
    const { release } = settings;
    log.info("supervisor.listening", { socketPath, release, postgresVersion: installation.version });
    return null;
  }

  async request({ request, line, disks }: Asked<"request">): Promise<SupervisorResponse | null> {
    const supervisor = this.#supervisor;
    this.#disks = disks;
    if (line !== null && this.#endsIfCovered()) return null;
    if (request.kind === "install-certificates" && line !== null) this.#lines.claim(line);
    if (request.kind === "hand-over") this.#dropsWatchdog = request.dropsWatchdog === true;
    const carryOut = async (): Promise<SupervisorResponse> => {
      if (isOfFront(request)) return supervisor.handle({ kind: "look" });
      const handled = await supervisor.handle(
        request,
        () => line === null || this.#lines.isCurrentMember(line),
      );
      return request.kind === "hand-over" ? this.#handOver.answer(handled) : handled;
    };
    const response = await this.#handOver.during(request, carryOut);
    // In a later turn, so that the answer is on its way first.
    if (request.kind === "hand-over") setImmediate(() => this.#handOver.answered());
    return response;
  }

  facts(wantsExisting: boolean): DiskFacts {
    const { dataDirectory } = this.#taken.paths;
    return {
      ...this.#supervisor.facts,
      ...(wantsExisting ? { existingServes: lookAtExisting(dataDirectory, "").serves } : {}),
    };
  }

  removeSocket(): null {
    rmSync(this.#taken.socketPath, { force: true });
    return null;
  }

  async standBy(): Promise<null> {
    void this.#supervisor.pooler.rest();
    // PostgreSQL's lease is enforced meanwhile. The member cannot reach this process now, but does not hang.
    const wait = () => this.#handOver.untilNeeded(() => this.#memberGuard?.heard());
    await (this.#dropsWatchdog ? this.#watchdog.offDuring(wait) : wait());
    this.#taken.log.warn("supervisor.goes-on", { why: "the one that was to take its place did not come up" });
    this.#tellOfGrant();
    return this.removeSocket();
  }

  async end(): Promise<null> {
    const { lock, log, forwarding } = this.#taken;
    const { pooler } = this.#supervisor;
    // The next supervisor cannot find a PgBouncer whose directory is covered, and needs its port.
    await (this.#isCovered ? pooler.stop() : pooler.rest());
    await this.#supervisor.enforceDeadlines(lock);
    // The next supervisor may extend it.
    tell({ kind: "lease", lease: null });
    await this.#supervisor.close();
    await forwarding?.end();
    lock.release();
    log.info("supervisor.ended", {});
    log.finish?.();
    return null;
  }

  #tellOfGrant(): void {
    void this.#handOver.granted.then(() => tell({ kind: "granted" }));
  }

  /**
   * True: the data's volume was mounted after this supervisor began. Its fencing state is not that of the data, and must not be written
   * beside it. So it ends, and the next one reads the real one.
   */
  #endsIfCovered(): boolean {
    const { lock, paths, log } = this.#taken;
    if (!this.#isCovered && !this.#supervisor.hasServer && lock.isCovered()) {
      log.warn("supervisor.directory-covered", { directory: paths.stateDirectory });
      this.#isCovered = true;
      tell({ kind: "covered" });
    }
    return this.#isCovered;
  }
}
