/** Waits for the exit of a process that is not our child. */
import type { StartedProcess } from "../../system/own-processes.ts";
import { openProcess } from "./libc.ts";
import { isSameProcess } from "./process-table.ts";

/** How often the process table is polled if no descriptor reports the process's exit. */
const POLL_INTERVAL_MS = 20;

/**
 * Calls `onExit` once when the process has exited, but never before this function returns.
 *
 * The runtime can wait only on sockets, so it is given the process's descriptor (a pidfd) as a socket. The
 * descriptor becomes readable when the process exits, the read fails, and the runtime closes the descriptor.
 * The exit is always confirmed in the process table, which is polled if the descriptor was closed for another
 * reason.
 *
 * @returns a function that cancels the wait.
 */
export function onProcessExit({ pid, startTicks }: StartedProcess, onExit: () => void): () => void {
  let isStopped = false;
  let timer: Timer | undefined;
  let socket: Bun.Socket | undefined;
  const stop = (): void => {
    isStopped = true;
    clearTimeout(timer);
    socket?.close();
  };
  const poll = (): void => {
    if (isStopped) return;
    clearTimeout(timer);
    if (isSameProcess(pid, startTicks)) {
      timer = setTimeout(poll, POLL_INTERVAL_MS);
      return;
    }
    stop();
    onExit();
  };
  const awaitDescriptorClose = async (): Promise<void> => {
    const fd = openProcess(pid);
    if (fd === null) return;
    const closed = Promise.withResolvers<void>();
    const options = { fd, socket: { data: () => undefined, close: () => closed.resolve() } };
    socket = await Bun.connect(options as unknown as Bun.UnixSocketOptions);
    // The process id may have been reused by another process before the descriptor was opened.
    if (isStopped || !isSameProcess(pid, startTicks)) socket.close();
    await closed.promise;
  };
  awaitDescriptorClose().then(poll, poll);
  return stop;
}
