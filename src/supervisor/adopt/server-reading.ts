/**
 * Lets the reading of an existing server outlast the request that began it, because it takes longer with each
 * database. The caller repeats its request, and gets the progress until the result is there.
 */
import type { Clock } from "../../base/clock.ts";
import { err } from "../../base/result.ts";
import { withDeadlineOr } from "../../base/within.ts";
import { type HostFacts, READING_WAIT_MS_MAX } from "../../cluster/adopt/host.ts";
import type { ReadingOptions } from "../../postgres/adopt/existing-server.ts";

/** How long a result that no request has waited for is kept. An older one may no longer be true. */
const UNCLAIMED_MS_MAX = 30_000;

type ReadServer = (options: ReadingOptions) => Promise<HostFacts["server"]>;

export class ServerReading {
  readonly #clock: Clock;
  readonly #read: ReadServer;
  #result: ReturnType<ReadServer> | null = null;
  #endedAtMs: number | null = null;
  #progress = "";

  constructor(clock: Clock, read: ReadServer) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Begins a reading, or joins the one that runs. Once its result is returned, the next call reads anew. */
  async resultOrProgress(): Promise<Pick<HostFacts, "server" | "isStillReading">> {
    const isOutdated = this.#endedAtMs !== null && this.#clock.nowMs() - this.#endedAtMs > UNCLAIMED_MS_MAX;
    if (this.#result === null || isOutdated) this.#result = this.#begin();
    const finished = this.#result.then((server) => ({ server }));
    try {
      return await withDeadlineOr(finished, READING_WAIT_MS_MAX, this.#clock, () => ({
        server: err(this.#progress),
        isStillReading: true as const,
      }));
    } finally {
      if (this.#endedAtMs !== null) this.#result = null;
    }
  }

  #begin(): ReturnType<ReadServer> {
    this.#endedAtMs = null;
    this.#progress = "no database is read so far";
    const onProgress = (readCount: number, databaseCount: number): void => {
      this.#progress = `${readCount} of ${databaseCount} databases are read so far`;
    };
    return this.#read({ onProgress }).finally(() => {
      this.#endedAtMs = this.#clock.nowMs();
    });
  }
}
