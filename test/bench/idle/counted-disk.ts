/**
 * A disk of one cluster's own, whose device counts all that reaches it: data, metadata and the journal. The count in `/proc/PID/io` will
 * not do: it lacks the journal, and charges a small write with the whole large page of the cache that it falls into.
 */
import { chmodSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { FreezableDisk } from "../../support/hosts/small-disk.ts";
import { output } from "../program.ts";

/** Only the written blocks take room. */
const DISK_MB = 16_384;
/** The kernel counts in these, whatever the device has. */
const SECTOR_BYTES = 512;

export class CountedDisk {
  readonly #disk: FreezableDisk;
  readonly #device: string;

  constructor(directory: string) {
    this.#disk = FreezableDisk.mount(directory, DISK_MB);
    chmodSync(directory, 0o755);
    this.#device = basename(output(["findmnt", "--noheadings", "--output=SOURCE", directory]).trim());
  }

  /** The temporary directories that `make` creates are on this disk. */
  holding<T>(make: () => T): T {
    const former = process.env["TMPDIR"];
    process.env["TMPDIR"] = this.#disk.directory;
    try {
      return make();
    } finally {
      if (former === undefined) delete process.env["TMPDIR"];
      else process.env["TMPDIR"] = former;
    }
  }

  /** So far. What is still in memory is written first. */
  writtenBytes(): number {
    output(["sync", "--file-system", this.#disk.directory]);
    const fields = readFileSync(`/sys/block/${this.#device}/stat`, "utf8").trim().split(/\s+/);
    return Number(fields[6]) * SECTOR_BYTES;
  }

  async remove(): Promise<void> {
    this.#disk.unmount();
  }
}
