import type { ObservedSlot } from "../replication/replication-slots.ts";
import type { ObservedDisk } from "../status/disk-space.ts";

/**
 * Measurements that only the metrics need. They change all the time, so they stay on their host and are not
 * part of the member's status.
 */
export interface HostMeasures {
  readonly disks: readonly ObservedDisk[];
  /** The server's replication slots. Empty while PostgreSQL does not answer. */
  readonly slots: readonly ObservedSlot[];
  /**
   * When this cluster's newest backup finished. It is 0 if there is none, or if the backups cannot be read.
   * Null if this host has no backup destination, or the first reading has not finished.
   */
  readonly lastBackupAtMs: number | null;
}
