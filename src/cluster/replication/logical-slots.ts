/**
 * Logical replication slots that are still there after a failover (`roadmap/0019-logical-replication.md`).
 *
 * PostgreSQL 17 and newer copies them to standbys, if each standby streams through a physical slot of its own. These physical slots are
 * guacamole's.
 */
import type { MemberId } from "../../base/ids.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";

/** Of the physical slots of members. */
export const MEMBER_SLOT_PREFIX = "guacamole_";

/** The physical slot of a member, on every other one. */
export function memberSlotOf(id: MemberId): string {
  return `${MEMBER_SLOT_PREFIX}${id.replaceAll("-", "")}`;
}

/** No server has this slot, so consumers wait as commits do. */
export const NOBODYS_SLOT = `${MEMBER_SLOT_PREFIX}nobody`;

/** Whether a slot belongs to a member, present or removed. */
export function isMemberSlot(name: string): boolean {
  return name.startsWith(MEMBER_SLOT_PREFIX);
}

/** Whether operators want logical replication, and every member knows how its slots are kept. */
export function wantsLogicalSlots({
  spec,
  featureLevel,
}: Pick<ClusterState, "spec" | "featureLevel">): boolean {
  return featureLevel >= 5 && isLogical(spec);
}

/** It can only be set for the whole cluster: PostgreSQL reads it when it starts, and every server starts as a standby. */
export function isLogical({ postgres }: ClusterSpec): boolean {
  return postgres?.parameters?.cluster?.["wal_level"] === "logical";
}

/** Whether PostgreSQL makes and keeps logical slots with `wal_level = replica`, too. */
export function decodesOnDemand(major: number): boolean {
  return major >= 19;
}

/** By major: the first release in which copying slots holds up no promotion. Later majors always could. */
const LEAST_MINOR: Readonly<Record<number, number>> = { 17: 10, 18: 4 };
const FIRST_MAJOR = 17;

/** Why this version of PostgreSQL does not keep logical slots across a failover, as the end of a sentence. Null: it does. */
export function whyNoCopies(version: string): string | null {
  const [major = 0, minor = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  if (major < FIRST_MAJOR)
    return `PostgreSQL ${major} cannot synchronize logical slots to standbys; ${FIRST_MAJOR} and newer can`;
  const least = LEAST_MINOR[major] ?? 0;
  return minor < least
    ? `in PostgreSQL ${version} synchronizing logical slots can delay a failover; install ${major}.${least} or newer`
    : null;
}

/** The logical slots on one member, and what they need. */
export interface LogicalStatus {
  /** Members that have a slot here, so that they can stream through it. */
  readonly membersWithSlot: readonly MemberId[];
  readonly slots: readonly LogicalSlot[];
  /** Why this server copies no logical slots. Absent: it does. */
  readonly problem?: string;
  /** Only on a site that follows: a transaction, or else the last replayed commit, is older than `FEEDBACK_MS_MAX`. */
  readonly overdue?: "query" | "replay";
}

export interface LogicalSlot {
  readonly name: string;
  readonly database: string;
  /** Somebody receives changes through it. */
  readonly isActive: boolean;
  /** On the primary: standbys copy it. On a standby: it is a complete copy, and its consumer could continue here. */
  readonly isKept: boolean;
  /** PostgreSQL has removed WAL or rows that it needs. */
  readonly isLost: boolean;
  /** It changes all the time, so members report it only of copies on a site that follows. Absent also: it has none yet. */
  readonly reach?: SlotReach;
}

/** How far a logical slot is, and what it still needs. */
export interface SlotReach {
  readonly confirmedLsn: number;
  readonly restartLsn: number;
  readonly catalogXmin: number;
}

/** A slot as a server shows it. */
export interface SeenLogicalSlot extends LogicalSlot {
  /** Copied from the primary. */
  readonly isCopy: boolean;
}

export interface SeenMemberSlot {
  readonly name: string;
  readonly isActive: boolean;
  readonly isLost: boolean;
  readonly keptBytes: number;
}

export interface SeenLogicalSlots {
  /** Of the server: `18.6`, or `15.18 (Debian …)`. */
  readonly version: string;
  readonly logical: readonly SeenLogicalSlot[];
  /** The physical slots of members. */
  readonly members: readonly SeenMemberSlot[];
  /** On a standby: the age of the oldest transaction with a snapshot. Null: there is none. */
  readonly queryMs?: number | null;
  /** On a standby: the age of the last replayed commit. Null: there is none. */
  readonly replayMs?: number | null;
}
