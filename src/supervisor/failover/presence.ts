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
import type { Presence } from "../../cluster/observation.ts";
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
export function withGap(before: Presence | null, wallMs: number): Presence | null {
  if (before === null || wallMs <= before.seenAtMs) return before;
  const earlier = before.gaps.filter(([fromMs]) => fromMs < before.seenAtMs);
  return { ...before, gaps: [...earlier, [before.seenAtMs, wallMs] as const].slice(-GAPS_MAX) };
}

/**
 * Returns the presence after the running server was seen at `wallMs`. The time never goes back, so that a
 * clock which is set back cannot put it inside a gap.
 */
export function withLook(before: Presence | null, wallMs: number): Presence {
  const { seenAtMs = 0, gaps = [] } = before ?? {};
  return { seenAtMs: Math.max(wallMs, seenAtMs, gaps.at(-1)?.[1] ?? 0), gaps };
}

/** Holds the presence in memory, and stores it on disk. */
export class PresenceBook {
  readonly #file: string;
  #presence: Presence | null;
  /**
   * The file's first sector, for overwriting it in place. Null until this process has created the file,
   * because the file may be missing or shorter than a sector before then.
   */
  #sector: FirstSector | null = null;

  constructor(file: string, wallMs: number) {
    this.#file = file;
    const read = readJson(file);
    const kept = read.ok ? (read.value as Partial<Presence> | null) : null;
    const isWhole = typeof kept?.seenAtMs === "number" && Array.isArray(kept.gaps);
    this.#presence = withGap(isWhole ? (kept as Presence) : null, wallMs);
  }

  /**
   * The latest presence. Its `seenAtMs` is already on disk, so no power failure can put that time inside a
   * gap.
   */
  get current(): Presence | null {
    return this.#presence;
  }

  /**
   * Records that the server was seen at `wallMs`. It does not use `writeDurably`, which would delay a pledge
   * while the disk is slow.
   */
  async see(wallMs: number): Promise<void> {
    const presence = withLook(this.#presence, wallMs);
    const [text, sector] = [JSON.stringify(presence), this.#sector];
    // If the write fails, the next call creates the file anew.
    this.#sector = null;
    await (sector === null ? this.#make(text) : sector.overwrite(text));
    this.#sector = sector ?? new FirstSector(this.#file);
    this.#presence = presence;
  }

  async #make(text: string): Promise<void> {
    const aside = `${this.#file}.new`;
    await using file = await open(aside, "w", 0o600);
    await file.writeFile(text.padEnd(SECTOR_BYTES));
    await file.sync();
    await rename(aside, this.#file);
    await syncPath(dirname(this.#file));
  }
}
