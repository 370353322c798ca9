/**
 * Physical replication slots that operators declare for external consumers, such as backup tools. Every
 * member with PostgreSQL has these slots (`roadmap/0017-upstreams.md`). The cluster state remembers a slot
 * that is removed from the spec until every member has dropped it.
 */
import type { Generation, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Member } from "../member.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/** PostgreSQL's rule for the name of a replication slot. */
export const SLOT_NAME_PATTERN = /^[a-z0-9_]{1,63}$/;
/** The maximum number of declared slots. It is higher than PostgreSQL's default `max_replication_slots`. */
export const DECLARED_SLOTS_MAX = 50;

/** A slot that is no longer declared, and that some member may still have. */
export interface DroppedSlot {
  readonly name: string;
  /** The generation of the spec from which on the slot is no longer declared. */
  readonly generation: Generation;
  /**
   * Set for a `PreAdoptionSlot`, which is retained until these members run in the cluster. If absent, the slot is
   * dropped immediately.
   */
  readonly after?: readonly MemberId[];
}

/** A slot that a server had before its adoption, and that nothing uses afterwards. */
export interface PreAdoptionSlot {
  readonly name: string;
  /** The members whose servers streamed through this physical slot. The slot itself may be on any member. */
  readonly memberIds: readonly MemberId[];
  /**
   * Set if the slot is instead a logical slot of the primary. `memberIds` then lists the standbys that have
   * copies of it which nothing would advance.
   */
  readonly isCopy?: true;
}

/**
 * Checks whether a dropped slot must still retain WAL for an adopted standby that has not yet streamed from
 * the cluster.
 */
export function isNeededForAdoption(
  { members }: { readonly members: readonly Member[] },
  { after = [] }: DroppedSlot,
): boolean {
  return members.some(({ id, data }) => after.includes(id) && data !== "ready");
}

/** The declared and dropped slots on one member, as that member last observed them. */
export interface SlotsStatus {
  /** The generation of the spec that the member knew when it observed the slots. */
  readonly generation: number;
  readonly slots: readonly SlotStatus[];
}

export interface SlotStatus {
  readonly name: string;
  /** The oldest WAL position that the slot retains. Null if the slot retains no WAL or does not exist. */
  readonly restartLsn: Lsn | null;
  /** The amount of WAL that the slot retains. */
  readonly keptBytes: number;
  /** True while a consumer receives WAL through the slot. */
  readonly isActive: boolean;
  /**
   * Set if an earlier slot of this name was invalidated since the member started, and no consumer has used
   * its replacement yet.
   */
  readonly wasLost?: true;
  /** Why the slot is not as declared. Absent if there is no problem. */
  readonly problem?: string;
}

/** A replication slot as `pg_replication_slots` shows it. */
export interface ObservedSlot extends Omit<SlotStatus, "problem" | "wasLost"> {
  readonly isPhysical: boolean;
  /**
   * True if PostgreSQL has removed WAL that the slot needs, because the slot exceeded
   * `max_slot_wal_keep_size`.
   */
  readonly isLost: boolean;
}

export interface ObservedSlots {
  readonly slots: readonly ObservedSlot[];
  /** The position from which a slot that is created now would retain WAL. */
  readonly redoLsn: Lsn;
}

/** One change that a member makes to a slot on its server. */
export type SlotStep =
  /**
   * With `isReserving` the new slot retains WAL immediately. Otherwise the slot has no position and retains
   * nothing until its first use.
   */
  | { readonly kind: "create"; readonly name: string; readonly isReserving: boolean }
  | { readonly kind: "drop"; readonly name: string }
  | { readonly kind: "advance"; readonly name: string; readonly toLsn: Lsn };

/** Returns the names of the declared physical slots, sorted. */
export function declaredSlots({ replication }: ClusterSpec): readonly string[] {
  return replication?.slots ?? [];
}
