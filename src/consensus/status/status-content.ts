/**
 * Classifies how a status differs from the previous one: not at all, only in its progress (LSNs, ages and
 * other values that change constantly under load), or significantly.
 */
import type { MemberStatus } from "../../cluster/observation.ts";

const DISK_DURATION_STEP_MS = 250;
const FREE_SPACE_SIGNIFICANT_DIGITS = 3;

/**
 * Matches the progress fields in a status's JSON, which change with every status of a server that is written
 * to, or merely with time. The leader's decisions use these fields, but a change in them wakes no other loop.
 */
const PROGRESS_FIELDS =
  /"(?:(?:written|flushed|received|replayed)Lsn|logIndex|(?:held|ago|seenAt|leaseStamp|remaining)Ms|bytesPerSecond|freeBytes)":[\d.]+/g;

/**
 * Formats a status for comparison. Two statuses with the same content differ only in their sequence number,
 * and in the noise of their disk measurements.
 */
export function statusContentOf(status: MemberStatus): string {
  const disks = status.disks?.map((disk) => ({
    ...disk,
    lastSyncMs: toDurationSteps(disk.lastSyncMs),
    pendingMs: toDurationSteps(disk.pendingMs),
    freeBytes: Number(disk.freeBytes.toPrecision(FREE_SPACE_SIGNIFICANT_DIGITS)),
  }));
  return JSON.stringify({ ...status, sequence: 0, disks });
}

/** Checks whether two results of `statusContentOf` differ in more than their progress fields. */
export function isSignificantChange(previousContent: string, content: string): boolean {
  return (
    content !== previousContent &&
    content.replace(PROGRESS_FIELDS, "") !== previousContent.replace(PROGRESS_FIELDS, "")
  );
}

function toDurationSteps(durationMs: number | null): number {
  return Math.floor((durationMs ?? 0) / DISK_DURATION_STEP_MS);
}
