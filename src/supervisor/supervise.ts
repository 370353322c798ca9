import { closeSync, openSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { installationOf } from "../postgres/versions.ts";
import { Watchdog, type WatchdogMode } from "./failover/watchdog.ts";
import { openWatchdogDevice } from "./failover/watchdog-device.ts";
import { HandOver } from "./process/hand-over.ts";
import { hostTime } from "./process/host-time.ts";
import { MemberGuard, STAND_IN_VARIABLE, type StartedMember } from "./process/member-guard.ts";
import { OrphanUndertaker } from "./process/orphans.ts";
import { ownUser } from "./process/own-user.ts";
import { end, takePlace } from "./process/successor.ts";
import { Programs } from "./programs.ts";
import { LineFraming } from "./socket/line-framing.ts";
import { MemberLines } from "./socket/member-lines.ts";
import { parseEnvelope, parseNotice } from "./socket/parse-request.ts";
import type { SupervisorEvent, SupervisorResponse } from "./socket/protocol.ts";
import { SocketWriter } from "./socket/socket-writer.ts";
import { createStateDirectory, StateLock, statePaths } from "./state-directory.ts";
import { HealthResponder } from "./status/health-responder.ts";
import { Supervisor } from "./supervisor.ts";
import { lookAtExisting } from "./takeover/other-manager.ts";

export interface RunSupervisorOptions {
  /** PGDATA, absolute. The supervisor's own files are beside it, in `<PGDATA>.guacamole/`. */
  readonly dataDirectory: string;
  readonly binDirectory: string;
  /** Null: `supervisor.sock` in the state directory. */
  readonly socketPath: string | null;
  readonly clock: Clock;
  readonly log: Log;
  /** Ends the supervisor. PostgreSQL continues, and the next supervisor finds it (except in a container). */
  readonly shutdown: AbortSignal;
  /** This is the first process of a container, which ends with it. So PostgreSQL is stopped cleanly first, and orphans are reaped. */
  readonly isContainer: boolean;
  /** How long that stop may take. An immediate stop follows, which takes at most six seconds. */
  readonly stopMs: number;
  readonly watchdog: { readonly mode: WatchdogMode; readonly device: string };
  /** Version and commit of this binary. */
  readonly release: string;
  /** Starts the process in which a rehearsal runs. */
  readonly rehearsalCommand: readonly string[];
  /** Replaces a running supervisor of another release. Otherwise a running one is an error. */
  readonly isReplacement: boolean;
}

interface Connection {
  /** The number of the connection, in order. */
  readonly line: number;
  readonly framing: LineFraming;
  readonly writer: SocketWriter;
}

/** Any client of this socket can make PostgreSQL load code. A member in another container connects as one of the group. */
const OWNER_UMASK = 0o177;
const CONTAINER_UMASK = 0o117;
/** The space in `sockaddr_un`, without the final zero. */
const MAX_SOCKET_PATH_BYTES = 107;

/** The default socket of a data directory's supervisor. */
export function defaultSocketPath(dataDirectory: string): string {
  return statePaths(dataDirectory).socketFile;
}

/**
 * Looks after one PostgreSQL until `shutdown`, and answers members on a Unix socket.
 *
 * @throws {Error} with the obstacle and what to do: started as root, missing programs, directory not writable, another supervisor
 *   there.
 */
export async function runSupervisor(options: RunSupervisorOptions): Promise<void> {
  const user = ownUser();
  if (user.uid === 0) {
    throw new Error(
      "PostgreSQL does not run as root, and so does not its supervisor: run it as PostgreSQL's system user (postgres.user)",
    );
  }
  const major = majorOfData(options.dataDirectory);
  const installation = installationOf(options.binDirectory, process.env["PATH"] ?? "", major);
  if (!installation.ok) throw new Error(installation.error);
  const paths = statePaths(options.dataDirectory);
  const socketPath = options.socketPath ?? paths.socketFile;
  if (Buffer.byteLength(socketPath) > MAX_SOCKET_PATH_BYTES) {
    throw new Error(
      `the socket path ${socketPath} is longer than the ${MAX_SOCKET_PATH_BYTES} bytes that Unix sockets allow; set supervisor.socket`,
    );
  }
  process.umask(0o077);
  createStateDirectory(paths, user.username);
  const lock = new StateLock(paths);
  const { clock, log, watchdog, release } = options;
  const host = hostTime();
  const isFree = lock.take();
  if (!isFree && !options.isReplacement) {
    throw new Error(
      `another supervisor controls ${paths.dataDirectory} already (it holds ${paths.lockFile})`,
    );
  }
  const before = isFree
    ? null
    : await takePlace({ paths, socketPath, lock, release, hostTime: host, clock, log });

  const connections = new Set<Bun.Socket<Connection>>();
  const memberGuard = options.isContainer ? null : new MemberGuard({ clock, log, start: startMember });
  const supervisor = new Supervisor({
    paths,
    installation: new Programs(installation.value),
    release,
    rehearsalCommand: options.rehearsalCommand,
    superuserSystemUsers: ["root", user.username],
    clock,
    log,
    onEvent: (event) => broadcast(connections, event),
    hostTime: host,
    watchdog: new Watchdog({
      mode: watchdog.mode,
      open: () => openWatchdogDevice(watchdog.device),
      nowMs: () => clock.nowMs(),
      log,
    }),
    memberGuard,
  });
  const handOver = new HandOver(lock, clock);
  const health = new HealthResponder({
    clock,
    log,
    known: (server) => ({
      ...supervisor.knownAlone(server),
      existingServes: () => lookAtExisting(paths.dataDirectory, "").serves,
      pooler: supervisor.pooler.report.state,
    }),
    server: () => supervisor.server,
  });
  const { isContainer } = options;
  const covered = new AbortController();
  const endIfCovered = (): boolean => {
    if (!covered.signal.aborted && supervisor.server === null && lock.isCovered()) {
      log.warn("supervisor.directory-covered", { directory: paths.stateDirectory });
      covered.abort();
    }
    return covered.signal.aborted;
  };
  const services = { supervisor, handOver, health, log, isContainer, endIfCovered };
  const open = () => listen(socketPath, connections, services);
  let listener = open();
  // Before the first answer: the old supervisor would not know of new pledges, and might still run.
  if (before !== null) end(before);
  log.info("supervisor.listening", { socketPath, release, postgresVersion: installation.value.version });

  const undertaker = new OrphanUndertaker(process.pid, options.log);
  if (options.isContainer) undertaker.start();

  const shutdown = aborted(AbortSignal.any([options.shutdown, covered.signal]));
  while ((await Promise.race([shutdown, handOver.granted])) === "granted") {
    listener.stop(true);
    rmSync(socketPath, { force: true });
    void supervisor.pooler.rest();
    // PostgreSQL's lease is enforced meanwhile. The member cannot reach this process now, but does not hang.
    await handOver.untilNeeded(() => memberGuard?.heard());
    log.warn("supervisor.goes-on", { why: "the one that was to take its place did not come up" });
    listener = open();
    supervisor.pooler.goOn();
  }
  listener.stop(true);
  health.close();
  rmSync(socketPath, { force: true });
  if (options.isContainer) {
    const stopped = await supervisor.handle({ kind: "stop", mode: "fast", deadlineMs: options.stopMs });
    if (!stopped.ok) options.log.error("supervisor.stop.failed", { message: stopped.message });
  }
  await supervisor.pooler.rest();
  await supervisor.enforceDeadlines(lock);
  await supervisor.close();
  undertaker.stop();
  lock.release();
  options.log.info("supervisor.ended", {});
}

/** Answers the requests of members. */
interface Services {
  readonly supervisor: Supervisor;
  readonly handOver: HandOver;
  readonly health: HealthResponder;
  readonly log: Log;
  readonly isContainer: boolean;
  /**
   * True: the data's volume was mounted after this supervisor began. Its fencing state is not that of the data, and must not be written
   * beside it. So it ends, and the next one reads the real one.
   */
  readonly endIfCovered: () => boolean;
}

function listen(
  socketPath: string,
  connections: Set<Bun.Socket<Connection>>,
  services: Services,
): Bun.UnixSocketListener<Connection> {
  const { log, isContainer } = services;
  // A killed supervisor's socket file prevents a new one. The lock shows that nobody listens on it.
  rmSync(socketPath, { force: true });
  const lines = new MemberLines();
  // By umask, because a later chmod would come too late.
  const umask = process.umask(isContainer ? CONTAINER_UMASK : OWNER_UMASK);
  try {
    return Bun.listen<Connection>({
      unix: socketPath,
      socket: {
        open: (socket) => {
          socket.data = { line: lines.open(), framing: new LineFraming(), writer: new SocketWriter() };
          connections.add(socket);
        },
        close: (socket) => {
          connections.delete(socket);
          services.health.left(socket.data.line);
        },
        error: (_socket, error) => log.warn("supervisor.connection.failed", { message: error.message }),
        drain: (socket) => socket.data.writer.flush(socket),
        data: (socket, chunk) => {
          try {
            for (const line of socket.data.framing.push(chunk)) answer(socket, line, lines, services);
          } catch (error) {
            log.warn("supervisor.connection.dropped", { message: String(error) });
            socket.end();
          }
        },
      },
    });
  } catch (error) {
    throw new Error(
      `cannot listen on ${socketPath}: ${messageOf(error)}; ` +
        `${dirname(socketPath)} must exist and be writable by PostgreSQL's system user`,
    );
  } finally {
    process.umask(umask);
  }
}

function answer(
  socket: Bun.Socket<Connection>,
  text: string,
  lines: MemberLines,
  { supervisor, handOver, health, log, endIfCovered }: Services,
): void {
  const notice = parseNotice(text);
  if (notice !== null) {
    health.hear(() => notice().health, socket.data.line);
    return;
  }
  const envelope = parseEnvelope(text);
  if (!envelope.ok) {
    const { id, message } = envelope.error;
    log.warn("supervisor.request.malformed", { message });
    // Without an id no answer is possible.
    if (id === null) socket.end();
    else socket.data.writer.send(socket, { id, response: { ok: false, code: "unavailable", message } });
    return;
  }
  if (endIfCovered()) return;
  const { id, request } = envelope.value;
  const respond = (response: SupervisorResponse): void => socket.data.writer.send(socket, { id, response });
  const { line } = socket.data;
  // The first request of a member on each connection.
  if (request.kind === "install-certificates") lines.claim(line);
  const carryOut = async (): Promise<SupervisorResponse> => {
    if (request.kind === "hand-over") return handOver.answer(await supervisor.handle({ kind: "look" }));
    if (request.kind !== "list-shared-ports" && request.kind !== "share-health")
      return supervisor.handle(request, () => lines.isCurrentMember(line));
    if (request.kind === "share-health") health.share(request.place, line);
    const seen = await supervisor.handle({ kind: "look" });
    return seen.ok ? { ...seen, sharedPorts: health.sharedPorts } : seen;
  };
  handOver
    .during(request, carryOut)
    .then(respond, (error: unknown) => {
      respond({ ok: false, code: "unavailable", message: String(error) });
    })
    .finally(() => {
      if (request.kind === "hand-over") handOver.answered();
    });
}

/** Starts the next member like the previous one. It continues when this process ends. */
function startMember({ command, environment, directory, outputFile }: StartedMember): void {
  const output = openOutput(outputFile) ?? "inherit";
  const child = Bun.spawn([...command], {
    stdin: "ignore",
    stdout: output,
    stderr: output,
    cwd: directory,
    env: { ...environment, [STAND_IN_VARIABLE]: "1" },
    detached: true,
  });
  child.unref();
  if (typeof output === "number") closeSync(output);
}

/** Null: there is none, or its file was opened with more rights than this process has. Then the supervisor's own log is used. */
function openOutput(file: string | null): number | null {
  try {
    return file === null ? null : openSync(file, "a");
  } catch (error) {
    if (error instanceof Error && "code" in error && (error.code === "EACCES" || error.code === "EPERM"))
      return null;
    throw error;
  }
}

function broadcast(connections: ReadonlySet<Bun.Socket<Connection>>, event: SupervisorEvent): void {
  for (const socket of connections) socket.data.writer.send(socket, { event });
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
