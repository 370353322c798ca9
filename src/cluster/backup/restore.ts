/**
 * The requests and reports of a restore, which returns PostgreSQL's data to an earlier time while the Raft
 * group keeps running.
 */

import type { ClusterId, Epoch, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Parameters } from "../parameters/parameters.ts";
import type { TimelineLineage } from "../safety/epoch-state.ts";
import type { BackupTool } from "./backup-tool.ts";

/**
 * The text with which the failover history records the data loss of a restore. It must not change, because
 * released versions have stored it.
 */
export const RESTORE_LOSS_TEXT = "the data was restored to an earlier time";

/** The point at which a recovery ends. `latest` means the end of the WAL in the archive. */
export interface RestoreTarget {
  readonly kind: "latest" | "time" | "lsn" | "name";
  /** The value as PostgreSQL reads it in `recovery_target_…`. Empty for `latest`. */
  readonly value: string;
}

/** What the cluster expects of the result of a restore. All fields are absent for a restore by hand. */
export interface RestoreExpectation {
  /**
   * The system identifier of the cluster's PostgreSQL. If absent, the identifier of the member's data is
   * used.
   */
  readonly systemIdentifier?: string;
  /** Set if no primary could report where the cluster's WAL ends. */
  readonly isEndUnknown?: true;
  /** The timeline history to follow. If absent, the recovery follows the newest timeline in the archive. */
  readonly history?: TimelineLineage;
  /** The highest timeline number that is already used. The new timeline gets a higher number. */
  readonly takenTimeline?: TimelineId;
  /**
   * No backup of a timeline up to this number can be recovered into `history` (`histories.ts`). If absent,
   * there is no such limit.
   */
  readonly givenUpTimeline?: TimelineId;
  /** The recovery target, if it is a time. */
  readonly atMs?: number;
  /**
   * The time of the first restore after the target time. No later commit belongs to the target's history.
   * Absent if there was no such restore.
   */
  readonly replacedAtMs?: number;
  /**
   * The WAL file that the recovery must reach. Null if nobody knows how far the recovery should get. Absent
   * if the target determines that.
   */
  readonly lastWal?: string | null;
  /**
   * The position that the recovery must reach, because a member has the WAL up to it. Absent if no such
   * position is known.
   */
  readonly endLsn?: Lsn;
  /** Set if the operator accepts a recovery that ends early, or whose proper end is unknown. */
  readonly acceptsShorter?: true;
}

export interface RestoreRequest extends RestoreExpectation {
  readonly target: RestoreTarget;
  /**
   * The directory of a backup that `pg_basebackup` took, or a command that restores a backup's files into
   * `%p`.
   */
  readonly source: { readonly kind: "directory" | "command"; readonly value: string };
  readonly restoreCommand: string;
  /** Set if the copy is not to be verified against the backup's manifest. */
  readonly skipsVerify?: true;
  /**
   * The id of the restore's operation. Absent if the restore is not recorded as an operation, as without a
   * Raft leader.
   */
  readonly operationId?: string;
  /**
   * The backup's name, if the host belongs to no cluster (`guacamole recover from-backup`). After copying the
   * backup, the restore waits for a `StandaloneRecoveryPlan`.
   */
  readonly loneBackup?: string;
}

/**
 * The plan for recovering a backup on a host that belongs to no cluster. It comes from the cluster state in
 * the backup, and from the operator.
 */
export interface StandaloneRecoveryPlan {
  /** The host's backup tool, which may be able to list the archive. */
  readonly tool: BackupTool;
  readonly restoreCommand: string;
  readonly parameters: Parameters;
  readonly systemIdentifier: string;
  readonly takenTimeline: TimelineId;
  /** The timeline to follow. If absent, the recovery follows the newest timeline in the archive. */
  readonly timeline?: TimelineId;
  /** The time at which the cluster state in the backup was saved. */
  readonly stateAtMs: number;
  /**
   * Set for a disaster recovery drill. The live cluster may still be archiving, so the archive has no fixed
   * end that the recovery must reach.
   */
  readonly isDrill?: true;
}

