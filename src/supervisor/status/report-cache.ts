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
const CACHE_AGE_MS_MAX = 10_000;

export class ReportCache {
  #indicators: readonly unknown[] = [];
  #changedAtMs = Number.POSITIVE_INFINITY;
  #cached: { readonly report: SupervisorReport; readonly atMs: number } | null = null;
  /** The number of running requests that may change something. */
  #runningRequests = 0;

  /**
   * Checks whether nothing has changed for `SETTLE_MS`, and no request that may change something is running.
   */
  isCalm(nowMs: number): boolean {
    return this.#runningRequests === 0 && nowMs - this.#changedAtMs >= SETTLE_MS;
  }

  /** Discards the cached report. The settling time starts anew at the next comparison of the indicators. */
  invalidate(): void {
    this.#changedAtMs = Number.POSITIVE_INFINITY;
    this.#cached = null;
  }

  /** Runs work that may change something. No report is cached meanwhile. */
  async bypassDuring<T>(work: () => Promise<T>): Promise<T> {
    this.#runningRequests += 1;
    try {
      return await work();
    } finally {
      this.#runningRequests -= 1;
      this.invalidate();
    }
  }

  /**
   * Returns the cached report if it is still valid.
   * @param indicators the indicators of everything that a report depends on, compared by identity. Null if
   * something is going on that they would not show.
   * @returns null if a new report has to be made.
   */
  validReport(indicators: readonly unknown[] | null, nowMs: number): SupervisorReport | null {
    if (indicators === null || indicators.some((indicator, index) => indicator !== this.#indicators[index]))
      this.invalidate();
    if (indicators === null) return null;
    this.#indicators = indicators;
    this.#changedAtMs = Math.min(this.#changedAtMs, nowMs);
    const cached = this.#cached;
    return cached !== null && this.isCalm(nowMs) && nowMs - cached.atMs < CACHE_AGE_MS_MAX
      ? cached.report
      : null;
  }

  /**
   * Caches a new report, if the host was idle.
   * @param startedAtMs the time at which `validReport` returned null.
   */
  storeIfSettled(report: SupervisorReport, startedAtMs: number): void {
    // A report is cached only if the postmaster was running, because any other process state may have lasted
    // for just that moment.
    if (this.isCalm(startedAtMs) && report.postmaster?.state === "running")
      this.#cached = { report, atMs: startedAtMs };
  }
}
