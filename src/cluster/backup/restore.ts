/** A restore of PostgreSQL's data to an earlier time, while the group of members goes on. */

import type { ClusterId, Epoch, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Parameters } from "../parameters/parameters.ts";
import type { Lineage } from "../state.ts";
import type { BackupTool } from "./backup-tool.ts";

/** The loss that the failover history records for a restore. Released members have written these words. */
export const RESTORED_LOSS = "the data was restored to an earlier time";

/** Where recovery ends. `latest`: with the last WAL that the archive has. */
export interface RestoreTarget {
  readonly kind: "latest" | "time" | "lsn" | "name";
  /** As PostgreSQL reads it in `recovery_target_…`; empty for `latest`. */
  readonly value: string;
}

/** What the cluster knows of the result. A member of 0.3.0 says none of it, and nobody does for a restore by hand. */
export interface RestoreExpectation {
  /** Of the cluster's PostgreSQL. Absent: that of the member's data counts. */
  readonly systemIdentifier?: string;
  /** No primary could say where the cluster's WAL ends. */
  readonly isEndUnknown?: true;
  /** The timeline to follow. Absent: the newest that the archive has. */
  readonly history?: Lineage;
  /** The new timeline gets a higher number than this. */
  readonly takenTimeline?: TimelineId;
  /** No backup of a timeline up to this one leads to the history (`histories.ts`). Absent: any may. */
  readonly givenUpTimeline?: TimelineId;
  /** The target, if it is a time. */
  readonly atMs?: number;
  /** The first restore after that time: no later commit is of the target's history. Absent: there was none. */
  readonly replacedAtMs?: number;
  /** Recovery must get as far as this WAL file. Null: nobody knows how far it should get. Absent: the target says it. */
  readonly lastWal?: string | null;
  /** Recovery must get as far as this position, which a member has. Absent: none is known. */
  readonly endLsn?: Lsn;
  /** An earlier or unknown end will do. */
  readonly acceptsShorter?: true;
}

export interface RestoreRequest extends RestoreExpectation {
  readonly target: RestoreTarget;
  /** A base backup that `pg_basebackup` made, or a command that brings one to `%p`. */
  readonly source: { readonly kind: "directory" | "command"; readonly value: string };
  readonly restoreCommand: string;
  /** The copy is not compared with the backup's manifest. */
  readonly skipsVerify?: true;
  /** Absent: it is no operation, as below feature level 6. */
  readonly operationId?: string;
  /** The backup's name, on a host that belongs to no cluster. After the copy, the restore waits for a `LonePlan`. */
  readonly loneBackup?: string;
}

/** What the cluster state in a backup, and the operator, say of its recovery. */
export interface LonePlan {
  /** The host's. It may be able to list the archive. */
  readonly tool: BackupTool;
  readonly restoreCommand: string;
  readonly parameters: Parameters;
  readonly systemIdentifier: string;
  readonly takenTimeline: TimelineId;
  /** The one to follow. Absent: the newest of the archive. */
  readonly timeline?: TimelineId;
  readonly stateAtMs: number;
  /** A server may still archive, so the archive has no end to reach. */
  readonly isDrill?: true;
}

/** The result of such a recovery. */
export interface LoneFindings {
  readonly stateAtMs: number;
  readonly history: Lineage;
  readonly endLsn: Lsn;
  /** One clause for each timeline of which the archive has more than this history. */
  readonly forks: readonly string[];
  /** A WAL file that the archive got during the recovery. Absent: none was seen. */
  readonly newWal?: string;
  /** Only `restore_command` could be asked where the archive ends. */
  readonly isUnlisted?: true;
}

/** What a member is asked about a restore. */
export type RestoreQuestion =
  /** Recovers a backup beside the data. */
  | { readonly kind: "begin-restore"; readonly restore: RestoreRequest }
  /** `withOutput`: the answer goes to an `admin`, who may read the keys in commands. */
  | { readonly kind: "describe-restore"; readonly withOutput?: true }
  /**
   * The recovered data takes the place of this standby's, which pledges for `epoch` first. Without any, it is about the data that is in
   * place, if that is unknown: `doubt` says why the cluster thinks so. `takenTimeline`: as in `RestoreExpectation`. `isGivenUp`: an operator
   * has given up the data in place.
   */
  | {
      readonly kind: "adopt-restored";
      readonly epoch: Epoch;
      readonly doubt?: string;
      /** Of the data that the doubt is about. */
      readonly dataId?: string;
      readonly clusterId?: ClusterId;
      readonly isGivenUp?: true;
      readonly takenTimeline?: TimelineId;
    }
  /** Removes the data from before, and what was recovered and not used. */
  | { readonly kind: "forget-restore" };

/** What a member's supervisor says of a restore. */
export interface RestoreReport {
  /**
   * `ready`: it was recovered, and lies beside the member's data. `moving`, `in-place`: the member has it, and the cluster not yet.
   * `adopted`: the cluster has it.
   */
  readonly phase: "copying" | "recovering" | "ready" | "moving" | "in-place" | "adopted" | "failed";
  /** Null: somebody restored the data by hand. */
  readonly target: RestoreTarget | null;
  /** Where recovery ended, in PostgreSQL's words. */
  readonly reached: string | null;
  /** Where the recovered data ends. */
  readonly position: Position | null;
  /** Why it failed. */
  readonly problem: string | null;
  /** The data that the member had before is still there: its directory. */
  readonly keptIn: string | null;
  /** Somebody put the data in the place of this member's: what shows that, as a clause. Absent: guacamole restored it. */
  readonly foundBy?: string;
  /** As in the request. */
  readonly operationId?: string;
  /** The backup's directory. Absent: a command or a person brought it. */
  readonly backup?: string;
  /** The timeline that recovery follows. Absent: the newest, and the result is not compared with the request. */
  readonly timeline?: TimelineId;
  /** What recovery did not reach, which the operator has accepted. */
  readonly missing?: string;
  /** How far it is, while it copies or recovers. */
  readonly progress?: string;
  /** What the command printed that failed. */
  readonly output?: string;
  /** The copy of the backup, while it is not in place: its directory. */
  readonly copyIn?: string;
  /** Of a request with `loneBackup`. `found`: once it is recovered. */
  readonly lone?: { readonly backup: string; readonly found?: LoneFindings };
}

/** Restored data that somebody put in the place of a member's. It stays until an operator decides (F7). */
export type FoundRestore = Pick<RestoreReport, "phase" | "reached" | "problem"> & {
  readonly foundBy: string;
};
