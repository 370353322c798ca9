import type { Epoch, MemberId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import type { MachineRequest } from "../cluster/machine-request.ts";
import type { UpgradedData, UpgradeStep } from "../cluster/major-upgrade/major-upgrade.ts";
import type { Reason } from "./reasons.ts";

/**
 * A member's next actions on its host, in order. Each action can safely be repeated. The first failure aborts
 * the plan, and the member's next check creates a new one. A plan without actions means "wait", for the given
 * reason.
 */
export interface Plan {
  readonly reason: Reason;
  readonly detail: string | null;
  readonly actions: readonly Action[];
  readonly pace: RecheckPace;
}

/**
 * How soon the member checks again. With `calm` it keeps its idle interval, and relies on events to wake it.
 * With `soon` it checks after tens of milliseconds. `urgent` is the fastest, for when a failover waits for
 * this member.
 */
export type RecheckPace = "calm" | "soon" | "urgent";

/** One action of a plan. `agent/execute.ts` carries out actions, and makes no decisions. */
export type Action =
  | MachineRequest
  | {
      readonly kind: "stop";
      readonly mode: "fast" | "immediate";
      /**
       * The time after which a fast shutdown becomes an immediate one. If absent, a default applies, which
       * counts from the shutdown's last progress.
       */
      readonly withinMs?: number;
      /** If true, `withinMs` counts from the shutdown's last progress. */
      readonly whileAdvancing?: true;
      /**
       * If true, a logical consumer gets `withinMs` to confirm its changes, even if it has already received
       * them all.
       */
      readonly awaitsConsumers?: true;
      /** True if the stop is the last resort to unblock replay, because nothing else has worked. */
      readonly freesReplay?: true;
    }
  /** Makes the supervisor start its step of a major upgrade. Later status reports show the result. */
  | {
      readonly kind: "begin-upgrade-step";
      readonly operationId: string;
      readonly epoch: Epoch;
      readonly step: UpgradeStep;
      readonly to: number;
      /** True if `pg_upgrade` is to run on this host's data. */
      readonly isUpgrader?: true;
      readonly isRollback?: true;
      /** `archiveCommand` and `restoreCommand` are the commands for the new major version's archive. */
      readonly archiveCommand?: string;
      readonly restoreCommand?: string;
      readonly endLsn?: Lsn;
      readonly made?: UpgradedData;
    }
  /**
   * Fetches from the primary's host what the supervisor needs for its `relink` step, and passes it to the
   * supervisor.
   */
  | { readonly kind: "feed-upgrade"; readonly operationId: string; readonly primaryId: MemberId }
  /**
   * Switches the member to the upgraded data. `epoch` is the epoch that wrote the first timeline of that
   * data.
   */
  | { readonly kind: "switch-upgrade"; readonly operationId: string; readonly epoch: Epoch }
  /** Removes everything that the upgrade has created. */
  | { readonly kind: "discard-upgrade"; readonly operationId: string; readonly isRollback?: true }
  /** Lists the backups that this host can see, to prepare a clone. */
  | { readonly kind: "list-backups" }
  /** Terminates the sessions of a closed primary, including the one that holds a catalog lock. */
  | { readonly kind: "end-sessions"; readonly lockHolderPid: number | null }
  /** Creates the roles that members need. */
  | { readonly kind: "provision" }
  /**
   * Unblocks replay that is stuck at `replayedLsn`, by lifting its pause or by terminating the sessions that
   * it waits for.
   */
  | { readonly kind: "free-replay"; readonly replayedLsn: Lsn }
  /**
   * Waits until no pooler uses this server. A primary has the poolers paused for the planned stop `stopId`.
   * If transactions outlast `withinMs`, the operation is aborted if `mayGiveUp` is true, and otherwise those
   * transactions fail.
   */
  | {
      readonly kind: "drain-poolers";
      readonly withinMs: number;
      readonly stopId?: string;
      readonly mayGiveUp: boolean;
      /** If true, transactions that still run are not reported, because the server may keep running. */
      readonly isQuiet?: true;
    }
  /**
   * Runs the SQL command `CHECKPOINT`. With `attemptMs`, the plan continues without the checkpoint if that
   * fails or takes longer than `attemptMs`. With `whileAdvancing`, `attemptMs` counts from the checkpoint's
   * last progress.
   */
  | {
      readonly kind: "checkpoint";
      readonly attemptMs?: number;
      readonly whileAdvancing?: true;
      /**
       * If true, the checkpoint starts in a new WAL segment, so that no recovery needs an earlier segment.
       */
      readonly isInNewSegment?: true;
      /** If true, the checkpoint follows the reload of a rule, so its success proves that commits wait (F29). */
      readonly provesRule?: true;
    };

/**
 * Returns a plan that does nothing until something changes. The reason says what the member is waiting for.
 */
export function wait(reason: Reason, detail: string | null = null, pace: RecheckPace = "calm"): Plan {
  return { reason, detail, actions: [], pace };
}

/** Returns a plan that carries out these actions in order, after which the member checks again at once. */
export function act(reason: Reason, ...actions: readonly Action[]): Plan {
  return { reason, detail: null, actions, pace: "urgent" };
}
