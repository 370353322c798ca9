/**
 * Reads WAL pages from the same files that a recovery would choose (`XLogFileReadAnyTLI` in xlogrecovery.c).
 */
import { type FileHandle, open } from "node:fs/promises";
import { endianness } from "node:os";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { segmentName, type WalSizes } from "./wal-segments.ts";

/** The WAL has the byte order of the machine. */
export const IS_LITTLE_ENDIAN = endianness() === "LE";

/**
 * The offset of `xlp_pageaddr`, the page's LSN, in `XLogPageHeaderData`. A recycled segment keeps its old
 * pages, with their old LSNs, until they are overwritten.
 */
const PAGE_ADDRESS_OFFSET = 8;
const PAGES_PER_READ = 32;

/**
 * A WAL directory, or a function that fetches a file by name and returns its path. The function returns null
 * if the file does not exist.
 */
type WalFiles = string | ((name: string) => Promise<string | null>);

/** Reads WAL pages by their LSN. It keeps one segment open, and caches the pages of the last read. */
export class RecoveryPages {
  readonly form: WalSizes;
  readonly #files: WalFiles;
  readonly #history: TimelineLineage;
  #segment: { readonly lsn: number; readonly file: FileHandle | null } | null = null;
  #cachedPages: { readonly lsn: number; readonly bytes: ArrayBuffer; readonly length: number } | null = null;

  constructor(files: WalFiles, history: TimelineLineage, sizes: WalSizes) {
    this.#files = files;
    this.#history = history;
    this.form = sizes;
  }

  /**
   * Returns the page that begins at `lsn`, or null if that page has not been written.
   * @throws errors of the file system.
   */
  async at(lsn: number): Promise<DataView | null> {
    const { pageBytes, segmentBytes } = this.form;
    const windowBytes = Math.min(PAGES_PER_READ * pageBytes, segmentBytes);
    const offset = lsn % windowBytes;
    if (this.#cachedPages?.lsn !== lsn - offset) {
      const bytes = new ArrayBuffer(windowBytes);
      const file = await this.#fileContaining(lsn);
      const read = await file?.read(new Uint8Array(bytes), 0, windowBytes, (lsn - offset) % segmentBytes);
      this.#cachedPages = { lsn: lsn - offset, bytes, length: read?.bytesRead ?? 0 };
    }
    if (offset + pageBytes > this.#cachedPages.length) return null;
    const page = new DataView(this.#cachedPages.bytes, offset, pageBytes);
    return page.getBigUint64(PAGE_ADDRESS_OFFSET, IS_LITTLE_ENDIAN) === BigInt(lsn) ? page : null;
  }

  /** Flushes the segment that contains `lsn` to disk. */
  async sync(lsn: number): Promise<void> {
    await (await this.#fileContaining(lsn))?.datasync();
  }

  async close(): Promise<void> {
    await this.#segment?.file?.close();
    this.#segment = null;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #fileContaining(lsn: number): Promise<FileHandle | null> {
    const startLsn = lsn - (lsn % this.form.segmentBytes);
    if (this.#segment?.lsn !== startLsn) {
      await this.close();
      this.#segment = { lsn: startLsn, file: await this.#openSegment(startLsn as Lsn) };
    }
    return this.#segment.file;
  }

  /**
   * Opens a segment's file. Among the timelines that began in this segment or before, the newest one that has
   * a file is chosen.
   */
  async #openSegment(startLsn: Lsn): Promise<FileHandle | null> {
    const { segmentBytes } = this.form;
    const { timeline, ancestors } = this.#history;
    const candidateTimelines = [...ancestors.map((each) => each.timeline), timeline].filter(
      (_, index) => (ancestors[index - 1]?.endLsn ?? 0) < startLsn + segmentBytes,
    );
    const files = this.#files;
    // In an archive, only the newest timeline is accepted. Its file may arrive later, and the parent
    // timeline's file continues beyond the switch point with other WAL.
    for (const each of typeof files === "string"
      ? candidateTimelines.toReversed()
      : candidateTimelines.slice(-1)) {
      const name = segmentName(each, startLsn, segmentBytes);
      const path = typeof files === "string" ? join(files, name) : await files(name);
      const file = path === null ? null : await unlessMissing(open(path));
      if (file !== null) return file;
    }
    return null;
  }
}
