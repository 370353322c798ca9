/** The entry file of the Raft worker's thread. The compiled binary enters through `main/raft-worker.ts`. */

import type { Log, LogFields } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { setKnownAddresses } from "../peer/known-addresses.ts";
import { ConsensusWorker } from "./consensus-worker.ts";
import { EXIT_CONSENSUS_BROKEN, type FromWorker, type ToWorker } from "./worker-protocol.ts";

declare const self: Worker;

/** How long the main thread has to exit cleanly before the worker kills the process. */
const GRACE_MS = 1000;

let worker: ConsensusWorker | null = null;

/** The messages that have not been posted to the main thread yet. */
let unsaid: FromWorker[] = [];

/**
 * Queues a message for the main thread. The queue is posted as one batch, because a batch costs the main
 * thread as much as a single message.
 */
function post(message: FromWorker): void {
  if (unsaid.length === 0) queueMicrotask(tell);
  unsaid.push(message);
}

function tell(): void {
  const messages = unsaid;
  unsaid = [];
  self.postMessage(messages);
}

function nowMs(): number {
  return performance.now();
}

function killProcess(graceMs = GRACE_MS): void {
  setTimeout(() => process.kill(process.pid, "SIGKILL"), graceMs);
}

function write(level: "error" | "warn" | "info" | "debug") {
  return (event: string, fields: LogFields = {}) => post({ type: "log", level, event, fields });
}

const log: Log = { error: write("error"), warn: write("warn"), info: write("info"), debug: write("debug") };

async function start(message: ToWorker & { type: "start" }): Promise<void> {
  try {
    worker = new ConsensusWorker(message.start, { post, nowMs, wallMs: () => Date.now(), killProcess }, log);
    await worker.run();
  } catch (error) {
    worker?.abandon();
    post({ type: "failed", message: messageOf(error) });
  }
}

self.onmessage = ({ data }: MessageEvent<readonly ToWorker[]>) => {
  for (const message of data) hear(message);
};

function hear(data: ToWorker): void {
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
