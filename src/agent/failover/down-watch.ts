/** Measures for how long the appointed primary has served no clients. Only its own host sees when that began. */
import type { PostgresStatus } from "../../cluster/observation.ts";

export class DownWatch {
  #hasServed = false;
  #sinceMs: number | null = null;

  /** The server is being stopped. Its sessions end now, although the shutdown may take seconds. */
  noteStop(nowMs: number): void {
    if (this.#hasServed) this.#sinceMs ??= nowMs;
  }

  /**
   * @param isStopping a look during a stop may still find the server as it was.
   * @param atMs when the look began.
   */
  noteLook({ kind }: PostgresStatus, isAppointed: boolean, isStopping: boolean, atMs: number): void {
    if (!isAppointed || (kind === "primary" && !isStopping)) {
      this.#hasServed = isAppointed;
      this.#sinceMs = null;
    }
    // A server that does not answer its member may well answer its clients.
    if (kind !== "primary" && kind !== "unknown" && kind !== "unresponsive") this.noteStop(atMs);
  }

  /** As in `MemberStatus`. */
  status(nowMs: number): { readonly downMs?: number } {
    return this.#sinceMs === null ? {} : { downMs: Math.round(nowMs - this.#sinceMs) };
  }
}
