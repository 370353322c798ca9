/** The interface through which the supervisor uses a backup tool. */

import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { Backup, BackupProgress, DamagedEntry } from "../../cluster/backup/backup.ts";
import type { BackupType } from "../../cluster/backup/backup-tool.ts";
import type { EncryptedClusterState } from "../../cluster/backup/state-keys.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { SelectedInstallation } from "../programs.ts";
import type { StatePaths } from "../state-directory.ts";

export interface BackupDriver {
  /**
   * A description of where the backups are, for messages. With `pg_basebackup` it is the path of the backup
   * directory.
   */
  readonly place: string;
  /**
   * Lists the complete backups, oldest first.
   *
   * @param paths the member's paths, which are used to find tablespaces that a backup lacks.
   * @param onDamaged is called for each entry that is left out because it cannot be identified as a backup.
   * @throws {Error} with the reason if the storage is missing or cannot be read.
   */
  list(paths: StatePaths, onDamaged?: (entry: DamagedEntry) => void): Promise<readonly Backup[]>;
  /**
   * Takes a backup. The storage may hang, so implementations must not access it with synchronous calls.
   *
   * @returns the name of the complete backup.
   * @throws {Error} with the reason, after removing what was written.
   */
  create(job: BackupJob): Promise<string>;
}

export interface BackupJob {
  /** The proposed name, built from the time and the member's name. The tool may choose another name. */
  readonly name: string;
  readonly member: string;
  readonly startedAtMs: number;
  readonly type: BackupType;
  /**
   * The names of the backups on whose files a restore test has failed. The new backup must not build on them.
   */
  readonly unsound?: readonly string[] | undefined;
  readonly operationId: string | undefined;
  /** The encrypted cluster state, which is stored in the data directory while the tool runs. */
  readonly state?: EncryptedClusterState | undefined;
  readonly server: Pick<ManagedSettings, "socketDirectory" | "port">;
  /** Returns whether the postmaster that was running when the backup was requested is still running. */
  readonly isSameServer: () => boolean;
  readonly paths: StatePaths;
  readonly installation: SelectedInstallation;
  readonly signal: AbortSignal;
  /** Called with the backup's name when the preliminary checks have passed and copying starts. */
  readonly onStarted: (name: string) => void;
  /** Called even if the numbers have not changed, because each call shows that the tool is alive. */
  readonly onProgress: (progress: BackupProgress) => void;
  /** Called with a sentence to add to the backup's result. */
  readonly onRemark: (remark: string) => void;
  /** After this call, the backup is aborted before it fills the disk of `directory`. */
  readonly guardFreeSpaceIn: (directory: string) => void;
  readonly clock: Clock;
  readonly log: Log;
}
