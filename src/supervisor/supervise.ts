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
import { Front } from "./main-thread/front.ts";
import type { SupervisorSettings } from "./main-thread/thread-protocol.ts";
import { LineFraming } from "./socket/line-framing.ts";
import { parseEnvelope, parseNotice } from "./socket/parse-request.ts";
import type { SupervisorEvent } from "./socket/protocol.ts";
import { SocketWriter } from "./socket/socket-writer.ts";

export interface RunSupervisorOptions extends SupervisorSettings {
  /** The URL of the disk thread's entry file, which must call `serveDiskThread`. */
  readonly diskThread: string;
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
  const { diskThread, clock, shutdown, stopMs, ...settings } = options;
  process.umask(0o077);
  const connections = new Set<Bun.Socket<Connection>>();
  /**
   * Aborted when this supervisor must exit because the data's volume was mounted over its state directory, or
   * is about to be unmounted.
   */
  const needless = new AbortController();
  let granted = Promise.withResolvers<"granted">();
  const front = new Front({
    diskThread,
    clock,
    onEvent: (event) => broadcast(connections, event),
    onTurn: (why) => (why === "granted" ? granted.resolve(why) : needless.abort()),
  });
  const { link } = front;
  const run = async (): Promise<void> => {
    const socketPath = await front.begin(settings);
    const ending = aborted(AbortSignal.any([shutdown, needless.signal]));
    for (;;) {
      const listener = listen(socketPath, connections, front, () => {
        if (front.isHostStopping && connections.size === 0) needless.abort();
      });
      await link.call("listening", null);
      const isGranted = (await Promise.race([ending, granted.promise])) === "granted";
      if (!isGranted && settings.isContainer) await endContainer(front, stopMs);
      if (!isGranted) front.refuseWork();
      // The disk thread removes the socket file first. Otherwise the runtime would remove the file when the
      // listener stops, and would block the main thread if the disk hangs.
      await link.call("removeSocket", null);
      listener.stop(true);
      if (!isGranted) {
        front.health.close();
        return front.end();
      }
      granted = Promise.withResolvers();
      await link.call("standBy", null);
    }
  };
  await Promise.race([run(), link.broken]);
  front.orphans.stop();
}

/**
 * Stops the container's services in the same order as `guacamole shutdown` does, for a container that only
 * receives a signal. If that command has already run, nothing remains to be done.
 */
async function endContainer(front: Front, withinMs: number): Promise<void> {
  // If somebody cancels the shutdown, it is started again: a cancellation must not keep the container
  // running.
  while (!front.isOver) await front.beginEnd({ withinMs, isFinal: true }).done;
}

function listen(
  socketPath: string,
  connections: Set<Bun.Socket<Connection>>,
  front: Front,
  onClosed: () => void,
): Bun.UnixSocketListener<Connection> {
  const { lines, health } = front;
  const { log } = front.link;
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
          lines.close(socket.data.line);
          health.left(socket.data.line);
          onClosed();
        },
        error: (_socket, error) => log.warn("supervisor.connection.failed", { message: error.message }),
        drain: (socket) => socket.data.writer.flush(socket),
        data: (socket, chunk) => {
          try {
            for (const line of socket.data.framing.push(chunk)) answer(socket, line, front);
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

function answer(socket: Bun.Socket<Connection>, text: string, front: Front): void {
  const notice = parseNotice(text);
  if (notice !== null) {
    front.health.hear(() => notice().health, socket.data.line);
    return;
  }
  const envelope = parseEnvelope(text);
  if (!envelope.ok) {
    const { id, message } = envelope.error;
    front.link.log.warn("supervisor.request.malformed", { message });
    // A request without an id cannot be answered, so the connection is closed.
    if (id === null) socket.end();
    else socket.data.writer.send(socket, { id, response: { ok: false, code: "unavailable", message } });
    return;
  }
  const { id, request } = envelope.value;
  void front.handle(request, socket.data.line).then((response) => {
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
