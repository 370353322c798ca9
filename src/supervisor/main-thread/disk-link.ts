import type { Log, LogFields } from "../../base/log.ts";
import { parseJson } from "../../base/nesting.ts";
import type { Answered, Asked, CallName, DiskNews, FromDiskThread, ToDiskThread } from "./thread-protocol.ts";

/** The maximum number of log lines that are queued while the log's disk hangs. Further lines are dropped. */
const UNWRITTEN_LINES_MAX = 1_000;

/**
 * The main thread's connection to the disk thread. No method blocks on the disk thread, and a caller can only
 * await a promise.
 */
export class DiskLink {
  /** The main thread's log. The log file is on the data volume, so the disk thread writes these lines too. */
  readonly log: Log = {
    debug: (event, fields) => this.#write("debug", event, fields),
    info: (event, fields) => this.#write("info", event, fields),
    warn: (event, fields) => this.#write("warn", event, fields),
    error: (event, fields) => this.#write("error", event, fields),
  };
  readonly #worker: Worker;
  readonly #open = new Map<number, PromiseWithResolvers<unknown>>();
  readonly #broken = Promise.withResolvers<never>();
  #nextId = 1;
  #unwritten = 0;
  #dropped = 0;

  /** @param entry the URL of the worker's entry file, which calls `serveDiskThread`. */
  constructor(entry: string, onNews: (news: DiskNews) => void) {
    this.#worker = new Worker(entry);
    this.#worker.onerror = ({ message }) => this.#broken.reject(new Error(message));
    this.#worker.addEventListener("close", () => this.#broken.reject(new Error("the disk thread has ended")));
    this.#worker.onmessage = ({ data }: MessageEvent<string>) => {
      const message = parseJson(data) as FromDiskThread;
      if (message.kind !== "answer" && message.kind !== "failure") return onNews(message);
      const open = this.#open.get(message.id);
      this.#open.delete(message.id);
      if (message.kind === "answer") open?.resolve(message.answer);
      else open?.reject(new Error(message.message));
    };
  }

  /**
   * Rejects when the disk thread has crashed. The process must then exit, so that the next supervisor gets
   * the lock.
   */
  get broken(): Promise<never> {
    return this.#broken.promise;
  }

  /** Calls a function of the disk thread. If a disk hangs, the promise may never settle. */
  call<Name extends CallName>(name: Name, asked: Asked<Name>): Promise<Answered<Name>> {
    const message: ToDiskThread = { id: this.#nextId++, name, asked };
    const answer = Promise.withResolvers<unknown>();
    this.#open.set(message.id, answer);
    this.#worker.postMessage(JSON.stringify(message));
    return answer.promise as Promise<Answered<Name>>;
  }

  #write(level: Asked<"log">["level"], event: string, fields: LogFields = {}): void {
    if (this.#unwritten >= UNWRITTEN_LINES_MAX) {
      this.#dropped += 1;
      return;
    }
    this.#unwritten += 1;
    this.call("log", { level, event, fields }).then(() => {
      this.#unwritten -= 1;
      const lines = this.#dropped;
      this.#dropped = 0;
      if (lines > 0) this.log.warn("supervisor.log.dropped", { lines });
    }, this.#broken.reject);
  }
}
