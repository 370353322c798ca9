import type { Log, LogFields } from "../../base/log.ts";
import { parseJson } from "../../base/nesting.ts";
import type {
  AnswerOf,
  ArgumentOf,
  CallName,
  DiskThreadUpdate,
  FromDiskThread,
  ToDiskThread,
} from "./thread-protocol.ts";

/** The maximum number of log lines that are queued while the log's disk hangs. Further lines are dropped. */
const UNWRITTEN_LINES_MAX = 1_000;

/**
 * The main thread's connection to the disk thread. No method blocks on the disk thread, and a caller can only
 * await a promise.
 */
export class DiskThreadLink {
  /** The main thread's log. The log file is on the data volume, so the disk thread writes these lines too. */
  readonly log: Log = {
    debug: (event, fields) => this.#sendLogLine("debug", event, fields),
    info: (event, fields) => this.#sendLogLine("info", event, fields),
    warn: (event, fields) => this.#sendLogLine("warn", event, fields),
    error: (event, fields) => this.#sendLogLine("error", event, fields),
  };
  readonly #worker: Worker;
  readonly #pendingCalls = new Map<number, PromiseWithResolvers<unknown>>();
  readonly #crashed = Promise.withResolvers<never>();
  #nextId = 1;
  #unwrittenLines = 0;
  #droppedLines = 0;

  /** @param entry the URL of the worker's entry file, which calls `serveDiskThread`. */
  constructor(entry: string, onUpdate: (update: DiskThreadUpdate) => void) {
    this.#worker = new Worker(entry);
    this.#worker.onerror = ({ message }) => this.#crashed.reject(new Error(message));
    this.#worker.addEventListener("close", () =>
      this.#crashed.reject(new Error("the disk thread has ended")),
    );
    this.#worker.onmessage = ({ data }: MessageEvent<string>) => {
      const message = parseJson(data) as FromDiskThread;
      if (message.kind !== "answer" && message.kind !== "failure") return onUpdate(message);
      const pendingCall = this.#pendingCalls.get(message.id);
      this.#pendingCalls.delete(message.id);
      if (message.kind === "answer") pendingCall?.resolve(message.answer);
      else pendingCall?.reject(new Error(message.message));
    };
  }

  /**
   * Rejects when the disk thread has crashed. The process must then exit, so that the next supervisor gets
   * the lock.
   */
  get crashed(): Promise<never> {
    return this.#crashed.promise;
  }

  /** Calls a function of the disk thread. If a disk hangs, the promise may never settle. */
  call<Name extends CallName>(name: Name, asked: ArgumentOf<Name>): Promise<AnswerOf<Name>> {
    const message: ToDiskThread = { id: this.#nextId++, name, asked };
    const answer = Promise.withResolvers<unknown>();
    this.#pendingCalls.set(message.id, answer);
    this.#worker.postMessage(JSON.stringify(message));
    return answer.promise as Promise<AnswerOf<Name>>;
  }

  #sendLogLine(level: ArgumentOf<"log">["level"], event: string, fields: LogFields = {}): void {
    if (this.#unwrittenLines >= UNWRITTEN_LINES_MAX) {
      this.#droppedLines += 1;
      return;
    }
    this.#unwrittenLines += 1;
    this.call("log", { level, event, fields }).then(() => {
      this.#unwrittenLines -= 1;
      const lines = this.#droppedLines;
      this.#droppedLines = 0;
      if (lines > 0) this.log.warn("supervisor.log.dropped", { lines });
    }, this.#crashed.reject);
  }
}
