import type { Clock } from "../../base/clock.ts";
import type { PiecePosition } from "../../cluster/major-upgrade/calls.ts";

const WAIT_MS_MAX = 2_000;
const POLL_MS = 2;

/**
 * Receives the primary's files on a standby. The standby's supervisor cannot reach other hosts, so its member
 * fetches the files from the primary, and delivers them piece by piece.
 */
export class FilePieceReceiver {
  #pendingRequest: { readonly place: PiecePosition; readonly delivery: PromiseWithResolvers<Buffer> } | null =
    null;

  /** Yields the pieces of a file of the primary's new data. An empty path reads the bundle. */
  async *read(path: string, signal: AbortSignal): AsyncGenerator<Buffer> {
    for (let offset = 0; ;) {
      signal.throwIfAborted();
      const delivery = Promise.withResolvers<Buffer>();
      const onAbort = () => delivery.reject(signal.reason);
      signal.addEventListener("abort", onAbort);
      this.#pendingRequest = { place: { path, offset }, delivery };
      const piece = await delivery.promise.finally(() => {
        signal.removeEventListener("abort", onAbort);
        if (this.#pendingRequest?.delivery === delivery) this.#pendingRequest = null;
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
  deliver({ path, offset, data }: PiecePosition & { readonly data: string }): void {
    const pendingRequest = this.#pendingRequest;
    if (pendingRequest?.place.path !== path || pendingRequest.place.offset !== offset) return;
    this.#pendingRequest = null;
    pendingRequest.delivery.resolve(Buffer.from(data, "base64"));
  }

  /**
   * Returns the position of the next requested piece. Returns null if no piece is requested within
   * `WAIT_MS_MAX`, or if the step has finished.
   */
  async nextRequested(isWorking: () => boolean, clock: Clock): Promise<PiecePosition | null> {
    const untilMs = clock.nowMs() + WAIT_MS_MAX;
    while (this.#pendingRequest === null && isWorking() && clock.nowMs() < untilMs)
      await clock.sleep(POLL_MS);
    return this.#pendingRequest?.place ?? null;
  }
}
