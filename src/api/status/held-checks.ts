/**
 * Holds a failing health check open until it passes, so that HAProxy is told of a new primary at once and need
 * not ask several times a second (`roadmap/0001-architecture.md`, *Load balancers*).
 */
import type { Clock } from "../../base/clock.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import type { HealthView } from "../../cluster/status/health.ts";

/** The longest hold. A hold whose client has gone keeps its place until it ends. */
const HOLD_MS_MAX = 10_000;

/**
 * Returns how long a check may be held if it fails, or 0.
 *
 * Only the client knows its timeout, so it has to ask for the hold. It must also count the server as down
 * already (`http-check send-state`), because a hold would otherwise delay the news of a failure.
 */
export function allowedHoldMsOf(query: URLSearchParams, headers: Headers): number {
  const wanted = query.get("hold_ms") ?? "";
  const isDown = headers.get("x-haproxy-server-state")?.startsWith("DOWN;") === true;
  return isDown && /^\d+$/.test(wanted) ? Math.min(Number(wanted), HOLD_MS_MAX) : 0;
}

export interface HeldChecksOptions {
  readonly clock: Clock;
  /** Returns null while this member cannot learn of a change. */
  readonly consensus: () => Pick<Consensus, "onChange"> | null;
  readonly view: () => HealthView | null;
  readonly countMax: number;
}

interface Hold {
  readonly stillFails: (view: HealthView | null) => boolean;
  readonly end: () => void;
}

export class HeldChecks {
  readonly #options: HeldChecksOptions;
  readonly #holds = new Set<Hold>();
  #stopListening: (() => void) | null = null;
  #isReviewDue = false;

  constructor(options: HeldChecksOptions) {
    this.#options = options;
  }

  /**
   * Resolves when `stillFails` has returned false, or after `durationMs`. It resolves at once if there is no
   * room for another hold.
   */
  async hold(stillFails: Hold["stillFails"], durationMs: number): Promise<void> {
    const { clock, countMax } = this.#options;
    const consensus = this.#options.consensus();
    if (consensus === null || this.#holds.size >= countMax) return;
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    const hold = { stillFails, end };
    this.#holds.add(hold);
    this.#stopListening ??= consensus.onChange(() => this.#scheduleReview());
    await Promise.race([ended, clock.sleep(durationMs)]);
    this.#holds.delete(hold);
    if (this.#holds.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = null;
  }

  /** The review waits for the member's loops, which may have a promotion to begin after the same change. */
  #scheduleReview(): void {
    if (this.#isReviewDue) return;
    this.#isReviewDue = true;
    setImmediate(() => {
      this.#isReviewDue = false;
      this.#review();
    });
  }

  #review(): void {
    try {
      const view = this.#options.view();
      for (const { stillFails, end } of this.#holds) if (!stillFails(view)) end();
    } catch {
      // An error here would end the process. Each request meets it again, and reports it as its own.
      for (const { end } of this.#holds) end();
    }
  }
}
