/** WAL that a server keeps for other members by raising its own `wal_keep_size` (`roadmap/0017-upstreams.md`). */
import type { MemberId } from "../../base/ids.ts";
import type { ClusterState } from "../state.ts";
import type { Room } from "../status/disk-room.ts";

/** What the configuration of a running server says of `wal_keep_size`. */
export interface KeepSettings {
  /** The value of the spec, the base file, ALTER SYSTEM, or the default. */
  readonly ownBytes: number;
  /** Null: it is not raised. */
  readonly raisedBytes: number | null;
  /** Also if a later ALTER SYSTEM hides that line, which its RESET would bring back. */
  readonly isRaisedInFiles: boolean;
  /** `max_wal_size`. */
  readonly maxWalBytes: number;
}

/** The file system of `pg_wal`. */
export interface WalRoom extends Pick<Room, "freeBytes" | "usedBytes"> {
  /** Of all files in `pg_wal`. */
  readonly walBytes: number;
  /** The data directory is on the same one. */
  readonly isShared: boolean;
  /** The supervisor removes old WAL on request. Absent: it is of release 0.5.0, and only a checkpoint does. */
  readonly canTrim?: true;
}

/** A member that is far behind this server. */
export interface FarMember {
  readonly id: MemberId;
  readonly behindBytes: number;
  /** This server has removed WAL that the member needs. Absent: it has not, or that is not known. */
  readonly isGone?: true;
}

/** What a member reports while another one is far behind it, or its `wal_keep_size` is raised. */
export interface KeptWal {
  /** The most that this server can keep now. */
  readonly limitBytes: number;
  readonly limitedBy: "disk" | "configuration" | "supervisor";
  readonly members: readonly FarMember[];
  /** The raised `wal_keep_size`. Absent: it is as configured, or release 0.5.0. */
  readonly raisedBytes?: number;
}

/** Part of `MemberStatus`. */
export interface KeptWalReport {
  /** Absent: `wal_keep_size` as configured is enough for all members, or an older release. */
  readonly keptWal?: KeptWal;
}

/** Below feature level 7 the spec cannot tell `memberSlots: false` from its absence, so nobody could say no. */
export function keepsWalForMembers({ spec, featureLevel }: ClusterState): boolean {
  return featureLevel >= 7 && spec.replication?.memberSlots !== false;
}
