/**
 * Judges a primary whose disk is stalled or full.
 *
 * The disk probe only names the cause. PostgreSQL may commit all the while, for example if its WAL is on
 * another volume during a snapshot of the data volume. So the primary is replaced only once PostgreSQL itself
 * has not worked for `diskStallMs`.
 */
import { renderDuration } from "../../base/duration.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { type Judgement, type LostVerdict, lost, suspect } from "./judgement.ts";

/**
 * Returns the verdict that the primary is lost because of a disk. Returns null if the disks are healthy, if
 * PostgreSQL works nevertheless, or if it has been hindered for less than `diskMs`.
 */
export function judgeDisks(status: MemberStatus, diskMs: number, name: string): LostVerdict | null {
  const diskProblem = diskProblemOf(status, diskMs, name);
  const hindrance = status.checks?.hindrance;
  // Without a report of whether PostgreSQL works, the disk probe alone decides.
  if (diskProblem === null || hindrance === undefined) return diskProblem;
  if (hindrance === null || hindrance.forMs < diskMs) return null;
  return lost(diskProblem.reason, Math.max(diskProblem.detectionMs, hindrance.forMs), [
    ...diskProblem.evidence,
    `${DISK_EVIDENCE_TEXTS[hindrance.sign] ?? DISK_EVIDENCE_TEXTS.test} for ${renderDuration(hindrance.forMs)}`,
  ]);
}

/**
 * Returns the suspicion that `guacamole status` shows for a stalled disk while PostgreSQL still works.
 * Returns null if no disk is stalled. A full disk has a separate warning.
 */
export function suspectStalledDisk(status: MemberStatus, diskMs: number, name: string): Judgement | null {
  const diskProblem = diskProblemOf(status, diskMs, name);
  if (diskProblem?.reason !== "disk-stalled") return null;
  return suspect(
    "disk-stalled",
    `${diskProblem.evidence.join("; ")}; it stays primary while PostgreSQL works`,
  );
}

/** The text for each kind of evidence that a disk keeps PostgreSQL from working. */
const DISK_EVIDENCE_TEXTS = {
  test: "test logins and commits have been failing",
  waits: "a client's statement or login has been waiting",
  rollbacks: "transactions have been failing",
} as const;

function diskProblemOf({ disks = [] }: MemberStatus, diskMs: number, name: string): LostVerdict | null {
  const postgresDisks = disks.filter(({ place }) => place !== "state");
  const stalled = postgresDisks.find(({ pendingMs }) => pendingMs !== null && pendingMs >= diskMs);
  if (stalled !== undefined) {
    return lost("disk-stalled", stalled.pendingMs ?? 0, [
      `a test fsync in the ${stalled.place} directory of ${name} has been hanging for ${renderDuration(stalled.pendingMs ?? 0)}`,
    ]);
  }
  const full = postgresDisks.find(({ isFull }) => isFull);
  return full === undefined
    ? null
    : lost("disk-full", 0, [`there is no space left in the ${full.place} directory of ${name}`]);
}
