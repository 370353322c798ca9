/**
 * Lists and removes old WAL in the directory into which `archive_command` copies. As with
 * `pg_archivecleanup`, a file's age is the WAL position in its name.
 *
 * Programs do the bulk of the work. The runtime has few threads for file operations, so slow storage would
 * limit the rate, and would hold up every other file operation of the supervisor.
 */

import { readdir } from "node:fs/promises";
import { endianness } from "node:os";
import { extname, join } from "node:path";
import { segmentPositionDigitsOf } from "../../base/wal-names.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import type { WalRemovalBoundary } from "../../cluster/backup/expiry.ts";
import { readHead } from "../../disk/read-part.ts";
import { runProgram, runShortProgram, SHORT_PROGRAM_MS_MAX } from "../../system/program.ts";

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
/** One program handles the files of this many consecutive segments, because its start costs more than a file. */
const BATCH_SEGMENTS = 64;
/** With this many batches at once, storage that takes 200 ms to read or remove a file loses 40 files a second. */
const PARALLEL_BATCHES = 16;
/** A program that handles a batch gets this much time for each file, in addition to that of a short program. */
const FILE_MS_MAX = 10_000;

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
  readonly #onProgress: (() => void) | undefined;

  /** @param onProgress is called for each file that is listed or read. */
  constructor(path: string, systemIdentifier: string, onProgress?: () => void) {
    this.#path = path;
    this.#systemIdentifier = systemIdentifier;
    this.#onProgress = onProgress;
  }

  /**
   * Checks whether the directory has WAL of this cluster before the removal boundary `cut`.
   * @throws {Error} if the directory may not be this cluster's archive.
   */
  async hasOldWal(cut: WalRemovalBoundary, signal: AbortSignal): Promise<boolean> {
    const segments: string[] = [];
    await this.#listOldFiles(cut, signal, (name) => isCompanionFile(name) || segments.push(name));
    for (const name of segments) if (await this.#isOfThisCluster(name)) return true;
    return false;
  }

  /**
   * Removes this cluster's WAL before the boundary `cut`. The batches start oldest first, so that an
   * interruption leaves gaps only among the oldest files.
   * @throws {Error} if the directory may not be this cluster's archive, or if a file cannot be removed.
   */
  async removeOldWal(cut: WalRemovalBoundary, signal: AbortSignal): Promise<void> {
    const batches = new Map<string, string[]>();
    await this.#listOldFiles(cut, signal, (name) => {
      const lastByte = Number.parseInt(name.slice(SEGMENT_NAME_LENGTH - 2, SEGMENT_NAME_LENGTH), 16);
      const key = `${name.slice(0, SEGMENT_NAME_LENGTH - 2)}${Math.floor(lastByte / BATCH_SEGMENTS)}`;
      if (batches.get(key)?.push(name) === undefined) batches.set(key, [name]);
    });
    const keys = [...batches.keys()].sort();
    while (keys.length > 0) {
      const removals = keys
        .splice(0, PARALLEL_BATCHES)
        .map((key) => this.#removeBatch(batches.get(key) ?? [], signal));
      // A failure is thrown only after all batches have ended, so that nothing is removed after this call.
      await Promise.allSettled(removals);
      await Promise.all(removals);
    }
  }

  /** Passes each removable file before the boundary to `onFile`. The files count only if nothing is thrown. */
  async #listOldFiles(
    { before, timeline, evidence }: WalRemovalBoundary,
    signal: AbortSignal,
    onFile: (name: string) => void,
  ): Promise<void> {
    const evidenceFiles: string[] = [];
    const beforeDigits = segmentPositionDigitsOf(before);
    const onOutputLine = (name: string) => {
      this.#onProgress?.();
      if (!REMOVABLE_FILE_NAME.test(name)) return;
      if (name.startsWith(evidence) && !isCompanionFile(name)) evidenceFiles.push(name);
      if (segmentPositionDigitsOf(name) < beforeDigits && timelineOfWal(name) <= timeline) onFile(name);
    };
    const command = ["ls", "-f", "--", `${this.#path}/`];
    const listed = await runProgram({ command, onOutputLine, signal, stillMs: SHORT_PROGRAM_MS_MAX });
    if (!listed.ok) throw new Error(listed.error.message);
    const [evidenceFile] = evidenceFiles.sort();
    if (evidenceFile === undefined)
      throw new Error(`${this.#path} does not have ${evidence}, which restore_command has returned`);
    if (!(await this.#isOfThisCluster(evidenceFile)))
      throw new Error(`${join(this.#path, evidenceFile)} cannot be read as WAL of this cluster`);
  }

  async #removeBatch(names: readonly string[], signal: AbortSignal): Promise<void> {
    const segments = names.filter((name) => !isCompanionFile(name)).sort();
    const ours = await this.#ofThisCluster(segments, signal);
    // A `.backup` or `.incomplete` file is not checked for a system identifier, so it is removed only
    // together with its segment.
    const companions = names.filter(isCompanionFile).filter((name) => {
      const own = segments.filter((each) => each.startsWith(name.slice(0, SEGMENT_NAME_LENGTH)));
      return own.length > 0 && own.every((each) => ours.includes(each));
    });
    if (ours.length > 0) await this.#runOnFiles('exec rm -f -- "$@"', [...companions, ...ours], signal);
  }

  /** Returns those of the segments that have this cluster's system identifier. */
  async #ofThisCluster(names: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
    if (names.length > 0 && !names.some((name) => extname(name) in DECOMPRESSORS)) {
      const script = `head -q -c ${HEADER_BYTES} -- "$@" | od -An -v -tx1`;
      const headers = bytesOfDump(await this.#runOnFiles(script, names, signal));
      // After a short or unreadable file, the headers cannot be told apart, so the files are read singly.
      if (headers.length === names.length * HEADER_BYTES)
        return names.filter((_, index) => this.#isOurHeader(headers.subarray(index * HEADER_BYTES)));
    }
    const ours: string[] = [];
    for (const name of names) {
      signal.throwIfAborted();
      if (await this.#isOfThisCluster(name)) ours.push(name);
    }
    return ours;
  }

  /** Runs a shell script with the files' paths as arguments, and returns its output. */
  async #runOnFiles(script: string, names: readonly string[], signal: AbortSignal): Promise<string> {
    const command = ["/bin/sh", "-c", script, "sh", ...names.map((name) => join(this.#path, name))];
    const deadlineMs = SHORT_PROGRAM_MS_MAX + names.length * FILE_MS_MAX;
    const result = await runProgram({ command, signal, deadlineMs });
    // The first line is enough, because the program repeats its complaint for each file.
    if (!result.ok) throw new Error(result.error.stderr.split("\n")[0] || result.error.message);
    return result.value.stdout;
  }

  async #isOfThisCluster(name: string): Promise<boolean> {
    const path = join(this.#path, name);
    const decompressor = DECOMPRESSORS[extname(name)];
    const header =
      decompressor === undefined
        ? await readHead(path, HEADER_BYTES)
        : await decompressedHeader(decompressor, path);
    this.#onProgress?.();
    return header?.length === HEADER_BYTES && this.#isOurHeader(header);
  }

  #isOurHeader(header: Buffer): boolean {
    const system =
      endianness() === "LE"
        ? header.readBigUInt64LE(SYSTEM_IDENTIFIER_OFFSET)
        : header.readBigUInt64BE(SYSTEM_IDENTIFIER_OFFSET);
    return String(system) === this.#systemIdentifier;
  }
}

function isCompanionFile(name: string): boolean {
  return /\.(?:backup|incomplete)/.test(name);
}

/** Parses the output of `od -An -v -tx1`. */
function bytesOfDump(dump: string): Buffer {
  return Buffer.from(dump.replaceAll(/\s/g, ""), "hex");
}

/**
 * Returns the first bytes of a compressed file. If the file cannot be decompressed, the result is shorter
 * than `HEADER_BYTES`, or null.
 */
async function decompressedHeader(decompressor: string, path: string): Promise<Buffer | null> {
  const script = `"$1" -dc < "$2" | od -An -v -tx1 -N${HEADER_BYTES}`;
  const result = await runShortProgram(["/bin/sh", "-c", script, "sh", decompressor, path]);
  return result.ok ? bytesOfDump(result.value.stdout) : null;
}
