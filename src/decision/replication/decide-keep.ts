/**
 * How far a server raises its `wal_keep_size` for other members, and when it gives the room back. The oldest WAL is removed first, so at the
 * limit the member that is furthest behind is given up, and the others are not.
 */
import type { KeepSettings, WalRoom } from "../../cluster/replication/kept-wal.ts";
import { type Room, reserveOf } from "../../cluster/status/disk-room.ts";
import { type Distance, TREND_MS } from "./wal-needs.ts";

const MB = 2 ** 20;
/** A checkpoint that is behind its schedule reads no new settings, so the value at its start has to last until its end. */
const AHEAD_MS = 80_000;
/** A member that receives nothing lacks all of a burst, and a checkpoint can follow that before the next look. This is less than the default. */
const UNSEEN_BYTES = 384 * MB;
/** A streaming member that lacks no more than this is level. */
export const LEVEL_BYTES = 4 * MB;
/** Bursts come in rows, and each change is a reload. */
export const LOWER_AFTER_MS = 10_000;
/** Free space changes all the time. The value stays this far below the budget, and is changed only when it has left that margin. */
const MARGIN = 0.95;
/** A fast server writes this much WAL in a few looks. */
const LAST_ROOM_BYTES = 512 * MB;
/** A standby that reconnects asks again for the beginning of its last record. */
const RESENT_BYTES = 16 * MB;

/**
 * The `wal_keep_size` that is safe for these members: what they lack, and what they will lack at the end of a checkpoint if they go on falling
 * behind. A level member needs none, because a checkpoint keeps all WAL that was written since it began.
 */
export function neededBytes(distances: readonly Distance[]): number {
  const each = distances.map(({ bytes, grownBytes, isStreaming, isGone }) => {
    if (isGone || (isStreaming && bytes <= LEVEL_BYTES)) return 0;
    return bytes + Math.max(bytes, grownBytes * (AHEAD_MS / TREND_MS), isStreaming ? 0 : UNSEEN_BYTES);
  });
  return Math.max(0, ...each);
}

/** With less free space than this a disk is about to fill. */
export function lastRoomOf({ freeBytes, usedBytes }: Pick<Room, "freeBytes" | "usedBytes">): number {
  return Math.min(reserveOf(freeBytes + usedBytes), LAST_ROOM_BYTES);
}

export interface KeepView {
  readonly settings: KeepSettings;
  readonly room: WalRoom;
  readonly distances: readonly Distance[];
  /** From the oldest WAL of this server to the newest. */
  readonly heldBytes: number;
  /** Until when a raised value stays without a need, as the decision before returned it. */
  readonly keepUntilMs: number;
}

export interface KeepDecision {
  /** Whole megabytes. Null: as configured. */
  readonly raisedBytes: number | null;
  readonly reason: "as-configured" | "needed" | "needed-lately" | "limited-by-disk";
  readonly limitBytes: number;
  /** The disk is tight, so all but this much of the newest WAL is removed without waiting for a checkpoint. Null: nothing is. */
  readonly trimToBytes: number | null;
  readonly keepUntilMs: number;
}

export function decideKeep(view: KeepView, nowMs: number): KeepDecision {
  const { ownBytes, raisedBytes } = view.settings;
  const presentBytes = raisedBytes ?? 0;
  const stepOf = (bytes: number) => (bytes > ownBytes ? 2 ** Math.ceil(Math.log2(bytes)) : 0);
  const stepBytes = stepOf(neededBytes(view.distances));
  const keepUntilMs = stepBytes >= presentBytes ? nowMs + LOWER_AFTER_MS : view.keepUntilMs;
  const isHeld = stepBytes < presentBytes && nowMs < keepUntilMs;
  const wantedBytes = isHeld ? presentBytes : stepBytes;
  const awaited = view.distances.filter(({ isAwaited }) => isAwaited);
  const { half, all, full } = budgetsOf(view);
  const within = (budgetBytes: number, bytes: number) => {
    const mostBytes = Math.floor((MARGIN * budgetBytes) / MB) * MB;
    const isInMargin = presentBytes >= MARGIN * mostBytes && presentBytes <= budgetBytes;
    return Math.min(bytes, isInMargin && bytes > mostBytes ? presentBytes : mostBytes);
  };
  const forAnyBytes = Math.max(ownBytes, within(half, wantedBytes));
  const bytes = Math.max(forAnyBytes, within(all, stepOf(neededBytes(awaited))));
  // Beyond half of the room, only the WAL that an awaited standby really lacks is safe from removal.
  const lackedBytes = Math.max(0, ...awaited.map((each) => each.bytes + RESENT_BYTES));
  const safeBytes = Math.max(forAnyBytes, Math.min(full, lackedBytes));
  const whyRaised = isHeld ? "needed-lately" : "needed";
  return {
    raisedBytes: bytes > ownBytes ? bytes : null,
    reason: bytes < wantedBytes ? "limited-by-disk" : bytes > ownBytes ? whyRaised : "as-configured",
    limitBytes: Math.max(bytes, within(bytes > forAnyBytes ? all : half, Infinity)),
    trimToBytes: isTight(view, view.heldBytes - safeBytes) ? safeBytes : null,
    keepUntilMs,
  };
}

/** The highest values that the disk allows. */
interface Budgets {
  /**
   * For any member: with the `max_wal_size` that is written between two checkpoints, `pg_wal` takes half of the room. The other half is for the
   * tables, for a checkpoint that is late, and for a rewind, which copies its source's whole `pg_wal` beside the files that are here.
   */
  readonly half: number;
  /** For the standbys that commits wait for. It leaves room for `max_wal_size`, because a slot or a member process that is away prevents a trim. */
  readonly all: number;
  /** With this much WAL the disk is about to fill. */
  readonly full: number;
}

function budgetsOf({ room, settings, heldBytes }: KeepView): Budgets {
  const { freeBytes, usedBytes, walBytes, isShared, canTrim } = room;
  // On a full disk no other value can be written until WAL is removed.
  if (freeBytes < MB && canTrim !== true) return { half: 0, all: 0, full: 0 };
  const leftBytes = Math.max((walBytes + freeBytes) / 2, reserveOf(freeBytes + usedBytes));
  const half = walBytes + freeBytes - leftBytes - settings.maxWalBytes;
  // Recycled files are room for WAL, but not for tables.
  const roomBytes = (isShared ? Math.min(walBytes, heldBytes) : walBytes) + freeBytes;
  const full = roomBytes - lastRoomOf(room);
  return { half: Math.max(0, half), all: Math.max(0, full - settings.maxWalBytes), full: Math.max(0, full) };
}

/** WAL takes more room than the disk has to spare, and the surplus is more than a timely checkpoint leaves, or more than that spare room. */
function isTight({ room, settings }: KeepView, surplusBytes: number): boolean {
  const spareBytes = Math.max(0, room.freeBytes - reserveOf(room.freeBytes + room.usedBytes));
  return room.walBytes > spareBytes && surplusBytes > Math.min(settings.maxWalBytes, spareBytes);
}
