/**
 * Measures for how long the appointed primary has served no clients. Only the primary's own host sees when
 * that downtime started.
 */
import type { PostgresStatus } from "../../cluster/observation.ts";

export class PrimaryDowntimeWatch {
  #hasServed = false;
  #downSinceMs: number | null = null;

  /**
   * Records that the server is being stopped or has exited. Its sessions end at once, although a shutdown may
   * take seconds.
   */
  recordStop(nowMs: number): void {
    if (this.#hasServed) this.#downSinceMs ??= nowMs;
  }

  /**
   * Records the result of a check of PostgreSQL.
   * @param isStopping true while the server is being stopped, when a check may still find it running as
   * primary.
   * @param atMs the time at which the check started.
   */
  recordCheck({ kind }: PostgresStatus, isAppointed: boolean, isStopping: boolean, atMs: number): void {
    if (!isAppointed || (kind === "primary" && !isStopping)) {
      this.#hasServed = isAppointed;
      this.#downSinceMs = null;
    }
    // A server that does not answer its member may still answer its clients, so it does not count as down.
    if (kind !== "primary" && kind !== "unknown" && kind !== "unresponsive") this.recordStop(atMs);
  }

  /**
   * Returns the field `downMs` of `MemberStatus`, which is absent unless the primary has stopped serving
   * clients.
   */
  status(nowMs: number): { readonly downMs?: number } {
    return this.#downSinceMs === null ? {} : { downMs: Math.round(nowMs - this.#downSinceMs) };
  }
}
