/** At rest each look would read some dozen files, and say the same. So the last report stands while nothing shows a change. */
import type { SupervisorReport } from "../socket/protocol.ts";

/** After a change every look reads the files for so long: what it set in motion may show later, and in no sign. */
const SETTLE_MS = 5_000;
/** For what no sign shows, such as the mode of a key. */
const KEPT_MS_MAX = 10_000;

export class KeptReport {
  #signs: readonly unknown[] = [];
  #changedAtMs = Number.POSITIVE_INFINITY;
  #kept: { readonly report: SupervisorReport; readonly atMs: number } | null = null;
  /** How many requests are under way that may change something. */
  #working = 0;

  /** Nothing has changed for a while. */
  isCalm(nowMs: number): boolean {
    return this.#working === 0 && nowMs - this.#changedAtMs >= SETTLE_MS;
  }

  /** Until the next look at the signs nothing is known. */
  doubt(): void {
    this.#changedAtMs = Number.POSITIVE_INFINITY;
    this.#kept = null;
  }

  /** No report is kept meanwhile. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    this.#working += 1;
    try {
      return await work();
    } finally {
      this.#working -= 1;
      this.doubt();
    }
  }

  /**
   * @param signs all that a report depends on, compared by identity. Null: something goes on that they would not show.
   * @returns null if a new one has to be made.
   */
  find(signs: readonly unknown[] | null, nowMs: number): SupervisorReport | null {
    if (signs === null || signs.some((sign, at) => sign !== this.#signs[at])) this.doubt();
    if (signs === null) return null;
    this.#signs = signs;
    this.#changedAtMs = Math.min(this.#changedAtMs, nowMs);
    const kept = this.#kept;
    return kept !== null && this.isCalm(nowMs) && nowMs - kept.atMs < KEPT_MS_MAX ? kept.report : null;
  }

  /** @param begunAtMs when `find` found none. */
  keep(report: SupervisorReport, begunAtMs: number): void {
    // The state of a process may have been another for just that moment.
    if (this.isCalm(begunAtMs) && report.postmaster?.state === "running")
      this.#kept = { report, atMs: begunAtMs };
  }
}
