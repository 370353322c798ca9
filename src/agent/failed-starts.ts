import { isOpen, type PostgresStatus } from "../cluster/observation.ts";
import { ENDS_AT_START, showsDamage } from "../cluster/status/start-failure.ts";
import type { MemberView } from "../decision/member-view.ts";
import type { SupervisorEvent } from "../supervisor/socket/protocol.ts";

/** Fewer may be chance, such as a kill during a recovery. */
const TOLD_FROM = 3;

/** A standby opens before it has replayed all its WAL, and may still end at a later record. A delayed one never has replayed all. */
export function hasStarted(postgres: PostgresStatus): boolean {
  const isReplaying =
    postgres.kind === "standby" && postgres.isReplayingOwnWal === true && postgres.late === undefined;
  return isOpen(postgres) && !isReplaying;
}

/** What is known of the starts of PostgreSQL that have failed since one succeeded. */
export class FailedStarts {
  #count = 0;
  #fatal: string | null = null;

  get seen(): Pick<MemberView, "failedStarts" | "isDamaged"> {
    return { failedStarts: this.#count, isDamaged: this.#fatal !== null && showsDamage(this.#fatal) };
  }

  /** As `startProblem` in `MemberStatus`. */
  get problem(): string | undefined {
    if (this.#count < TOLD_FROM) return undefined;
    return `${ENDS_AT_START}, ${this.#fatal === null ? "for a reason that its own log has" : `with ${this.#fatal}`}`;
  }

  /** @param isOutOfSpace a full disk has its own warning. */
  note(event: SupervisorEvent, wasStarting: boolean, isOutOfSpace: boolean): void {
    if (event.kind !== "postmaster-exited") return;
    // A start that fails before reading the data is the supervisor's to report.
    if (event.isBeforeData !== true && wasStarting && !isOutOfSpace) this.#count += 1;
  }

  /** PostgreSQL does not run. @param fatal why it has ended; absent if it did not say. */
  noteEnd(fatal: string | undefined): void {
    this.#fatal = fatal ?? null;
  }

  /** PostgreSQL runs, or has other data. */
  forget(): void {
    this.#count = 0;
    this.#fatal = null;
  }
}
