/**
 * Plans which of the primary's hot blocks a standby reads into the kernel's cache, and how fast it reads
 * them.
 */
import { bitsOf, type HotPart, type Run, type SeenPart } from "../../cluster/replication/hot-blocks.ts";

/** The indexes of `HotPart.tiers`, the hottest tier first. */
export const TIERS = [0, 1, 2] as const;

const RUN_BYTES_MAX = 256 * 1_024;

export interface PartPlan {
  readonly path: string;
  readonly missing: readonly Run[];
  readonly cached: readonly Run[];
  /** True if some blocks were left out because the memory budget was used up. */
  readonly isCut: boolean;
}

/**
 * Plans the reads for one tier of a file part: the listed blocks that exist in this host's file, as far as
 * they fit into `roomBytes`.
 */
export function planPart(part: HotPart, tier: number, found: SeenPart, roomBytes: number): PartPlan {
  const { path, blockBytes } = part;
  const digitsOf = (blocks?: string) => [...bitsOf(blocks).toString(2)].reverse();
  const [listed, isCached] = [digitsOf(part.tiers[tier]), digitsOf(found.cached)];
  const [missing, cached]: [Run[], Run[]] = [[], []];
  let leftBytes = roomBytes;
  for (let block = 0; block < found.blockCount; block += 1) {
    if (listed[block] !== "1") continue;
    leftBytes -= blockBytes;
    if (leftBytes < 0) return { path, missing, cached, isCut: true };
    const [runs, offset] = [isCached[block] === "1" ? cached : missing, part.offset + block * blockBytes];
    const last = runs.at(-1);
    if (last !== undefined && last.offset + last.bytes === offset && last.bytes < RUN_BYTES_MAX)
      runs[runs.length - 1] = { offset: last.offset, bytes: last.bytes + blockBytes };
    else runs.push({ offset, bytes: blockBytes });
  }
  return { path, missing, cached, isCut: false };
}

export function bytesOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { bytes }) => sum + bytes, 0);
}

const BYTES_PER_MS = 32_000;

/**
 * Returns the minimum time that the given reads must take. The rate is limited to 32 MB or 1,000 reads a
 * second, so that the disk stays free for WAL.
 */
export function paceMsOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { bytes }) => sum + Math.max(1, bytes / BYTES_PER_MS), 0);
}
