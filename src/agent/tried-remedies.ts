import { acceptsSessions, type PostgresStatus } from "../cluster/observation.ts";
import { remedyOf, type TriedRemedy } from "../decision/members/remedy-backoff.ts";
import type { Plan } from "../decision/plan.ts";

/**
 * Counts how often in a row the member has carried out the same remedy, such as a restart of a stuck standby.
 */
export class TriedRemedies {
  #last: { readonly name: string; readonly count: number; readonly atMs: number } | null = null;

  seen(nowMs: number): TriedRemedy | null {
    return this.#last && { name: this.#last.name, count: this.#last.count, agoMs: nowMs - this.#last.atMs };
  }

  recordPlan(plan: Plan, atMs: number): void {
    const name = remedyOf(plan);
    if (name !== null)
      this.#last = { name, count: (this.#last?.name === name ? this.#last.count : 0) + 1, atMs };
  }

  /**
   * Resets the count if the server accepts sessions and, as a standby, streams. The remedy has then worked,
   * even if the problem comes back later.
   */
  recordCheck(postgres: PostgresStatus, isRefusing: boolean): void {
    const isStreamingOrPrimary = postgres.kind !== "standby" || postgres.walReceiver?.status === "streaming";
    if (acceptsSessions(postgres) && isStreamingOrPrimary && !isRefusing) this.#last = null;
  }
}
