/** The interface through which the supervisor removes expired backups and WAL with one backup tool. */
import type { Log } from "../../base/log.ts";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { BackupStore, WalRemovalBoundary } from "../../cluster/backup/expiry.ts";
import type { StatePaths } from "../state-directory.ts";

export interface ExpirerOptions {
  readonly paths: StatePaths;
  /** The cluster's system identifier. Backups and WAL with another identifier are never removed. */
  readonly systemIdentifier: string;
  readonly signal: AbortSignal;
  readonly log: Log;
  /** Called for each file that is listed or read in a directory of archived WAL. */
  readonly onProgress?: () => void;
}

/** Each method throws an error with the reason if it fails, and also if the storage may be the wrong one. */
export interface Expirer {
  /**
   * Describes the storage for the leader's retention decision.
   * @param listed the backups that the tool's driver has just listed.
   */
  describe(listed: readonly Backup[]): Promise<BackupStore>;
  /** Removes the given backups, and any files that an interrupted removal has left. */
  removeBackups(backups: readonly Backup[]): Promise<void>;
  hasOldWal(cut: WalRemovalBoundary): Promise<boolean>;
  removeOldWal(cut: WalRemovalBoundary): Promise<void>;
}
