/**
 * Lists and removes old WAL in the directory into which `archive_command` copies. As with
 * `pg_archivecleanup`, a file's age is the WAL position in its name.
 */

import { readdir, rm } from "node:fs/promises";
import { endianness } from "node:os";
import { extname, join } from "node:path";
import { segmentPositionDigitsOf } from "../../base/wal-names.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import type { WalRemovalBoundary } from "../../cluster/backup/expiry.ts";
import { readHead } from "../../disk/read-part.ts";
import { runShortProgram } from "../../system/program.ts";

/** The decompression program for each file extension. */
const DECOMPRESSORS: Readonly<Record<string, string>> = {
  ".gz": "gzip",
  ".zst": "zstd",
  ".lz4": "lz4",
  ".xz": "xz",
  ".bz2": "bzip2",
};
/**
 * Matches the files that may be removed: complete and partial segments, `.backup` history files, and the torn
 * files that `guacamole wal archive` has set aside. Timeline history files stay, because they are small and
 * every recovery reads them.
 */
const REMOVABLE_FILE_NAME =
  /^[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?(?:\.(?:gz|zst|lz4|xz|bz2|incomplete))?$/;
const SEGMENT_NAME_LENGTH = 24;
/**
 * The byte offset of the system identifier in XLogLongPageHeaderData, the header at the start of each WAL
 * segment.
 */
const SYSTEM_IDENTIFIER_OFFSET = 24;
const HEADER_BYTES = SYSTEM_IDENTIFIER_OFFSET + 8;

/**
 * Lists the complete segments and the timeline history files in the directory, under the names by which
 * `restore_command` is asked for them.
 * @throws {Error} if the directory cannot be read.
 */
export async function archivedWalIn(path: string): Promise<readonly string[]> {
  return (await readdir(path))
    .map((name) => (extname(name) in DECOMPRESSORS ? name.slice(0, -extname(name).length) : name))
    .filter((name) => /^[0-9A-F]{8}(?:[0-9A-F]{16}|\.history)$/.test(name));
}

export class WalDirectory {
  readonly #path: string;
  readonly #systemIdentifier: string;

  constructor(path: string, systemIdentifier: string) {
    this.#path = path;
    this.#systemIdentifier = systemIdentifier;
  }

  /**
   * Checks whether the directory has WAL of this cluster before the removal boundary `cut`.
   * @throws {Error} if the directory may not be this cluster's archive.
   */
  async hasOldWal(cut: WalRemovalBoundary): Promise<boolean> {
    return (await this.#oldFiles(cut).next()).done !== true;
  }

  /**
   * Removes this cluster's WAL before the boundary `cut`, oldest first, so that an interruption leaves no
   * gap.
   * @throws {Error} if the directory may not be this cluster's archive, or if a file cannot be removed.
   */
  async removeOldWal(cut: WalRemovalBoundary, signal: AbortSignal): Promise<void> {
    for await (const name of this.#oldFiles(cut)) {
      signal.throwIfAborted();
      await rm(join(this.#path, name), { force: true });
    }
  }

  async *#oldFiles({ before, timeline, evidence }: WalRemovalBoundary): AsyncGenerator<string> {
    const names = (await readdir(this.#path)).filter((name) => REMOVABLE_FILE_NAME.test(name)).sort();
    const isCompanionFile = (name: string) => /\.(?:backup|incomplete)/.test(name);
    const evidenceFile = names.find((name) => name.startsWith(evidence) && !isCompanionFile(name));
    if (evidenceFile === undefined)
      throw new Error(`${this.#path} does not have ${evidence}, which restore_command has returned`);
    if (!(await this.#isOfThisCluster(evidenceFile)))
      throw new Error(`${join(this.#path, evidenceFile)} cannot be read as WAL of this cluster`);
    const oldNames = names.filter(
      (name) =>
        segmentPositionDigitsOf(name) < segmentPositionDigitsOf(before) && timelineOfWal(name) <= timeline,
    );
    for (const files of Map.groupBy(oldNames, (name) => name.slice(0, SEGMENT_NAME_LENGTH)).values()) {
      const segments = files.filter((name) => !isCompanionFile(name));
      const ourSegments: string[] = [];
      for (const name of segments) if (await this.#isOfThisCluster(name)) ourSegments.push(name);
      // A `.backup` or `.incomplete` file is not checked for a system identifier, so it is removed only
      // together with its segment.
      if (ourSegments.length > 0 && ourSegments.length === segments.length)
        yield* files.filter(isCompanionFile);
      yield* ourSegments;
    }
  }

  async #isOfThisCluster(name: string): Promise<boolean> {
    const path = join(this.#path, name);
    const decompressor = DECOMPRESSORS[extname(name)];
    const header =
      decompressor === undefined
        ? await readHead(path, HEADER_BYTES)
        : await decompressedHeader(decompressor, path);
    if (header?.length !== HEADER_BYTES) return false;
    const system =
      endianness() === "LE"
        ? header.readBigUInt64LE(SYSTEM_IDENTIFIER_OFFSET)
        : header.readBigUInt64BE(SYSTEM_IDENTIFIER_OFFSET);
    return String(system) === this.#systemIdentifier;
  }
}

/**
 * Returns the first bytes of a compressed file. If the file cannot be decompressed, the result is shorter
 * than `HEADER_BYTES`, or null.
 */
async function decompressedHeader(decompressor: string, path: string): Promise<Buffer | null> {
  const script = `"$1" -dc < "$2" | od -An -v -tx1 -N${HEADER_BYTES}`;
  const result = await runShortProgram(["/bin/sh", "-c", script, "sh", decompressor, path]);
  return result.ok ? Buffer.from(result.value.stdout.replaceAll(/\s/g, ""), "hex") : null;
}
