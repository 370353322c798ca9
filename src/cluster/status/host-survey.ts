import type { MemberId } from "../../base/ids.ts";
import type { DiskRole } from "./disk-space.ts";

/** The facts that only a host itself knows, and that it collects on request. */
export interface HostSurvey {
  readonly disks: readonly SurveyedDisk[];
  /** The other members that have just answered a direct ping from this host. */
  readonly heardIds: readonly MemberId[];
}

export interface SurveyedDisk {
  readonly path: string;
  /** What the member stores on this disk. */
  readonly places: readonly DiskRole[];
  readonly freeBytes: number;
  readonly usedBytes: number;
  /** Whether the disk has enough free space. */
  readonly room: "enough" | "low" | "full";
}

/**
 * The connection count and size of a member's PostgreSQL, measured on request. `sizeBytes` is null if
 * measuring failed or took too long.
 */
export type ServerUsage = Readonly<{ connections: number; maxConnections: number; sizeBytes: number | null }>;
