/**
 * Describes a planned restart of PostgreSQL in the cluster state: its members, method and progress
 * (`roadmap/0011`).
 */
import type { Epoch, MemberId } from "../../base/ids.ts";

/** How the primary is restarted. `auto` chooses the method with the shorter interruption. */
export type RestartStrategy = "auto" | "in-place" | "switchover";

/** How long a member may take to come back from its restart, unless the request sets another timeout. */
export const RESTART_TIMEOUT_MS = 120_000;

export interface PlannedRestart {
  readonly operationId: string;
  readonly strategy: RestartStrategy;
  /** Whether only members with a pending restart are restarted. */
  readonly isPendingOnly: boolean;
  /** Whether a standby may be restarted even if commits stall until it is back. */
  readonly mayStall: boolean;
  /** How long a member may take to come back from its restart. */
  readonly timeoutMs: number;
  /**
   * The members to restart, in the order of the request. The leader decides the actual order step by step.
   */
  readonly targets: readonly RestartTarget[];
  /** The step that is in progress. Null if no member is restarting. */
  readonly step: RestartStep | null;
  /** True if an operator has paused the restart, so that no further member is restarted. */
  readonly isPaused?: boolean;
  /**
   * The operator who has cancelled the restart. The member that is restarting comes back first. Absent if the
   * restart was not cancelled.
   */
  readonly cancelledBy?: string;
  /**
   * True if the maintenance window started the restart, which then ends with the window. Absent if an
   * operator started it.
   */
  readonly isOfWindow?: true;
}

export interface RestartTarget {
  readonly memberId: MemberId;
  /**
   * The server instance that was running at the time of the request. As long as that instance runs, the
   * member still has to restart.
   */
  readonly instance: string;
  /** How many times this operation has restarted the member. */
  readonly restarts: number;
}

/**
 * The restart of one member. The member stops only the server instance `instance`, however often it receives
 * the step.
 */
export interface RestartStep {
  readonly memberId: MemberId;
  readonly instance: string;
  readonly method: "standby" | "in-place";
  readonly epoch: Epoch;
}
