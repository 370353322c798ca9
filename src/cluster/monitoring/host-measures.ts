import type { SeenSlot } from "../replication/replication-slots.ts";
import type { SeenDisk } from "../status/disk-room.ts";

/** Figures that only metrics need. They change all the time, so they stay on their host and are not in the member's status. */
export interface HostMeasures {
  readonly disks: readonly SeenDisk[];
  /** Empty while PostgreSQL does not answer. */
  readonly slots: readonly SeenSlot[];
  /** 0: there is none, or the directory cannot be read. Null: this host has no directory for backups, or it has not answered yet. */
  readonly lastBackupAtMs: number | null;
}
