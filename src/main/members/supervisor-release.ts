/** Compares the supervisor's release with the member's, and replaces one of another release (`supervisor/process/successor.ts`). */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { Result } from "../../base/result.ts";
import type { SupervisorStatus } from "../../cluster/observation.ts";
import { whyBusy } from "../../supervisor/process/successor.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";

export interface SupervisorReleaseOptions {
  /** Of the member. */
  readonly release: string;
  /**
   * Replaces the supervisor by one of the member's release. The error says why the old one continues. Null: something else starts it.
   */
  readonly replace: (() => Promise<Result<number, string>>) | null;
  readonly clock: Clock;
  readonly log: Log;
}

/** For a supervisor that does not report its release. */
const UNTOLD = "0.2.0 or older";
const OF_CONTAINER =
  "it started with PostgreSQL's container: restart that container with this release's image, which restarts PostgreSQL";
const RETRY_MS_MIN = 5_000;
const RETRY_MS_MAX = 600_000;

export class SupervisorRelease {
  readonly #options: SupervisorReleaseOptions;
  #seen: string | null = null;
  #whyKept: string | null = null;
  #replacing: Promise<void> | null = null;
  #retryMs = RETRY_MS_MIN;
  #retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: SupervisorReleaseOptions) {
    this.#options = options;
  }

  /** Null: none has answered yet. */
  get status(): SupervisorStatus | null {
    if (this.#seen === null) return null;
    return { release: this.#seen, ...(this.#whyKept === null ? {} : { whyKept: this.#whyKept }) };
  }

  /** Resolves when no replacement is in progress. Before that, no supervisor may be started only because none answers. */
  async settled(): Promise<void> {
    await this.#replacing;
  }

  /** The supervisor has answered. One of another release is replaced now, if possible. */
  saw(report: SupervisorReport): void {
    const { release, replace, clock } = this.#options;
    const seen = report.supervisor?.release ?? UNTOLD;
    if (seen !== this.#seen) {
      this.#seen = seen;
      this.#whyKept = null;
      this.#retryMs = RETRY_MS_MIN;
      this.#retryAtMs = Number.NEGATIVE_INFINITY;
    }
    if (seen === release || this.#replacing !== null) return;
    const why = replace === null ? OF_CONTAINER : whyBusy(report);
    if (why !== null) this.#whyKept = why;
    if (replace === null || why !== null || clock.nowMs() < this.#retryAtMs) return;
    this.#replacing = this.#replace(replace, seen).finally(() => {
      this.#replacing = null;
    });
  }

  async #replace(replace: () => Promise<Result<number, string>>, from: string): Promise<void> {
    const { clock, log, release } = this.#options;
    const replaced = await replace();
    if (replaced.ok) {
      log.info("supervisor.replaced", { from, to: release, pid: replaced.value });
      return;
    }
    this.#whyKept = replaced.error;
    this.#retryAtMs = clock.nowMs() + this.#retryMs;
    log.warn("supervisor.not-replaced", { release: from, why: replaced.error, retryMs: this.#retryMs });
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }
}
