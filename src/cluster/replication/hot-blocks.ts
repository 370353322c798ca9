/** The list of the primary's hot blocks (`roadmap/0017-upstreams.md`). */

/** Files are listed in parts of this many blocks. A part never crosses the end of a segment. */
export const PART_BLOCKS = 1_024;

/** One part of a relation's file. */
export interface FilePart {
  /** The path is relative to the data directory. */
  readonly path: string;
  readonly offset: number;
  readonly blockBytes: number;
}

/** A set of blocks of one part, as a hexadecimal number whose lowest bit is the first block. The empty text is the empty set. */
export type Blocks = string;

export interface HotPart extends FilePart {
  /** The hottest come first: the blocks that were used again in shared buffers, the others there, and those only in the kernel's cache. */
  readonly tiers: readonly Blocks[];
}

/** What a host has of a part. A file that is missing has no blocks. */
export interface SeenPart {
  readonly blockCount: number;
  readonly cached: Blocks;
}

/** Adjacent blocks, which one read gets. */
export interface Run {
  readonly offset: number;
  readonly bytes: number;
}

/** What a standby has measured in its kernel's cache. */
export interface CacheStatus {
  /** The primary made the list at this time of its wall clock (RFC 3339). */
  readonly listedAt: string;
  readonly wantedBytes: number;
  readonly cachedBytes: number;
  readonly isMemoryShort: boolean;
}

/** A tier that is absent counts as empty. */
export const bitsOf = (blocks: Blocks = ""): bigint => BigInt(`0x0${blocks}`);

/** Adds the last tier. */
export function withCached(part: HotPart, found: SeenPart | undefined): HotPart {
  const others = part.tiers.reduce((bits, tier) => bits & ~bitsOf(tier), bitsOf(found?.cached));
  return { ...part, tiers: [...part.tiers, others === 0n ? "" : others.toString(16)] };
}

/** One message between members or to the supervisor has at most this many parts. */
export const BATCH_PARTS = 64;
