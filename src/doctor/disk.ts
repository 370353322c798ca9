/**
 * Checks the file system of a directory for `guacamole doctor`: its type, its free space, and how long a sync
 * takes.
 */
import { constants, open, statfs } from "node:fs/promises";
import { renderBytes } from "../base/byte-size.ts";
import { messageOf } from "../base/message-of.ts";
import { within } from "../base/within.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { nearestExisting } from "../supervisor/parameters/machine.ts";
import { systemClock } from "../system/system-clock.ts";

/** What was measured of a directory's file system. */
export interface DiskFacts {
  /** The file system's type, as in `f_type` of `statfs(2)`. */
  readonly type: number;
  readonly freeBytes: number;
  /**
   * How long each small write took to reach the disk. Empty if the file system does not support `O_TMPFILE`.
   */
  readonly syncsMs: readonly number[];
}

const SYNCS_MAX = 25;
/** How long syncs are measured at most, which is long enough to recognise a slow disk. */
const MEASURE_MS_MAX = 1_000;
/** A disk is considered unresponsive if the measurement takes longer than this. */
const UNRESPONSIVE_AFTER_MS = 30_000;
const BLOCK = Buffer.alloc(4_096, "guacamole looks at this disk\n");
/**
 * The flag of `open(2)` for an unnamed temporary file, which the kernel removes when it is closed. The number
 * is the same on every supported architecture.
 */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;

/** If a sync takes longer than this, users notice the delay of their changes. */
const SLOW_SYNC_MS = 10;
const LOW_FREE_BYTES = 1024 ** 3;
/** The file systems that are unsuitable for data, by their `f_type` in `statfs(2)`, each with the reason. */
const UNSUITABLE_FILE_SYSTEMS: ReadonlyMap<number, string> = new Map([
  [0x01021994, "it is memory (tmpfs), which is lost when this host restarts"],
  [0x6969, "it is a network file system (NFS), where locks and syncs may not be reliable"],
]);

/**
 * Checks the file system of a directory. If the directory does not exist yet, its nearest existing ancestor
 * is checked.
 */
export async function examineDisk(subject: string, directory: string): Promise<HostFinding> {
  const existingDirectory = nearestExisting(directory);
  try {
    const { type, bavail, bsize } = await statfs(existingDirectory);
    const syncsMs = await within(timeSyncs(existingDirectory), UNRESPONSIVE_AFTER_MS, {
      clock: systemClock,
      what: "writing",
    });
    return { subject, ...judgeDisk(directory, { type, freeBytes: bavail * bsize, syncsMs }) };
  } catch (error) {
    const detail = `${existingDirectory} is not writable: ${messageOf(error)}`;
    const isMissing = existingDirectory !== directory;
    const hint = isMissing
      ? `Create ${directory} for the user who runs the member (systemd: StateDirectory).`
      : null;
    return { subject, state: "wrong", detail, hint };
  }
}

/** Turns the measurements into a finding. The function does no I/O. */
export function judgeDisk(directory: string, facts: DiskFacts): Omit<HostFinding, "subject"> {
  const { type, freeBytes, syncsMs } = facts;
  const sorted = syncsMs.toSorted((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)] ?? null;
  const slowest = sorted.at(-1) ?? 0;
  const speed =
    median === null ? "" : `, fsync takes ${median.toFixed(1)} ms (slowest: ${slowest.toFixed(1)} ms)`;
  const whyUnsuitable = UNSUITABLE_FILE_SYSTEMS.get(type);
  const concerns = [
    ...(whyUnsuitable === undefined ? [] : [whyUnsuitable]),
    ...(freeBytes < LOW_FREE_BYTES ? ["there is little free space"] : []),
    ...((median ?? 0) > SLOW_SYNC_MS ? ["the disk is slow, and each commit waits for an fsync"] : []),
  ];
  return {
    state: concerns.length === 0 ? "good" : "doubtful",
    detail: `${directory}: ${renderBytes(freeBytes)} free${speed}`,
    hint: concerns.length === 0 ? null : `Note: ${concerns.join("; ")}.`,
  };
}

async function timeSyncs(directory: string): Promise<readonly number[]> {
  const file = await open(directory, O_TMPFILE | constants.O_RDWR, 0o600).catch((error: unknown) => {
    // Some file systems do not support `O_TMPFILE`.
    if (error instanceof Error && "code" in error && NO_TMPFILE_ERROR_CODES.has(error.code)) return null;
    throw error;
  });
  if (file === null) return [];
  const times: number[] = [];
  const untilMs = systemClock.nowMs() + MEASURE_MS_MAX;
  try {
    while (times.length === 0 || (times.length < SYNCS_MAX && systemClock.nowMs() < untilMs)) {
      const startedAtMs = systemClock.nowMs();
      await file.write(BLOCK);
      await file.datasync();
      times.push(systemClock.nowMs() - startedAtMs);
    }
  } finally {
    await file.close();
  }
  return times;
}

const NO_TMPFILE_ERROR_CODES: ReadonlySet<unknown> = new Set(["EOPNOTSUPP", "ENOTSUP", "EISDIR", "EINVAL"]);
