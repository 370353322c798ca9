/** What removes backups and WAL for one tool. */
import type { Log } from "../../base/log.ts";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { BackupStore, WalCut } from "../../cluster/backup/expiry.ts";
import type { StatePaths } from "../state-directory.ts";

export interface ExpirerOptions {
  readonly paths: StatePaths;
  /** Nothing of another system is removed. */
  readonly systemIdentifier: string;
  readonly signal: AbortSignal;
  readonly log: Log;
}

/** Each method throws an error that says why, also where the storage may be the wrong one. */
export interface Expirer {
  /** @param listed by the tool's driver, just now. */
  describe(listed: readonly Backup[]): Promise<BackupStore>;
  /** Also what an interrupted removal has left. */
  removeBackups(backups: readonly Backup[]): Promise<void>;
  hasOldWal(cut: WalCut): Promise<boolean>;
  removeOldWal(cut: WalCut): Promise<void>;
}
