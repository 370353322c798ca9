/** The smallest write that reaches a disk. It allocates nothing, so no journal has to be synced for it, and a disk writes it whole or not at all. */
import { constants } from "node:fs";
import { writeFile } from "node:fs/promises";
import { alignedBuffer } from "../process/libc.ts";

export const SECTOR_BYTES = 512;
const IN_PLACE = constants.O_WRONLY | constants.O_DSYNC;

/** The beginning of a file that exists, and is at least so long. One write at a time. */
export class FirstSector {
  readonly #path: string;
  /** A direct write needs aligned memory. */
  readonly #bytes = alignedBuffer(SECTOR_BYTES);
  /** Through the page cache a whole page is written. Some file systems know no other way, and some disks have larger sectors. */
  #direct = constants.O_DIRECT;

  constructor(path: string) {
    this.#path = path;
  }

  /** Writes the text, filled up with spaces, and syncs it, in one call to the runtime's pool. @throws errors of the file system. */
  async overwrite(text: string): Promise<void> {
    this.#bytes.fill(" ").write(text);
    try {
      await writeFile(this.#path, this.#bytes, { flag: IN_PLACE | this.#direct });
    } catch (error) {
      const isRefused = error instanceof Error && "code" in error && error.code === "EINVAL";
      if (!isRefused || this.#direct === 0) throw error;
      this.#direct = 0;
      await this.overwrite(text);
    }
  }
}
