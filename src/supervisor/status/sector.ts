/**
 * Overwrites one sector, which is the smallest write that reaches a disk. The write allocates nothing, so no
 * journal has to be synced for it, and a disk writes a sector completely or not at all.
 */
import { constants } from "node:fs";
import { writeFile } from "node:fs/promises";
import { alignedBuffer } from "../process/libc.ts";

export const SECTOR_BYTES = 512;
const OVERWRITE_FLAGS = constants.O_WRONLY | constants.O_DSYNC;

/**
 * The first sector of a file. The file must exist, and be at least one sector long. Only one write may run at
 * a time.
 */
export class FirstSector {
  readonly #path: string;
  /** A direct write needs aligned memory. */
  readonly #bytes = alignedBuffer(SECTOR_BYTES);
  /**
   * `O_DIRECT`, or 0 after a direct write was refused. The page cache would write an entire page. But some
   * file systems do not support direct writes, and some disks have larger sectors.
   */
  #directFlag = constants.O_DIRECT;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Writes the text, padded with spaces, and syncs it, in one call to the runtime's thread pool.
   * @throws errors of the file system.
   */
  async overwrite(text: string): Promise<void> {
    this.#bytes.fill(" ").write(text);
    try {
      await writeFile(this.#path, this.#bytes, { flag: OVERWRITE_FLAGS | this.#directFlag });
    } catch (error) {
      const isRefused = error instanceof Error && "code" in error && error.code === "EINVAL";
      if (!isRefused || this.#directFlag === 0) throw error;
      this.#directFlag = 0;
      await this.overwrite(text);
    }
  }
}
