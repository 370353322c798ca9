/**
 * Replaces a supervisor whose release or settings differ from its member's
 * (`supervisor/process/replace-supervisor.ts`).
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { Result } from "../../base/result.ts";
import type { SupervisorStatus } from "../../cluster/observation.ts";
import { whySupervisorIsBusy } from "../../supervisor/process/replace-supervisor.ts";
import {
  type DesiredStartSettings,
  differingSettingsOf,
  type SupervisorStartSettings,
} from "../../supervisor/process/started-with.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";

export interface SupervisorReplacerOptions {
  /** The member's release. */
  readonly release: string;
  /** The settings with which the supervisor should run. */
  readonly desiredSettings: DesiredStartSettings;
  /**
   * Replaces the supervisor with one of the member's release, and resolves to the new pid, or to the reason
   * why the old supervisor keeps running. Null if the supervisor is not started by the member.
   */
  readonly replace: (() => Promise<Result<number, string>>) | null;
  /** Returns whether the member has taken over the health checks from the supervisor. */
  readonly answersHealthChecks: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

const WHY_IN_OTHER_CONTAINER =
  "it started with PostgreSQL's container: restart that container with this release's image, which restarts PostgreSQL";
const WHY_STARTED_SEPARATELY =
  "it was started separately, and reads no guacamole.toml: give 'guacamole supervise' the same settings as options, and restart it";
const WHY_ALREADY_REPLACED = "it was replaced once already: restart guacamole";
const RETRY_MS_MIN = 5_000;
const RETRY_MS_MAX = 600_000;
/** How long after its start a member that answers no health checks yet keeps the old supervisor for them. */
const FIRST_STATUS_WAIT_MS = 10_000;

export class SupervisorReplacer {
  readonly #options: SupervisorReplacerOptions;
  readonly #startedAtMs: number;
  #reportedRelease: string | null = null;
  #differingSettings = "";
  /**
   * Whether this process has already replaced a supervisor. Different settings then cause no further
   * replacement, which rules out an endless loop.
   */
  #hasReplaced = false;
  #whyNotReplaced: string | null = null;
  #replacing: Promise<void> | null = null;
  #retryMs = RETRY_MS_MIN;
  #retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: SupervisorReplacerOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.nowMs();
  }

  /** The supervisor's release, and why it has not been replaced. Null if no supervisor has answered yet. */
  get status(): SupervisorStatus | null {
    if (this.#reportedRelease === null) return null;
    return {
      release: this.#reportedRelease,
      ...(this.#whyNotReplaced === null ? {} : { whyKept: this.#whyNotReplaced }),
    };
  }

  /** The configured settings that have no effect, each with the reason, as in `MemberStatus`. */
  get notInForce(): readonly string[] {
    if (this.#differingSettings === "" || this.#whyNotReplaced === null) return [];
    return [
      `its supervisor still runs with other values for ${this.#differingSettings}: ${this.#whyNotReplaced}`,
    ];
  }

  /**
   * Resolves when no replacement is in progress. Until then, the caller must not start a supervisor merely
   * because none answers.
   */
  async awaitReplacement(): Promise<void> {
    await this.#replacing;
  }

  /**
   * Handles a report from the supervisor. If its release or settings differ from the member's, this starts a
   * replacement where possible.
   */
  handleReport(report: SupervisorReport): void {
    const { release, desiredSettings: wanted, replace, clock } = this.#options;
    const { release: reportedRelease, startedWith, binDirectory } = report.supervisor;
    const differingSettings = differingSettingsOf(startedWith, binDirectory, wanted).join(", ");
    if (reportedRelease !== this.#reportedRelease || differingSettings !== this.#differingSettings) {
      [this.#reportedRelease, this.#differingSettings] = [reportedRelease, differingSettings];
      this.#whyNotReplaced = null;
      this.#retryMs = RETRY_MS_MIN;
      this.#retryAtMs = Number.NEGATIVE_INFINITY;
    }
    if ((reportedRelease === release && differingSettings === "") || this.#replacing !== null) return;
    const why =
      this.#whyIrreplaceable(reportedRelease === release, startedWith) ?? whySupervisorIsBusy(report);
    if (why !== null) this.#whyNotReplaced = why;
    if (replace === null || why !== null || clock.nowMs() < this.#retryAtMs) return;
    if (this.#isNeededForHealthChecks(report)) return;
    this.#replacing = this.#replace(replace, reportedRelease).finally(() => {
      this.#replacing = null;
    });
  }

  /**
   * Checks whether only the old supervisor knows that the running server is sound. Without it, a member whose
   * first probe is slow would fail the health checks, and load balancers would end the server's sessions.
   */
  #isNeededForHealthChecks({ postmaster }: SupervisorReport): boolean {
    const { answersHealthChecks, clock } = this.#options;
    const isStarting = clock.nowMs() - this.#startedAtMs < FIRST_STATUS_WAIT_MS;
    return postmaster !== null && isStarting && !answersHealthChecks();
  }

  #whyIrreplaceable(isSameRelease: boolean, startedWith: SupervisorStartSettings): string | null {
    const isStartedElsewhere = this.#options.replace === null;
    if (!isSameRelease) return isStartedElsewhere ? WHY_IN_OTHER_CONTAINER : null;
    if (isStartedElsewhere || startedWith.environment === null) return WHY_STARTED_SEPARATELY;
    return this.#hasReplaced ? WHY_ALREADY_REPLACED : null;
  }

  async #replace(replace: () => Promise<Result<number, string>>, oldRelease: string): Promise<void> {
    const { clock, log, release } = this.#options;
    const settings = this.#differingSettings;
    const replaced = await replace();
    if (replaced.ok) {
      this.#hasReplaced = true;
      log.info("supervisor.replaced", { from: oldRelease, to: release, settings, pid: replaced.value });
      return;
    }
    this.#whyNotReplaced = replaced.error;
    this.#retryAtMs = clock.nowMs() + this.#retryMs;
    log.warn("supervisor.not-replaced", { release: oldRelease, why: replaced.error, retryMs: this.#retryMs });
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }
}
