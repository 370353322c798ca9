/**
 * Checks SQLite's write-ahead log (WAL) before SQLite opens it. SQLite reads the WAL up to the first damaged
 * frame, and treats that frame as the end. After a power failure this is right, because the later frames were
 * never synced. After a flipped bit it is wrong: the later frames were synced and acknowledged, and would be
 * lost silently.
 *
 * Each frame contains a checksum over itself and all previous frames. A frame after a damaged one can
 * therefore still be recognised as intact, because its checksum continues the checksum that is *stored* in
 * the frame before it. A power failure can leave intact commits after a damaged frame only if none of those
 * commits was synced. The store syncs so often (`UNSYNCED_COMMITS_MAX`) that more than a few such commits
 * prove damage.
 */

import { readFileSync } from "node:fs";
import { REJOIN_REMEDY, readIfPresent, StoreError } from "./store-error.ts";

/** The largest number of consecutive commits that the store leaves unsynced. */
export const UNSYNCED_COMMITS_MAX = 7;

/**
 * The largest number of commits whose frames can reach the disk in any order: the unsynced commits, and one
 * that was being synced.
 */
const UNORDERED_COMMITS_MAX = UNSYNCED_COMMITS_MAX + 1;

/**
 * The magic number of a WAL with little-endian checksums. Big-endian WALs come from machines that guacamole
 * does not support.
 */
const MAGIC = 0x377f0682;
const HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
/** SQLite's default page size, which guacamole does not change. */
const PAGE_BYTES = 4096;

/**
 * @throws {StoreError} if more intact commits follow a damaged frame of SQLite's WAL than a power failure can
 * explain.
 */
export function requireIntactWal(databasePath: string): void {
  const wal = readWalFile(`${databasePath}-wal`);
  if (wal === null) return;
  const frames = new WalFrames(wal);
  const intactCount = frames.countIntact();
  const commits = frames.countIntactCommitsFrom(intactCount);
  if (commits <= UNORDERED_COMMITS_MAX) return;
  throw new StoreError(
    `guacamole's SQLite journal ${databasePath}-wal is damaged: frame ${intactCount + 1} is not what was written, and ${commits} commits follow it. Do not repair it by hand: ${REJOIN_REMEDY}`,
  );
}

/** A checksum or a salt. SQLite stores each as two 32-bit words. */
type WordPair = readonly [number, number];

class WalFrames {
  readonly #bytes: DataView;
  readonly #words: Uint32Array;
  readonly #frameCount: number;
  readonly #isHeaderIntact: boolean;
  readonly #salt: WordPair;

  constructor(wal: Uint8Array) {
    // The bytes are copied, because a `Uint32Array` needs a buffer that is aligned to 32-bit words.
    const { buffer } = new Uint8Array(wal);
    this.#bytes = new DataView(buffer);
    this.#words = new Uint32Array(buffer, 0, buffer.byteLength >> 2);
    this.#frameCount = Math.max(
      0,
      Math.floor((buffer.byteLength - HEADER_BYTES) / (FRAME_HEADER_BYTES + PAGE_BYTES)),
    );
    this.#isHeaderIntact =
      this.#bytes.getUint32(0) === MAGIC &&
      isSamePair(this.#checksum([0, 0], 0, HEADER_BYTES - 8), this.#wordPairAt(HEADER_BYTES - 8));
    // SQLite overwrites the file from its start, and each pass has a new salt. If the header is damaged, the
    // first frame supplies the salt.
    this.#salt =
      this.#isHeaderIntact || this.#frameCount === 0
        ? this.#wordPairAt(16)
        : this.#wordPairAt(this.#offsetOf(0) + 8);
  }

  /** Returns the number of intact frames at the start of the file. SQLite will read only these frames. */
  countIntact(): number {
    if (!this.#isHeaderIntact) return 0;
    let count = 0;
    while (count < this.#frameCount && this.#isIntact(count)) count += 1;
    return count;
  }

  countIntactCommitsFrom(firstIndex: number): number {
    let count = 0;
    for (let frameIndex = firstIndex; frameIndex < this.#frameCount; frameIndex += 1)
      if (this.#isCommit(frameIndex) && this.#isIntact(frameIndex)) count += 1;
    return count;
  }

  #isCommit(frameIndex: number): boolean {
    return this.#bytes.getUint32(this.#offsetOf(frameIndex) + 4) !== 0;
  }

  /**
   * Checks whether the frame has the salt of the current pass through the file, and whether its checksum
   * continues that of the previous frame.
   */
  #isIntact(frameIndex: number): boolean {
    const start = this.#offsetOf(frameIndex);
    if (!isSamePair(this.#wordPairAt(start + 8), this.#salt)) return false;
    const previousChecksum =
      frameIndex === 0
        ? this.#wordPairAt(HEADER_BYTES - 8)
        : this.#wordPairAt(this.#offsetOf(frameIndex - 1) + 16);
    const headerChecksum = this.#checksum(previousChecksum, start, 8);
    return isSamePair(
      this.#checksum(headerChecksum, start + FRAME_HEADER_BYTES, PAGE_BYTES),
      this.#wordPairAt(start + 16),
    );
  }

  #offsetOf(frameIndex: number): number {
    return HEADER_BYTES + frameIndex * (FRAME_HEADER_BYTES + PAGE_BYTES);
  }

  #wordPairAt(offset: number): WordPair {
    return [this.#bytes.getUint32(offset), this.#bytes.getUint32(offset + 4)];
  }

  /** Computes SQLite's WAL checksum (sqlite.org/fileformat2.html, "Checksum Algorithm"). */
  #checksum([first, second]: WordPair, start: number, length: number): WordPair {
    const words = this.#words;
    let [even, odd] = [first, second];
    for (let at = start >> 2; at < (start + length) >> 2; at += 2) {
      even = (even + (words[at] ?? 0) + odd) >>> 0;
      odd = (odd + (words[at + 1] ?? 0) + even) >>> 0;
    }
    return [even, odd];
  }
}

function isSamePair(a: WordPair, b: WordPair): boolean {
  return a[0] === b[0] && a[1] === b[1];
}

/** Returns null if the file is missing or has nothing after its header. */
function readWalFile(path: string): Uint8Array | null {
  const wal = readIfPresent(path, () => readFileSync(path));
  return wal === null || wal.byteLength <= HEADER_BYTES ? null : wal;
}
