import type { Clock } from "../../base/clock.ts";
import type { SideLoop } from "../side-loops.ts";

/**
 * Prometheus considers a series stale after five minutes, so a working scraper makes at least two requests in
 * this period.
 */
const SCRAPE_WINDOW_MS = 10 * 60_000;

/**
 * Reports whether this member's metrics are scraped regularly. That takes two recent requests, because a
 * single one may come from a person.
 */
export class ScrapeWatch implements SideLoop {
  readonly name = "scrapes";
  readonly #clock: Pick<Clock, "nowMs">;
  #lastScrapeAtMs = Number.NEGATIVE_INFINITY;
  #previousScrapeAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  recordScrape(): void {
    [this.#previousScrapeAtMs, this.#lastScrapeAtMs] = [this.#lastScrapeAtMs, this.#clock.nowMs()];
  }

  reports(): { readonly isScraped: true | null } {
    return { isScraped: this.#clock.nowMs() - this.#previousScrapeAtMs < SCRAPE_WINDOW_MS ? true : null };
  }
}
