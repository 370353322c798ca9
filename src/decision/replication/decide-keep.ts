/**
 * How far a server raises its `wal_keep_size` for other members. PostgreSQL removes the oldest WAL first, so at the limit the member that is
 * furthest behind is given up, and the others are not.
 */
import type { KeepSettings, WalRoom } from "../../cluster/replication/kept-wal.ts";
import { lackOf, reserveOf } from "../../cluster/status/disk-room.ts";
import { type Distance, RECENT_MS } from "./wal-needs.ts";

const MB = 2 ** 20;
/** A checkpoint that is behind its schedule reads no new settings, so the value at its start has to last until its end. */
const AHEAD_MS = 80_000;
/** A burst and a checkpoint can both come before the next look. Less than the default, which therefore stays at rest. */
const UNSEEN_BYTES = 384 * MB;
/** Less than this is the ordinary lag of a quiet cluster. */
export const NOTICED_BYTES = 4 * MB;
/** Bursts come in rows, and each change is a reload. */
export const LOWER_AFTER_MS = 120_000;
/** Free space changes all the time. The value stays this far below the budget, and is changed only when it has left that margin. */
const MARGIN = 0.9;

/** The `wal_keep_size` that is safe for these members. */
export function neededBytes(distances: readonly Distance[], recentBytes: number): number {
  const aheadBytes = recentBytes * (AHEAD_MS / RECENT_MS);
  const each = distances.map(({ bytes, isGone }) =>
    isGone ? 0 : bytes + Math.max(bytes, aheadBytes, UNSEEN_BYTES),
  );
  return Math.max(0, ...each);
}

/** Next to nothing is written, and every member that counts streams and has caught up. */
export function isQuiet(distances: readonly Distance[], recentBytes: number): boolean {
  const isNear = ({ bytes, isStreaming, isGone }: Distance) =>
    isGone || (isStreaming && bytes <= NOTICED_BYTES);
  return distances.length === 0 || (recentBytes <= NOTICED_BYTES / 8 && distances.every(isNear));
}

/** Between two checkpoints PostgreSQL adds up to `max_wal_size`. On a shared disk half of the room is left to the tables, which grow with the WAL. */
function budgetOf({ freeBytes, usedBytes, walBytes, isShared }: WalRoom, maxWalBytes: number): number {
  // On a full disk no other value can be written.
  if (freeBytes < MB) return 0;
  const roomBytes = walBytes + freeBytes - reserveOf(freeBytes + usedBytes) - maxWalBytes;
  return Math.max(0, isShared ? roomBytes / 2 : roomBytes);
}

export interface KeepView {
  readonly settings: KeepSettings;
  readonly room: WalRoom;
  readonly neededBytes: number;
  /** From the oldest WAL of this server to the newest. */
  readonly heldBytes: number;
  /** As the decision before returned it. */
  readonly hasSurplus: boolean;
  /** When the raised value was last needed, as the decision before returned it. */
  readonly neededAtMs: number;
}

export interface KeepDecision {
  /** Whole megabytes. Null: as configured. */
  readonly raisedBytes: number | null;
  readonly reason: "as-configured" | "needed" | "needed-lately" | "limited-by-disk";
  readonly limitBytes: number;
  /** Only a checkpoint removes WAL, and whatever fills the disk may write none. */
  readonly needsCheckpoint: boolean;
  /** WAL that a lower value has given up is still there. It stays until the disk is low: the room may come back first. */
  readonly hasSurplus: boolean;
  readonly neededAtMs: number;
}

export function decideKeep(view: KeepView, nowMs: number): KeepDecision {
  const { ownBytes, raisedBytes, maxWalBytes } = view.settings;
  const isLow = lackOf({ ...view.room, freeInodes: 0, totalInodes: 0 }, true) !== null;
  const budgetBytes = budgetOf(view.room, maxWalBytes);
  const mostBytes = Math.floor((MARGIN * budgetBytes) / MB) * MB;
  const presentBytes = raisedBytes ?? 0;
  const isNeeded = view.neededBytes > ownBytes;
  const stepBytes = isNeeded ? 2 ** Math.ceil(Math.log2(view.neededBytes)) : 0;
  const neededAtMs = stepBytes >= presentBytes ? nowMs : view.neededAtMs;
  const isHeld = stepBytes < presentBytes && nowMs - neededAtMs < LOWER_AFTER_MS;
  const wantedBytes = isHeld ? presentBytes : stepBytes;
  const decided = (bytes: number, reason: KeepDecision["reason"]): KeepDecision => {
    const hasSurplus =
      (view.hasSurplus || bytes < presentBytes) && view.heldBytes > Math.max(bytes, ownBytes);
    return {
      ...(bytes > ownBytes
        ? { raisedBytes: bytes, reason }
        : { raisedBytes: null, reason: isNeeded ? reason : "as-configured" }),
      limitBytes: Math.max(ownBytes, mostBytes, bytes),
      needsCheckpoint: hasSurplus && isLow,
      hasSurplus: hasSurplus && !isLow,
      neededAtMs,
    };
  };
  if (wantedBytes <= mostBytes) return decided(wantedBytes, isHeld ? "needed-lately" : "needed");
  const isInMargin = presentBytes >= MARGIN * mostBytes && presentBytes <= budgetBytes;
  return decided(isInMargin ? Math.min(presentBytes, wantedBytes) : mostBytes, "limited-by-disk");
}
