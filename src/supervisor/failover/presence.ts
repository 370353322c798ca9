/**
 * Records the *presence* of a volume: when a supervisor last saw a primary, or a standby that follows one,
 * run on it, and the gaps in which none did.
 *
 * This exposes a volume that was restored from a snapshot. Such a volume has a gap from the snapshot until
 * its restore, and the Raft log has a record of the member's data from within that gap
 * (`cluster/failover/known-data.ts`). The test works even if somebody has since written enough WAL on the
 * volume to reach the recorded position.
 */
import { open, rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { VolumePresence } from "../../cluster/observation.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { readJson } from "../json-file.ts";
import { FirstSector, SECTOR_BYTES } from "../status/sector.ts";

/**
 * How many gaps are retained, which is as many as fit into one disk sector. Dropping older gaps may let a
 * snapshot go unnoticed, but breaks nothing else.
 */
const GAPS_MAX = 8;

/**
 * Returns the presence after a start of the supervisor, with a gap since the server was last seen. Returns
 * null if no presence is known.
 */
export function withAbsenceRecorded(previous: VolumePresence | null, wallMs: number): VolumePresence | null {
  if (previous === null || wallMs <= previous.seenAtMs) return previous;
  const earlierGaps = previous.gaps.filter(([fromMs]) => fromMs < previous.seenAtMs);
  return { ...previous, gaps: [...earlierGaps, [previous.seenAtMs, wallMs] as const].slice(-GAPS_MAX) };
}

/**
 * Returns the presence after the running server was seen at `wallMs`. The time never goes back, so that a
 * clock which is set back cannot put it inside a gap.
 */
export function withSeenAt(previous: VolumePresence | null, wallMs: number): VolumePresence {
  const { seenAtMs = 0, gaps = [] } = previous ?? {};
  return { seenAtMs: Math.max(wallMs, seenAtMs, gaps.at(-1)?.[1] ?? 0), gaps };
}

/**
 * Holds in memory, and stores on disk, when a server was last seen running on this volume, and the gaps in
 * which none was.
 */
export class PresenceStore {
  readonly #file: string;
  #presence: VolumePresence | null;
  /**
   * The file's first sector, for overwriting it in place. Null until this process has created the file,
   * because the file may be missing or shorter than a sector before then.
   */
  #sector: FirstSector | null = null;

  constructor(file: string, wallMs: number) {
    this.#file = file;
    const read = readJson(file);
    const stored = read.ok ? (read.value as Partial<VolumePresence> | null) : null;
    const isComplete = typeof stored?.seenAtMs === "number" && Array.isArray(stored.gaps);
    this.#presence = withAbsenceRecorded(isComplete ? (stored as VolumePresence) : null, wallMs);
  }

  /**
   * The latest presence. Its `seenAtMs` is already on disk, so no power failure can put that time inside a
   * gap.
   */
  get current(): VolumePresence | null {
    return this.#presence;
  }

  /**
   * Records that the server was seen at `wallMs`. It does not use `writeDurably`, which would delay a pledge
   * while the disk is slow.
   */
  async recordSeen(wallMs: number): Promise<void> {
    const presence = withSeenAt(this.#presence, wallMs);
    const [text, sector] = [JSON.stringify(presence), this.#sector];
    // If the write fails, the next call creates the file anew.
    this.#sector = null;
    await (sector === null ? this.#createFile(text) : sector.overwrite(text));
    this.#sector = sector ?? new FirstSector(this.#file);
    this.#presence = presence;
  }

  async #createFile(text: string): Promise<void> {
    const temporaryPath = `${this.#file}.new`;
    await using file = await open(temporaryPath, "w", 0o600);
    await file.writeFile(text.padEnd(SECTOR_BYTES));
    await file.sync();
    await rename(temporaryPath, this.#file);
    await syncPath(dirname(this.#file));
  }
}
