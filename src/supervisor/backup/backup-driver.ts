/** What the supervisor needs of a tool for backups. */

import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { Backup, BackupProgress, DamagedEntry } from "../../cluster/backup/backup.ts";
import type { BackupType } from "../../cluster/backup/backup-tool.ts";
import type { SealedState } from "../../cluster/backup/state-keys.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { Programs } from "../programs.ts";
import type { StatePaths } from "../state-directory.ts";

export interface BackupDriver {
  /** Where the backups are, for people. With `pg_basebackup` it is their directory. */
  readonly place: string;
  /**
   * The complete backups, oldest first.
   *
   * @param paths the member's, whose tablespaces a backup may lack.
   * @param onDamaged hears of each that is left out because it cannot be told what it is.
   * @throws {Error} with the reason if the storage is missing or cannot be read.
   */
  list(paths: StatePaths, onDamaged?: (entry: DamagedEntry) => void): Promise<readonly Backup[]>;
  /**
   * The storage may hang, so nothing synchronous touches it.
   *
   * @returns the name of the complete backup.
   * @throws {Error} with the reason, after it has removed what it wrote.
   */
  make(job: BackupJob): Promise<string>;
}

export interface BackupJob {
  /** Made of the time and the member. A tool may choose another. */
  readonly name: string;
  readonly member: string;
  readonly startedAtMs: number;
  readonly type: BackupType;
  /** Backups on whose files a rehearsal has failed. */
  readonly unsound?: readonly string[] | undefined;
  readonly operationId: string | undefined;
  /** It lies in the data directory while the tool runs. */
  readonly state?: SealedState | undefined;
  readonly server: Pick<ManagedSettings, "socketDirectory" | "port">;
  /** Whether the server still runs that ran at the request. */
  readonly isSameServer: () => boolean;
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly signal: AbortSignal;
  /** Nothing is known to stand in the way, and the copy begins under this name. */
  readonly onBegun: (name: string) => void;
  /** Also without a change: it shows that the tool is alive. */
  readonly onProgress: (progress: BackupProgress) => void;
  /** A sentence for the result. */
  readonly onRemark: (remark: string) => void;
  /** From now on the backup is given up before it fills the disk of this directory. */
  readonly keepRoomIn: (directory: string) => void;
  readonly clock: Clock;
  readonly log: Log;
}
