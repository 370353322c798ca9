/**
 * Replaces a supervisor whose release or settings differ from its member's
 * (`supervisor/process/successor.ts`).
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { Result } from "../../base/result.ts";
import type { SupervisorStatus } from "../../cluster/observation.ts";
import { type StartedWith, settingsLacking, type Wanted } from "../../supervisor/process/started-with.ts";
import { whyBusy } from "../../supervisor/process/successor.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";

export interface SupervisorReleaseOptions {
  /** The member's release. */
  readonly release: string;
  /** The settings with which the supervisor should run. */
  readonly wanted: Wanted;
  /**
   * Replaces the supervisor with one of the member's release, and resolves to the new pid, or to the reason
   * why the old supervisor keeps running. Null if the supervisor is not started by the member.
   */
  readonly replace: (() => Promise<Result<number, string>>) | null;
  readonly clock: Clock;
  readonly log: Log;
}

/** The release that is shown for a supervisor that does not report one. */
const UNTOLD = "0.2.0 or older";
const OF_CONTAINER =
  "it started with PostgreSQL's container: restart that container with this release's image, which restarts PostgreSQL";
const OF_OTHERS =
  "it was started separately, and reads no guacamole.toml: give 'guacamole supervise' the same settings as options, and restart it";
const REPLACED_ONCE = "it was replaced once already: restart guacamole";
const RETRY_MS_MIN = 5_000;
const RETRY_MS_MAX = 600_000;

export class SupervisorRelease {
  readonly #options: SupervisorReleaseOptions;
  #seen: string | null = null;
  #lacks = "";
  /**
   * Whether this process has already replaced a supervisor. Different settings then cause no further
   * replacement, which rules out an endless loop.
   */
  #hasReplaced = false;
  #whyKept: string | null = null;
  #replacing: Promise<void> | null = null;
  #retryMs = RETRY_MS_MIN;
  #retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: SupervisorReleaseOptions) {
    this.#options = options;
  }

  /** The supervisor's release, and why it has not been replaced. Null if no supervisor has answered yet. */
  get status(): SupervisorStatus | null {
    if (this.#seen === null) return null;
    return { release: this.#seen, ...(this.#whyKept === null ? {} : { whyKept: this.#whyKept }) };
  }

  /** The configured settings that have no effect, each with the reason, as in `MemberStatus`. */
  get notInForce(): readonly string[] {
    if (this.#lacks === "" || this.#whyKept === null) return [];
    return [`its supervisor still runs with other values for ${this.#lacks}: ${this.#whyKept}`];
  }

  /**
   * Resolves when no replacement is in progress. Until then, the caller must not start a supervisor merely
   * because none answers.
   */
  async settled(): Promise<void> {
    await this.#replacing;
  }

  /**
   * Handles a report from the supervisor. If its release or settings differ from the member's, this starts a
   * replacement where possible.
   */
  saw(report: SupervisorReport): void {
    const { release, wanted, replace, clock } = this.#options;
    const seen = report.supervisor?.release ?? UNTOLD;
    const { startedWith, binDirectory = "" } = report.supervisor ?? {};
    const lacks =
      startedWith === undefined ? "" : settingsLacking(startedWith, binDirectory, wanted).join(", ");
    if (seen !== this.#seen || lacks !== this.#lacks) {
      [this.#seen, this.#lacks] = [seen, lacks];
      this.#whyKept = null;
      this.#retryMs = RETRY_MS_MIN;
      this.#retryAtMs = Number.NEGATIVE_INFINITY;
    }
    if ((seen === release && lacks === "") || this.#replacing !== null) return;
    const why = this.#whyNever(seen === release, startedWith) ?? whyBusy(report);
    if (why !== null) this.#whyKept = why;
    if (replace === null || why !== null || clock.nowMs() < this.#retryAtMs) return;
    this.#replacing = this.#replace(replace, seen).finally(() => {
      this.#replacing = null;
    });
  }

  #whyNever(isOfRelease: boolean, startedWith: StartedWith | undefined): string | null {
    const isOutOfReach = this.#options.replace === null;
    if (!isOfRelease) return isOutOfReach ? OF_CONTAINER : null;
    if (isOutOfReach || startedWith?.environment === null) return OF_OTHERS;
    return this.#hasReplaced ? REPLACED_ONCE : null;
  }

  async #replace(replace: () => Promise<Result<number, string>>, from: string): Promise<void> {
    const { clock, log, release } = this.#options;
    const settings = this.#lacks;
    const replaced = await replace();
    if (replaced.ok) {
      this.#hasReplaced = true;
      log.info("supervisor.replaced", { from, to: release, settings, pid: replaced.value });
      return;
    }
    this.#whyKept = replaced.error;
    this.#retryAtMs = clock.nowMs() + this.#retryMs;
    log.warn("supervisor.not-replaced", { release: from, why: replaced.error, retryMs: this.#retryMs });
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }
}
