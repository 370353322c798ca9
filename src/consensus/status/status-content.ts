/** How much a status differs from the one before it: not at all, by what moves under load, or by news. */
import type { MemberStatus } from "../../cluster/observation.ts";

const SLOW_STEP_MS = 250;
const FREE_DIGITS = 3;

/** What changes with every status of a server that is written to, or by time alone. The leader decides by it; nobody else is woken. */
const MOVING =
  /"(?:(?:written|flushed|received|replayed)Lsn|logIndex|(?:held|ago|seenAt|leaseStamp|remaining)Ms|bytesPerSecond|freeBytes)":[\d.]+/g;

/** Statuses with the same content differ only in their number, and in the noise of the disks' measurements. */
export function contentOf(status: MemberStatus): string {
  const disks = status.disks?.map((disk) => ({
    ...disk,
    lastSyncMs: slowSteps(disk.lastSyncMs),
    pendingMs: slowSteps(disk.pendingMs),
    freeBytes: Number(disk.freeBytes.toPrecision(FREE_DIGITS)),
  }));
  return JSON.stringify({ ...status, sequence: 0, disks });
}

/** Whether two contents differ in more than what moves. */
export function isNews(before: string, content: string): boolean {
  return content !== before && content.replace(MOVING, "") !== before.replace(MOVING, "");
}

function slowSteps(durationMs: number | null): number {
  return Math.floor((durationMs ?? 0) / SLOW_STEP_MS);
}
