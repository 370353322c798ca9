/** Which of the primary's hot blocks a standby reads, and how fast. */
import { bitsOf, type HotPart, type Run, type SeenPart } from "../../cluster/replication/hot-blocks.ts";

export const TIERS = [0, 1, 2] as const;

const RUN_BYTES_MAX = 256 * 1_024;

export interface PartPlan {
  readonly path: string;
  readonly missing: readonly Run[];
  readonly cached: readonly Run[];
  /** Some blocks were left out for lack of room. */
  readonly isCut: boolean;
}

/** The blocks of one tier that this host's file has, as far as they fit into `roomBytes`. */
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

/** The time that reads may take at least: 32 MB or 1,000 reads a second, so that the disk stays free for WAL. */
export function paceMsOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { bytes }) => sum + Math.max(1, bytes / BYTES_PER_MS), 0);
}