/** The result of a recovery on a host that belongs to no cluster. */
export interface StandaloneRecoveryResult {
  readonly stateAtMs: number;
  readonly history: TimelineLineage;
  readonly endLsn: Lsn;
  /**
   * One clause for each timeline that continues in the archive beyond the point where `history` branches off.
   */
  readonly forks: readonly string[];
  /** A WAL file that was added to the archive during the recovery. Absent if none was seen. */
  readonly newWal?: string;
  /**
   * Set if the archive could not be listed, so that its end could be found only through `restore_command`.
   */
  readonly isUnlisted?: true;
}

/** A request to a member about a restore. */
export type RestoreQuestion =
  /** Recovers a backup into a directory beside the member's data. */
  | { readonly kind: "begin-restore"; readonly restore: RestoreRequest }
  /**
   * Asks for the report on the restore. `withOutput` is set if the answer goes to an `admin`, who may read
   * the keys that a command's output can contain.
   */
  | { readonly kind: "describe-restore"; readonly withOutput?: true }
  /**
   * Replaces this standby's data with the recovered data, after the standby has pledged (recorded on disk) to
   * accept no more WAL of `epoch`, a primary's term of office. If there is no recovered data, the request
   * adopts the data that is already in the data directory, provided that this data is unknown to the cluster.
   *
   * `doubt` says why the cluster regards that data as unknown. `isGivenUp` is set if an operator has agreed
   * to discard that data. `takenTimeline` has the same meaning as in `RestoreExpectation`.
   */
  | {
      readonly kind: "adopt-restored";
      readonly epoch: Epoch;
      readonly doubt?: string;
      /**
       * The id of the data directory's contents that the cluster regards as unknown, for the reason in
       * `doubt`.
       */
      readonly dataId?: string;
      readonly clusterId?: ClusterId;
      readonly isGivenUp?: true;
      readonly takenTimeline?: TimelineId;
    }
  /** Removes the data from before the restore, and any recovered data that was not used. */
  | { readonly kind: "forget-restore" };

/** A supervisor's report on a restore. */
export interface RestoreReport {
  /**
   * In `ready`, the backup is recovered and lies beside the member's data. In `moving` and `in-place`, it is
   * becoming or has become the member's data, but is not yet the cluster's. In `adopted`, it is the cluster's
   * data.
   */
  readonly phase: "copying" | "recovering" | "ready" | "moving" | "in-place" | "adopted" | "failed";
  /** The recovery target. Null if somebody restored the data by hand. */
  readonly target: RestoreTarget | null;
  /** Where the recovery ended, as PostgreSQL's log describes it. */
  readonly reached: string | null;
  /** The WAL position at which the recovered data ends. */
  readonly position: Position | null;
  /** The reason why the restore failed. */
  readonly problem: string | null;
  /** The directory that still holds the member's data from before the restore. Null if there is none. */
  readonly keptIn: string | null;
  /**
   * A clause with the evidence that somebody has replaced this member's data by hand. Absent if guacamole
   * restored the data.
   */
  readonly foundBy?: string;
  /** The operation id from the request. */
  readonly operationId?: string;
  /** The backup's directory. Absent if a command or a person provided the backup. */
  readonly backup?: string;
  /**
   * The timeline that the recovery follows. If absent, the recovery follows the newest timeline, and its
   * result is not compared with the request.
   */
  readonly timeline?: TimelineId;
  /**
   * A description of the WAL that the recovery should have replayed but did not. The operator has accepted
   * that loss.
   */
  readonly missing?: string;
  /** The progress of the copying or the recovery, as a text. */
  readonly progress?: string;
  /** The output of the command that failed. */
  readonly output?: string;
  /** The directory that holds the copy of the backup, until the copy becomes the member's data. */
  readonly copyIn?: string;
  /**
   * Set if the restore runs on a host that belongs to no cluster (a request with `loneBackup`). `found` is
   * added once the backup is recovered.
   */
  readonly lone?: { readonly backup: string; readonly found?: StandaloneRecoveryResult };
}

/**
 * Restored data with which somebody has replaced a member's data by hand. It stays untouched until an
 * operator decides (F7).
 */
export type ManualRestore = Pick<RestoreReport, "phase" | "reached" | "problem"> & {
  readonly foundBy: string;
};
