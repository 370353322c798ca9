/** Waits for the end of a process that is not our child. */
import type { StartedProcess } from "../../system/own-processes.ts";
import { openProcess } from "./libc.ts";
import { isSameProcess } from "./process-table.ts";

/** How often the process is looked at where nothing tells of its end. */
const LOOK_MS = 20;

/**
 * Calls `onEnded` once, never before this returns.
 *
 * The runtime waits only on sockets, so it is given the process's descriptor as one. That becomes readable when the process ends, the read
 * fails, and the runtime closes it. The process table has the last word, and is polled if the descriptor is closed for another reason.
 *
 * @returns a function that ends the wait.
 */
export function onProcessEnd({ pid, startTicks }: StartedProcess, onEnded: () => void): () => void {
  let isOver = false;
  let timer: Timer | undefined;
  let socket: Bun.Socket | undefined;
  const stop = (): void => {
    isOver = true;
    clearTimeout(timer);
    socket?.close();
  };
  const look = (): void => {
    if (isOver) return;
    clearTimeout(timer);
    if (isSameProcess(pid, startTicks)) {
      timer = setTimeout(look, LOOK_MS);
      return;
    }
    stop();
    onEnded();
  };
  const wait = async (): Promise<void> => {
    const fd = openProcess(pid);
    if (fd === null) return;
    const closed = Promise.withResolvers<void>();
    const options = { fd, socket: { data: () => undefined, close: () => closed.resolve() } };
    socket = await Bun.connect(options as unknown as Bun.UnixSocketOptions);
    // The id may have been another process's by the time it was opened.
    if (isOver || !isSameProcess(pid, startTicks)) socket.close();
    await closed.promise;
  };
  wait().then(look, look);
  return stop;
}
