/** The entry file of the Raft worker's thread. The compiled binary enters through `main/raft-worker.ts`. */

import type { Log, LogFields } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { setKnownAddresses } from "../peer/known-addresses.ts";
import { ConsensusWorker } from "./consensus-worker.ts";
import { EXIT_CONSENSUS_BROKEN, type FromWorker, type ToWorker } from "./worker-protocol.ts";

declare const self: Worker;

/** How long the main thread has to exit cleanly before the worker kills the process. */
const EXIT_GRACE_MS = 1000;

let worker: ConsensusWorker | null = null;

/** The messages that have not been posted to the main thread yet. */
let queuedMessages: FromWorker[] = [];

/**
 * Queues a message for the main thread. The queue is posted as one batch, because a batch costs the main
 * thread as much as a single message.
 */
function post(message: FromWorker): void {
  if (queuedMessages.length === 0) queueMicrotask(flushMessages);
  queuedMessages.push(message);
}

function flushMessages(): void {
  const messages = queuedMessages;
  queuedMessages = [];
  self.postMessage(messages);
}

function nowMs(): number {
  return performance.now();
}

function killProcess(graceMs = EXIT_GRACE_MS): void {
  setTimeout(() => process.kill(process.pid, "SIGKILL"), graceMs);
}

function loggerAt(level: "error" | "warn" | "info" | "debug") {
  return (event: string, fields: LogFields = {}) => post({ type: "log", level, event, fields });
}

const log: Log = {
  error: loggerAt("error"),
  warn: loggerAt("warn"),
  info: loggerAt("info"),
  debug: loggerAt("debug"),
};

async function start(message: ToWorker & { type: "start" }): Promise<void> {
  try {
    worker = new ConsensusWorker(message.start, { post, nowMs, wallMs: () => Date.now(), killProcess }, log);
    await worker.run();
  } catch (error) {
    worker?.closeAfterFailedStart();
    post({ type: "failed", message: messageOf(error) });
  }
}

self.onmessage = ({ data }: MessageEvent<readonly ToWorker[]>) => {
  for (const message of data) handleMessage(message);
};

function handleMessage(data: ToWorker): void {
  if (data.type === "clock") post({ type: "clock", requestId: data.requestId, nowMs: nowMs() });
  else if (data.type === "addresses") setKnownAddresses(data.addresses);
  else if (data.type === "start") void start(data);
  else worker?.receive(data);
}

process.on("unhandledRejection", (error: unknown) => {
  const message = `Raft cannot continue: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`;
  post({ type: "fatal", exitCode: EXIT_CONSENSUS_BROKEN, message });
  killProcess();
});
