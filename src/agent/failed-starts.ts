import { acceptsSessions, type PostgresStatus } from "../cluster/observation.ts";
import { EXITS_AT_START_PREFIX, showsDamage } from "../cluster/status/start-failure.ts";
import type { MemberView } from "../decision/member-view.ts";
import type { SupervisorEvent } from "../supervisor/socket/protocol.ts";

/**
 * The number of failed starts from which they are reported as a problem. Fewer may be chance, such as a kill
 * during recovery.
 */
const FAILED_STARTS_REPORTED_MIN = 3;

/**
 * Checks whether a start has succeeded. A standby accepts connections before it has replayed all its local
 * WAL, and may still exit at a later record, so it must have finished that replay too. A delayed standby is
 * exempt, because it never has replayed everything.
 */
export function hasStarted(postgres: PostgresStatus): boolean {
  const isReplaying =
    postgres.kind === "standby" && postgres.isReplayingOwnWal === true && postgres.late === undefined;
  return acceptsSessions(postgres) && !isReplaying;
}

/**
 * Counts the starts of PostgreSQL that have failed since the last successful one, and remembers the last
 * fatal error.
 */
export class FailedStarts {
  #count = 0;
  #fatal: string | null = null;
  /** Whether a postmaster was started and has not been seen up. It may exit before any status shows it. */
  #isStartUnconfirmed = false;

  get seen(): Pick<MemberView, "failedStarts" | "isDamaged"> {
    return { failedStarts: this.#count, isDamaged: this.#fatal !== null && showsDamage(this.#fatal) };
  }

  /** The text for `startProblem` in `MemberStatus`. Undefined until enough starts have failed. */
  get problem(): string | undefined {
    if (this.#count < FAILED_STARTS_REPORTED_MIN) return undefined;
    return `${EXITS_AT_START_PREFIX}, ${this.#fatal === null ? "for a reason that its own log has" : `with ${this.#fatal}`}`;
  }

  /**
   * Counts a failed start if the event is the postmaster's exit during a start.
   * @param isOutOfSpace whether the disk is full. The exit is then not counted, because a full disk has its
   * own warning.
   */
  recordEvent(event: SupervisorEvent, wasStarting: boolean, isOutOfSpace: boolean): void {
    if (event.kind === "postmaster-started") this.#isStartUnconfirmed = true;
    if (event.kind !== "postmaster-exited") return;
    const isDuringStart = wasStarting || this.#isStartUnconfirmed;
    this.#isStartUnconfirmed = false;
    // The supervisor itself reports a start that fails before PostgreSQL has read the data.
    if (event.isBeforeData !== true && isDuringStart && !isOutOfSpace) this.#count += 1;
  }

  /**
   * Records why PostgreSQL is stopped.
   * @param fatal PostgreSQL's fatal error, or undefined if it logged none.
   */
  recordExitReason(fatal: string | undefined): void {
    this.#fatal = fatal ?? null;
  }

  /** Resets the record, once PostgreSQL has started or its data was replaced. */
  reset(): void {
    this.#count = 0;
    this.#fatal = null;
    this.#isStartUnconfirmed = false;
  }
}
