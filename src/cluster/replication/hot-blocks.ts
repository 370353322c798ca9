/**
 * The list of the primary's frequently used (hot) blocks, which standbys read to warm their caches
 * (`roadmap/0017-upstreams.md`).
 */

/**
 * Relation files are listed in ranges of this number of blocks. A range never crosses the end of a relation's
 * segment file.
 */
export const BLOCKS_PER_FILE_RANGE = 1_024;

/** One range of blocks in a relation's file. */
export interface FileRange {
  /** The file's path, relative to the data directory. */
  readonly path: string;
  readonly offset: number;
  readonly blockBytes: number;
}

/**
 * A set of blocks within one range of a file, as a hexadecimal bitmap whose lowest bit is the first block.
 * The empty string is the empty set.
 */
export type BlockBitmap = string;

export interface HotFileRange extends FileRange {
  /**
   * The range's blocks in three tiers, the hottest first: blocks that were used repeatedly in shared buffers,
   * other blocks in shared buffers, and blocks that are only in the kernel's cache.
   */
  readonly tiers: readonly BlockBitmap[];
}

/**
 * How many blocks of a range of a file exist on a host, and which of them are in the kernel's cache. A
 * missing file has no blocks.
 */
export interface ObservedFileRange {
  readonly blockCount: number;
  readonly cached: BlockBitmap;
}

/** A range of adjacent blocks that a single read fetches. */
export interface AdjacentBlocks {
  readonly offset: number;
  readonly bytes: number;
}

/** What a standby has measured of the primary's hot blocks in its own kernel's cache. */
export interface CacheStatus {
  /** When the primary created the list, by the primary's wall clock (RFC 3339). */
  readonly listedAt: string;
  readonly wantedBytes: number;
  readonly cachedBytes: number;
  readonly isMemoryShort: boolean;
}

/** Converts a set of blocks to a bit mask. An absent tier is treated as empty. */
export const blockMaskOf = (blocks: BlockBitmap = ""): bigint => BigInt(`0x0${blocks}`);

/** Appends the last tier to a range: the blocks that are in the kernel's cache and in no earlier tier. */
export function withKernelCacheTier(
  part: HotFileRange,
  observedPart: ObservedFileRange | undefined,
): HotFileRange {
  const kernelOnlyBits = part.tiers.reduce(
    (bits, tier) => bits & ~blockMaskOf(tier),
    blockMaskOf(observedPart?.cached),
  );
  return { ...part, tiers: [...part.tiers, kernelOnlyBits === 0n ? "" : kernelOnlyBits.toString(16)] };
}

/** The maximum number of file ranges in one message between members or to the supervisor. */
export const FILE_RANGES_PER_BATCH_MAX = 64;
