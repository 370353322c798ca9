/**
 * Physical replication slots that operators declare for others, such as backup tools. Every member with PostgreSQL has them
 * (`roadmap/0017-upstreams.md`). What is no longer declared is remembered until it is gone everywhere.
 */
import type { Generation, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Member } from "../member.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/** PostgreSQL's rule for the names of slots. */
export const SLOT_NAME = /^[a-z0-9_]{1,63}$/;
/** More than a server has by default (`max_replication_slots`). */
export const SLOTS_MAX = 50;

/** A slot that is no longer declared, and that some member may still have. */
export interface DroppedSlot {
  readonly name: string;
  /** The settings that no longer had it. */
  readonly generation: Generation;
  /** It is a `FormerSlot`, and stays until these members run in the cluster. Absent: it goes at once. */
  readonly after?: readonly MemberId[];
}

/** A slot that a server had before the takeover, and that nothing uses afterwards. */
export interface FormerSlot {
  readonly name: string;
  /** It is the physical slot of their servers, on whichever member it is. */
  readonly memberIds: readonly MemberId[];
  /** Instead it is a logical slot of the primary, of which these standbys have copies that nothing would move on. */
  readonly isCopy?: true;
}

/** Whether a slot still keeps WAL for a standby that has not streamed from the cluster yet. */
export function isAwaited(
  { members }: { readonly members: readonly Member[] },
  { after = [] }: DroppedSlot,
): boolean {
  return members.some(({ id, data }) => after.includes(id) && data !== "ready");
}

/** The declared and dropped slots on one member, as it saw them last. */
export interface SlotsStatus {
  /** The generation of the settings that it knew. */
  readonly generation: number;
  readonly slots: readonly SlotStatus[];
}

export interface SlotStatus {
  readonly name: string;
  /** The oldest WAL that it keeps. Null: it keeps none, or does not exist. */
  readonly restartLsn: Lsn | null;
  readonly keptBytes: number;
  /** Somebody receives WAL through it. */
  readonly isActive: boolean;
  /** Its predecessor was lost since this member started, and nobody has used this one yet. Absent: it was not. */
  readonly wasLost?: true;
  /** Why it is not as declared. Absent: it is. */
  readonly problem?: string;
}

/** A replication slot on a server. */
export interface SeenSlot extends Omit<SlotStatus, "problem" | "wasLost"> {
  readonly isPhysical: boolean;
  /** PostgreSQL has removed WAL that it should keep (`max_slot_wal_keep_size`). */
  readonly isLost: boolean;
}

export interface SeenSlots {
  readonly slots: readonly SeenSlot[];
  /** From where on a slot would keep WAL that is created now. */
  readonly redoLsn: Lsn;
}

/** What one member does about a slot on its server. */
export type SlotStep =
  /** `isReserving`: it keeps WAL from now on. Otherwise from its first use on, and it has no position before that. */
  | { readonly kind: "create"; readonly name: string; readonly isReserving: boolean }
  | { readonly kind: "drop"; readonly name: string }
  | { readonly kind: "advance"; readonly name: string; readonly toLsn: Lsn };

/** The names of the declared slots, sorted. */
export function declaredSlots({ replication }: ClusterSpec): readonly string[] {
  return replication?.slots ?? [];
}
