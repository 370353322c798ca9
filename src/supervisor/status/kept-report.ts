/**
 * Caches the supervisor's report. On an idle host, each new report would read some dozen files and have the
 * same content. So the last report is reused while a few cheap change indicators stay the same.
 */
import type { SupervisorReport } from "../socket/protocol.ts";

/**
 * After a change, every report is made from the files for this long. The consequences of the change may
 * appear later, and in no indicator.
 */
const SETTLE_MS = 5_000;
/**
 * The maximum age of a cached report. It covers changes that no indicator shows, such as the file mode of a
 * key.
 */
const KEPT_MS_MAX = 10_000;

export class KeptReport {
  #signs: readonly unknown[] = [];
  #changedAtMs = Number.POSITIVE_INFINITY;
  #kept: { readonly report: SupervisorReport; readonly atMs: number } | null = null;
  /** The number of running requests that may change something. */
  #working = 0;

  /**
   * Checks whether nothing has changed for `SETTLE_MS`, and no request that may change something is running.
   */
  isCalm(nowMs: number): boolean {
    return this.#working === 0 && nowMs - this.#changedAtMs >= SETTLE_MS;
  }

  /** Discards the cached report. The settling time starts anew at the next comparison of the indicators. */
  doubt(): void {
    this.#changedAtMs = Number.POSITIVE_INFINITY;
    this.#kept = null;
  }

  /** Runs work that may change something. No report is cached meanwhile. */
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
   * Returns the cached report if it is still valid.
   * @param signs the indicators of everything that a report depends on, compared by identity. Null if
   * something is going on that they would not show.
   * @returns null if a new report has to be made.
   */
  find(signs: readonly unknown[] | null, nowMs: number): SupervisorReport | null {
    if (signs === null || signs.some((sign, at) => sign !== this.#signs[at])) this.doubt();
    if (signs === null) return null;
    this.#signs = signs;
    this.#changedAtMs = Math.min(this.#changedAtMs, nowMs);
    const kept = this.#kept;
    return kept !== null && this.isCalm(nowMs) && nowMs - kept.atMs < KEPT_MS_MAX ? kept.report : null;
  }

  /** Caches a new report, if the host was idle. @param begunAtMs the time at which `find` returned null. */
  keep(report: SupervisorReport, begunAtMs: number): void {
    // A report is cached only if the postmaster was running, because any other process state may have lasted
    // for just that moment.
    if (this.isCalm(begunAtMs) && report.postmaster?.state === "running")
      this.#kept = { report, atMs: begunAtMs };
  }
}
