/**
 * Runs the supervisor's main thread, which serves the Unix socket, handles signals, probes the disks and
 * answers load balancers.
 *
 * The main thread never blocks on a disk, so it keeps working when a disk hangs. All work on files is done by
 * the disk thread (`disk-thread.ts`).
 */
import { dirname } from "node:path";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { MainThread } from "./main-thread/main-thread.ts";
import type { SupervisorSettings } from "./main-thread/thread-protocol.ts";
import { LineFraming } from "./socket/line-framing.ts";
import { parseEnvelope, parseNotice } from "./socket/parse-request.ts";
import type { SupervisorEvent } from "./socket/protocol.ts";
import { SocketWriter } from "./socket/socket-writer.ts";

export interface RunSupervisorOptions extends SupervisorSettings {
  /** The URL of the disk thread's entry file, which must call `serveDiskThread`. */
  readonly diskThreadUrl: string;
  readonly clock: Clock;
  /**
   * Aborting this signal shuts the supervisor down. Except in a container, PostgreSQL keeps running, and the
   * next supervisor finds it.
   */
  readonly shutdown: AbortSignal;
  /** The time limit for the orderly stop of PostgreSQL that `shutdown` starts in a container. */
  readonly stopMs: number;
}

interface Connection {
  /** The serial number of the connection, in the order in which connections were opened. */
  readonly line: number;
  readonly framing: LineFraming;
  readonly writer: SocketWriter;
}

/**
 * Supervises one PostgreSQL until `shutdown` is aborted, and answers members' requests on a Unix socket.
 *
 * @throws {Error} with the problem and its remedy, if the process runs as root, PostgreSQL's programs are
 * missing, the directory is not writable, or another supervisor controls the data directory.
 */
export async function runSupervisor(options: RunSupervisorOptions): Promise<void> {
  const { diskThreadUrl: diskThread, clock, shutdown, stopMs, ...settings } = options;
  process.umask(0o077);
  const connections = new Set<Bun.Socket<Connection>>();
  /**
   * Aborted when this supervisor must exit because the data's volume was mounted over its state directory, or
   * is about to be unmounted.
   */
  const mustExit = new AbortController();
  let handOverGranted = Promise.withResolvers<"granted">();
  const mainThread = new MainThread({
    diskThread,
    clock,
    onEvent: (event) => broadcast(connections, event),
    onReplaced: (why) => (why === "granted" ? handOverGranted.resolve(why) : mustExit.abort()),
  });
  const { link } = mainThread;
  const run = async (): Promise<void> => {
    const socketPath = await mainThread.start(settings);
    const exitRequested = aborted(AbortSignal.any([shutdown, mustExit.signal]));
    for (;;) {
      const listener = listen(socketPath, connections, mainThread, () => {
        if (mainThread.isHostStopping && connections.size === 0) mustExit.abort();
      });
      await link.call("listening", null);
      const isHandOverGranted = (await Promise.race([exitRequested, handOverGranted.promise])) === "granted";
      if (!isHandOverGranted && settings.isContainer) await shutDownContainer(mainThread, stopMs);
      if (!isHandOverGranted) mainThread.refuseFurtherRequests();
      // The disk thread removes the socket file first. Otherwise the runtime would remove the file when the
      // listener stops, and would block the main thread if the disk hangs.
      await link.call("removeSocket", null);
      listener.stop(true);
      if (!isHandOverGranted) {
        mainThread.health.close();
        return mainThread.close();
      }
      handOverGranted = Promise.withResolvers();
      await link.call("standBy", null);
    }
  };
  await Promise.race([run(), link.crashed]);
  mainThread.orphanCheck.stop();
}

/**
 * Stops the container's services in the same order as `guacamole shutdown` does, for a container that only
 * receives a signal. If that command has already run, nothing remains to be done.
 */
async function shutDownContainer(mainThread: MainThread, withinMs: number): Promise<void> {
  // If somebody cancels the shutdown, it is started again: a cancellation must not keep the container
  // running.
  while (!mainThread.isOver) await mainThread.beginShutdown({ withinMs, isFinal: true }).done;
}

function listen(
  socketPath: string,
  connections: Set<Bun.Socket<Connection>>,
  mainThread: MainThread,
  onClosed: () => void,
): Bun.UnixSocketListener<Connection> {
  const { memberConnections, health } = mainThread;
  const { log } = mainThread.link;
  try {
    return Bun.listen<Connection>({
      unix: socketPath,
      socket: {
        open: (socket) => {
          socket.data = {
            line: memberConnections.open(),
            framing: new LineFraming(),
            writer: new SocketWriter(),
          };
          connections.add(socket);
        },
        close: (socket) => {
          connections.delete(socket);
          memberConnections.close(socket.data.line);
          health.onConnectionClosed(socket.data.line);
          onClosed();
        },
        error: (_socket, error) => log.warn("supervisor.connection.failed", { message: error.message }),
        drain: (socket) => socket.data.writer.flush(socket),
        data: (socket, chunk) => {
          try {
            for (const line of socket.data.framing.push(chunk)) handleMessage(socket, line, mainThread);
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
  }
}

function handleMessage(socket: Bun.Socket<Connection>, text: string, mainThread: MainThread): void {
  const notice = parseNotice(text);
  if (notice !== null) {
    mainThread.health.receiveNotice(() => notice().health, socket.data.line);
    return;
  }
  const envelope = parseEnvelope(text);
  if (!envelope.ok) {
    const { id, message } = envelope.error;
    mainThread.link.log.warn("supervisor.request.malformed", { message });
    // A request without an id cannot be answered, so the connection is closed.
    if (id === null) socket.end();
    else socket.data.writer.send(socket, { id, response: { ok: false, code: "unavailable", message } });
    return;
  }
  const { id, request } = envelope.value;
  void mainThread.handle(request, socket.data.line).then((response) => {
    if (response !== null) socket.data.writer.send(socket, { id, response });
  });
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
