import type { Clock } from "../../base/clock.ts";
import type { PiecePlace } from "../../cluster/major-upgrade/calls.ts";

const WAIT_MS_MAX = 2_000;
const POLL_MS = 2;

/**
 * Receives the primary's files on a standby. The standby's supervisor cannot reach other hosts, so its member
 * fetches the files from the primary, and delivers them piece by piece.
 */
export class PieceExchange {
  #wanted: { readonly place: PiecePlace; readonly given: PromiseWithResolvers<Buffer> } | null = null;

  /** Yields the pieces of a file of the primary's new data. An empty path reads the bundle. */
  async *read(path: string, signal: AbortSignal): AsyncGenerator<Buffer> {
    for (let offset = 0; ; ) {
      signal.throwIfAborted();
      const given = Promise.withResolvers<Buffer>();
      const giveUp = () => given.reject(signal.reason);
      signal.addEventListener("abort", giveUp);
      this.#wanted = { place: { path, offset }, given };
      const piece = await given.promise.finally(() => {
        signal.removeEventListener("abort", giveUp);
        if (this.#wanted?.given === given) this.#wanted = null;
      });
      if (piece.length === 0) return;
      offset += piece.length;
      yield piece;
    }
  }

  /**
   * Delivers a piece. A piece that is not currently requested is dropped, because another member process has
   * already delivered it.
   */
  give({ path, offset, data }: PiecePlace & { readonly data: string }): void {
    const wanted = this.#wanted;
    if (wanted?.place.path !== path || wanted.place.offset !== offset) return;
    this.#wanted = null;
    wanted.given.resolve(Buffer.from(data, "base64"));
  }

  /**
   * Returns the position of the next requested piece. Returns null if no piece is requested within
   * `WAIT_MS_MAX`, or if the step has finished.
   */
  async next(isWorking: () => boolean, clock: Clock): Promise<PiecePlace | null> {
    const untilMs = clock.nowMs() + WAIT_MS_MAX;
    while (this.#wanted === null && isWorking() && clock.nowMs() < untilMs) await clock.sleep(POLL_MS);
    return this.#wanted?.place ?? null;
  }
}
