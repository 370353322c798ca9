import type { Epoch, MemberId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import type { MachineRequest } from "../cluster/machine-request.ts";
import type { UpgradedData, UpgradeStep } from "../cluster/major-upgrade/major-upgrade.ts";
import type { Reason } from "./reasons.ts";

/**
 * A member's next actions on its host, in order. Each can be repeated. The first failure ends the plan, and the next look makes a new
 * one. An empty plan with a reason means "wait".
 */
export interface Plan {
  readonly reason: Reason;
  readonly detail: string | null;
  readonly actions: readonly Action[];
  readonly pace: Pace;
}

/** When to look again. `calm`: events wake the member. `soon`: after tens of milliseconds. `urgent`: a failover waits for it. */
export type Pace = "calm" | "soon" | "urgent";

/** One action. `agent/execute.ts` carries it out and decides nothing. */
export type Action =
  | MachineRequest
  | {
      readonly kind: "stop";
      readonly mode: "fast" | "immediate";
      /** After this time a fast stop becomes an immediate one. Absent: the default for open sessions. */
      readonly withinMs?: number;
      /** `withinMs` counts from the last advance of the shutdown. */
      readonly whileAdvancing?: true;
      /** A logical consumer gets `withinMs` to confirm its changes, even if it has them all. */
      readonly awaitsConsumers?: true;
      /** Nothing else has ended what holds up replay. */
      readonly freesReplay?: true;
    }
  /** Has the supervisor begin its part of a major upgrade. The next looks show the result. */
  | {
      readonly kind: "begin-upgrade-step";
      readonly operationId: string;
      readonly epoch: Epoch;
      readonly step: UpgradeStep;
      readonly to: number;
      /** `pg_upgrade` is to run on this host's own data. */
      readonly isUpgrader?: true;
      readonly isRollback?: true;
      /** These two are of the new archive. */
      readonly archiveCommand?: string;
      readonly restoreCommand?: string;
      readonly endLsn?: Lsn;
      readonly made?: UpgradedData;
    }
  /** Brings the supervisor what its step `relink` needs from the primary's host. */
  | { readonly kind: "feed-upgrade"; readonly operationId: string; readonly primaryId: MemberId }
  /** Puts the upgraded data in place. `epoch` has written its first timeline. */
  | { readonly kind: "switch-upgrade"; readonly operationId: string; readonly epoch: Epoch }
  /** Removes all that the upgrade has made. */
  | { readonly kind: "discard-upgrade"; readonly operationId: string; readonly isRollback?: true }
  /** Finds out which backups this host sees, for a clone. */
  | { readonly kind: "list-backups" }
  /** Creates the roles that members need. */
  | { readonly kind: "provision" }
  /** Ends the pause of replay, or the sessions that it waits for, at `replayedLsn`. */
  | { readonly kind: "free-replay"; readonly replayedLsn: Lsn }
  /**
   * Waits until no pooler uses this server. A primary has them paused, for the planned stop `stopId`. If transactions outlast the time, the
   * operation is given up, or else they fail.
   */
  | {
      readonly kind: "drain-poolers";
      readonly withinMs: number;
      readonly stopId?: string;
      readonly mayGiveUp: boolean;
      /** The server may go on, so nothing is said of transactions that still run. */
      readonly isQuiet?: true;
    }
  /** SQL `CHECKPOINT`. With `attemptMs` the plan goes on without it if it fails, or takes longer; with `whileAdvancing`, stands still for longer. */
  | {
      readonly kind: "checkpoint";
      readonly attemptMs?: number;
      readonly whileAdvancing?: true;
      /** The checkpoint begins in a new WAL segment, so that no recovery needs an earlier one. */
      readonly isInNewSegment?: true;
    };

/** Does nothing until something changes, and says what it waits for. */
export function wait(reason: Reason, detail: string | null = null, pace: Pace = "calm"): Plan {
  return { reason, detail, actions: [], pace };
}

/** These actions, in this order. Then the member looks again at once. */
export function act(reason: Reason, ...actions: readonly Action[]): Plan {
  return { reason, detail: null, actions, pace: "urgent" };
}
