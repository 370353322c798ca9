/** A planned restart of PostgreSQL in the cluster state: members, method and progress (`roadmap/0011`). */
import type { Epoch, MemberId } from "../../base/ids.ts";

/** How the primary restarts. `auto`: the way with the shorter interruption. */
export type RestartStrategy = "auto" | "in-place" | "switchover";

/** How long a member may take to come back, unless the request says it. */
export const RESTART_TIMEOUT_MS = 120_000;

export interface PlannedRestart {
  readonly operationId: string;
  readonly strategy: RestartStrategy;
  /** Only members with a pending restart. */
  readonly isPendingOnly: boolean;
  /** Commits may wait while a standby restarts that they need. */
  readonly mayStall: boolean;
  /** How long a member may take to come back. */
  readonly timeoutMs: number;
  /** In the order of the request. The order of the restarts is decided on the way. */
  readonly targets: readonly RestartTarget[];
  /** The present step. Null: there is none. */
  readonly step: RestartStep | null;
  /** An operator paused it: no further member is restarted. Absent: nobody did. */
  readonly isPaused?: boolean;
  /** An operator cancelled it. The member in progress comes back first. Absent: nobody did. */
  readonly cancelledBy?: string;
  /** The maintenance window began it, and it ends with that. Absent: an operator did. */
  readonly isOfWindow?: true;
}

export interface RestartTarget {
  readonly memberId: MemberId;
  /** The server instance at the time of the request. While it runs, the member still has to restart. */
  readonly instance: string;
  /** How often it was restarted. */
  readonly restarts: number;
}

/** The restart of one member. The member stops only this server instance, however often it receives the step. */
export interface RestartStep {
  readonly memberId: MemberId;
  readonly instance: string;
  readonly method: "standby" | "in-place";
  readonly epoch: Epoch;
}
