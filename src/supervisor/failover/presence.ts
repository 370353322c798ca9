/**
 * When a supervisor has seen a primary, or a standby that follows one, run on this volume. A volume from a snapshot was not there for a while, and the Raft log has a
 * note from that time (`cluster/failover/known-data.ts`). That shows it even if somebody has written as much WAL on it since.
 */
import { open, rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { Presence } from "../../cluster/observation.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { readJson } from "../json-file.ts";
import { FirstSector, SECTOR_BYTES } from "../status/sector.ts";

/** Without the older ones a snapshot may pass, but nothing else fails. So many fit into a sector. */
const GAPS_MAX = 8;

/** After a start of the supervisor. Null: nothing is known. */
export function withGap(before: Presence | null, wallMs: number): Presence | null {
  if (before === null || wallMs <= before.seenAtMs) return before;
  const earlier = before.gaps.filter(([fromMs]) => fromMs < before.seenAtMs);
  return { ...before, gaps: [...earlier, [before.seenAtMs, wallMs] as const].slice(-GAPS_MAX) };
}

/** After a look at the running server. A clock that goes back must not lead into a gap. */
export function withLook(before: Presence | null, wallMs: number): Presence {
  const { seenAtMs = 0, gaps = [] } = before ?? {};
  return { seenAtMs: Math.max(wallMs, seenAtMs, gaps.at(-1)?.[1] ?? 0), gaps };
}

/** The presence on disk and in memory. */
export class PresenceBook {
  readonly #file: string;
  #presence: Presence | null;
  /** Null: this process has not made the file yet, so it may be missing, or shorter. */
  #sector: FirstSector | null = null;

  constructor(file: string, wallMs: number) {
    this.#file = file;
    const read = readJson(file);
    const kept = read.ok ? (read.value as Partial<Presence> | null) : null;
    const isWhole = typeof kept?.seenAtMs === "number" && Array.isArray(kept.gaps);
    this.#presence = withGap(isWhole ? (kept as Presence) : null, wallMs);
  }

  /** Its time is on disk, so no power failure makes a gap of it. */
  get current(): Presence | null {
    return this.#presence;
  }

  /** Not with `writeDurably`, which would hold up a pledge while the disk is slow. */
  async see(wallMs: number): Promise<void> {
    const presence = withLook(this.#presence, wallMs);
    const [text, sector] = [JSON.stringify(presence), this.#sector];
    // After a failure the file is made anew.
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
