/**
 * Plans which of the primary's hot blocks a standby reads into the kernel's cache, and how fast it reads
 * them.
 */
import {
  type AdjacentBlocks,
  blockMaskOf,
  type HotFileRange,
  type ObservedFileRange,
} from "../../cluster/replication/hot-blocks.ts";

/** The indexes of `HotFileRange.tiers`, the hottest tier first. */
export const HOTNESS_TIERS = [0, 1, 2] as const;

const SINGLE_READ_BYTES_MAX = 256 * 1_024;

export interface FileRangeReadPlan {
  readonly path: string;
  readonly missing: readonly AdjacentBlocks[];
  readonly cached: readonly AdjacentBlocks[];
  /** True if some blocks were left out because the memory budget was used up. */
  readonly isCut: boolean;
}

/**
 * Plans the reads for one hotness tier of a range of a file: the listed blocks that exist in this host's
 * file, as far as they fit into `budgetBytes`.
 */
export function planFileRangeReads(
  part: HotFileRange,
  tier: number,
  observedPart: ObservedFileRange,
  budgetBytes: number,
): FileRangeReadPlan {
  const { path, blockBytes } = part;
  const bitDigitsOf = (blocks?: string) => [...blockMaskOf(blocks).toString(2)].reverse();
  const [listedBits, cachedBits] = [bitDigitsOf(part.tiers[tier]), bitDigitsOf(observedPart.cached)];
  const [missing, cached]: [AdjacentBlocks[], AdjacentBlocks[]] = [[], []];
  let remainingBytes = budgetBytes;
  for (let block = 0; block < observedPart.blockCount; block += 1) {
    if (listedBits[block] !== "1") continue;
    remainingBytes -= blockBytes;
    if (remainingBytes < 0) return { path, missing, cached, isCut: true };
    const [runs, offset] = [cachedBits[block] === "1" ? cached : missing, part.offset + block * blockBytes];
    const last = runs.at(-1);
    if (last !== undefined && last.offset + last.bytes === offset && last.bytes < SINGLE_READ_BYTES_MAX)
      runs[runs.length - 1] = { offset: last.offset, bytes: last.bytes + blockBytes };
    else runs.push({ offset, bytes: blockBytes });
  }
  return { path, missing, cached, isCut: false };
}

export function bytesOf(runs: readonly AdjacentBlocks[]): number {
  return runs.reduce((sum, { bytes }) => sum + bytes, 0);
}

const READ_BYTES_PER_MS_MAX = 32_000;

/**
 * Returns the minimum time that the given reads must take. The rate is limited to 32 MB or 1,000 reads a
 * second, so that the disk stays free for WAL.
 */
export function minimumReadMsOf(runs: readonly AdjacentBlocks[]): number {
  return runs.reduce((sum, { bytes }) => sum + Math.max(1, bytes / READ_BYTES_PER_MS_MAX), 0);
}
