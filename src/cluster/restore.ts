/** A restore of PostgreSQL's data to an earlier time, while the group of members goes on. */
import type { Epoch } from "../base/ids.ts";
import type { Position } from "../base/lsn.ts";

/** Where recovery ends. `latest`: with the last WAL that the archive has. */
export interface RestoreTarget {
  readonly kind: "latest" | "time" | "lsn" | "name";
  /** As PostgreSQL reads it in `recovery_target_…`; empty for `latest`. */
  readonly value: string;
}

export interface RestoreRequest {
  readonly target: RestoreTarget;
  /** A base backup that `pg_basebackup` made, or a command that brings one to `%p`. */
  readonly source: { readonly kind: "directory" | "command"; readonly value: string };
  readonly restoreCommand: string;
  /** Recovery must get as far as this WAL file. Null: nobody knows how far it should get, so it fails. Absent: any end will do. */
  readonly lastWal?: string | null;
}

/**
 * To PostgreSQL a `restore_command` that fails is the end of the archive. Null: recovery got as far as it was to.
 *
 * @param backupWal the file in which the backup begins.
 * @param restoredWal the last file that came from the archive. Null: none did.
 */
export function whyShort(
  { lastWal }: Pick<RestoreRequest, "lastWal">,
  backupWal: string,
  restoredWal: string | null,
): string | null {
  if (lastWal === undefined) return null;
  if (lastWal !== null && (backupWal > lastWal || (restoredWal ?? "") >= lastWal)) return null;
  const got = restoredWal === null ? "returned no WAL" : `returned WAL up to ${restoredWal}`;
  const wanted =
    lastWal === null ? "no member knows where the archive ends" : `the archive has all up to ${lastWal}`;
  return `restore_command ${got}, but ${wanted}. Check that command on this host, or add --accept-shorter to go without the rest`;
}

/** What a member is asked about a restore. */
export type RestoreQuestion =
  /** Recovers a backup beside the data. */
  | { readonly kind: "begin-restore"; readonly restore: RestoreRequest }
  | { readonly kind: "describe-restore" }
  /**
   * The recovered data takes the place of this standby's, which pledges for `epoch` first. Without any, it is about the data that is in
   * place, if that is unknown: `doubt` says why the cluster thinks so.
   */
  | { readonly kind: "adopt-restored"; readonly epoch: Epoch; readonly doubt?: string }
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
}

/** Restored data that somebody put in the place of a member's. It stays until an operator decides (F7). */
export type FoundRestore = Pick<RestoreReport, "phase" | "reached" | "problem"> & {
  readonly foundBy: string;
};
