import type { MemberId } from "../../base/ids.ts";
import type { DiskPlace } from "./disk-room.ts";

/** What only a host itself knows, and finds out when it is asked. */
export interface HostSurvey {
  readonly disks: readonly SurveyedDisk[];
  /** The other members that have just answered it directly. */
  readonly heardIds: readonly MemberId[];
}

export interface SurveyedDisk {
  readonly path: string;
  readonly places: readonly DiskPlace[];
  readonly freeBytes: number;
  readonly usedBytes: number;
  readonly room: "enough" | "low" | "full";
}

/** What a member's PostgreSQL counts when it is asked. A null size: measuring failed, or took too long. */
export type ServerUsage = Readonly<{ connections: number; maxConnections: number; sizeBytes: number | null }>;
