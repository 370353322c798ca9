/**
 * Checks the write-ahead log before SQLite opens it. SQLite reads it up to the first damaged frame and takes that for its end. After a
 * power failure that is right: later frames were never synced. After a flipped bit it is wrong: later frames were synced and
 * acknowledged, and would silently be lost.
 *
 * Each frame has a checksum of itself and all previous ones. So a frame can be recognised as intact although an earlier one is not: it
 * fits the checksum that the frame before it *contains*. Intact commits after a damaged frame can come from a power failure only if
 * none of them was synced. The store syncs so often (`UNSYNCED_COMMITS_MAX`) that more than a few of them prove damage.
 */

import { readFileSync } from "node:fs";
import { messageOf } from "../base/message-of.ts";
import { REJOIN, StoreError } from "./store-error.ts";

/** How many commits in a row may be unsynced. */
export const UNSYNCED_COMMITS_MAX = 7;

/** The frames of those commits, and of one that was being synced, can reach the disk in any order. */
const UNORDERED_COMMITS_MAX = UNSYNCED_COMMITS_MAX + 1;

/** Of a log with little-endian checksums. Others come from machines that guacamole does not support. */
const MAGIC = 0x377f0682;
const HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
/** SQLite's default, which is not changed. */
const PAGE_BYTES = 4096;

/** @throws {StoreError} if there are commits after a damaged place. */
export function refuseRottenWal(databasePath: string): void {
  const wal = read(`${databasePath}-wal`);
  if (wal === null) return;
  const frames = new Frames(wal);
  const end = frames.countWhole();
  const commits = frames.countCommitsBehind(end);
  if (commits <= UNORDERED_COMMITS_MAX) return;
  throw new StoreError(
    `guacamole's SQLite journal ${databasePath}-wal is damaged: frame ${end + 1} is not what was written, and ${commits} commits follow it. Do not repair it by hand: ${REJOIN}`,
  );
}

type Sum = readonly [number, number];

class Frames {
  readonly #bytes: DataView;
  readonly #words: Uint32Array;
  readonly #count: number;
  readonly #isHeaderWhole: boolean;
  readonly #salt: Sum;

  constructor(wal: Uint8Array) {
    // A copy that is aligned to words.
    const { buffer } = new Uint8Array(wal);
    this.#bytes = new DataView(buffer);
    this.#words = new Uint32Array(buffer, 0, buffer.byteLength >> 2);
    this.#count = Math.max(
      0,
      Math.floor((buffer.byteLength - HEADER_BYTES) / (FRAME_HEADER_BYTES + PAGE_BYTES)),
    );
    this.#isHeaderWhole =
      this.#bytes.getUint32(0) === MAGIC &&
      isSame(this.#sum([0, 0], 0, HEADER_BYTES - 8), this.#pairAt(HEADER_BYTES - 8));
    // Frames from an earlier pass through the file have another salt.
    this.#salt =
      this.#isHeaderWhole || this.#count === 0 ? this.#pairAt(16) : this.#pairAt(this.#start(0) + 8);
  }

  /** How many frames SQLite will read. */
  countWhole(): number {
    if (!this.#isHeaderWhole) return 0;
    let count = 0;
    while (count < this.#count && this.#isWhole(count)) count += 1;
    return count;
  }

  countCommitsBehind(end: number): number {
    let count = 0;
    for (let at = end; at < this.#count; at += 1) if (this.#isCommit(at) && this.#isWhole(at)) count += 1;
    return count;
  }

  #isCommit(at: number): boolean {
    return this.#bytes.getUint32(this.#start(at) + 4) !== 0;
  }

  /** Whether the frame belongs to this pass, and fits the previous one. */
  #isWhole(at: number): boolean {
    const start = this.#start(at);
    if (!isSame(this.#pairAt(start + 8), this.#salt)) return false;
    const before = at === 0 ? this.#pairAt(HEADER_BYTES - 8) : this.#pairAt(this.#start(at - 1) + 16);
    const head = this.#sum(before, start, 8);
    return isSame(this.#sum(head, start + FRAME_HEADER_BYTES, PAGE_BYTES), this.#pairAt(start + 16));
  }

  #start(at: number): number {
    return HEADER_BYTES + at * (FRAME_HEADER_BYTES + PAGE_BYTES);
  }

  #pairAt(offset: number): Sum {
    return [this.#bytes.getUint32(offset), this.#bytes.getUint32(offset + 4)];
  }

  /** SQLite's checksum (sqlite.org/fileformat2.html, "Checksum Algorithm"). */
  #sum([first, second]: Sum, start: number, length: number): Sum {
    const words = this.#words;
    let [even, odd] = [first, second];
    for (let at = start >> 2; at < (start + length) >> 2; at += 2) {
      even = (even + (words[at] ?? 0) + odd) >>> 0;
      odd = (odd + (words[at + 1] ?? 0) + even) >>> 0;
    }
    return [even, odd];
  }
}

function isSame(a: Sum, b: Sum): boolean {
  return a[0] === b[0] && a[1] === b[1];
}

/** Null if the file is missing or empty. */
function read(path: string): Uint8Array | null {
  try {
    const wal = readFileSync(path);
    return wal.byteLength <= HEADER_BYTES ? null : wal;
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
    const reason = messageOf(error);
    throw new StoreError(`cannot read ${path}: ${reason}`, { cause: error });
  }
}
