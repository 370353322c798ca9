/**
 * Reads the lines that the local PostgreSQL has added to its log, across log rotations and restarts of the
 * member.
 */
import { constants } from "node:fs";
import { lstat, open, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { currentCollectorFiles, nullIfAbsent } from "../../postgres/log-file-tails.ts";
import { readJson } from "../../supervisor/json-file.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import type { FollowedLog, LogPosition, LogUpdate } from "./deallocate-watch.ts";

/**
 * The most bytes that one read takes from one file. If there are more, the newest are read, because their
 * sessions still run.
 */
export const READ_BYTES_MAX = 4 * 2 ** 20;
/**
 * How many bytes at the start of a file are compared. The first line's timestamp and process id distinguish a
 * file from an earlier file of the same name.
 */
const IDENTIFYING_BYTES = 64;
/**
 * The logging collector may continue in a file of last week, with or without truncating it. Such a file is
 * considered truncated, and is read from its start, if it has at most this size.
 */
const TRUNCATED_BYTES_MAX = 64 * 2 ** 10;
const NEWLINE = 10;

/**
 * The data directories of the member and of PostgreSQL. Only a witness lacks the second, and a witness reads
 * no log.
 */
interface Directories {
  readonly dataDir: string;
  readonly postgres: { readonly dataDir: string } | null;
}

/** Reads the log incrementally, and stores the position in a file in the member's directory. */
export class LogFollower implements FollowedLog {
  readonly #dataDirectory: string;
  readonly #positionFile: string;
  readonly #log: Log;

  constructor({ dataDir, postgres }: Directories, log: Log) {
    this.#dataDirectory = postgres?.dataDir ?? "";
    this.#positionFile = join(dataDir, "log-position.json");
    this.#log = log;
  }

  storedPosition(): LogPosition | null {
    const read = readJson(this.#positionFile);
    if (!read.ok) this.#log.warn("pooler.log-position-lost", { error: read.error });
    return read.ok ? (read.value as LogPosition | null) : null;
  }

  /** Stores the position without `fsync`. The log itself is not synced either. */
  storePosition(position: LogPosition | null): Promise<void> {
    if (position === null) return rm(this.#positionFile, { force: true });
    return writeFile(this.#positionFile, `${JSON.stringify(position)}\n`, { mode: 0o600 });
  }

  async read(from: LogPosition | null, atMs: number): Promise<LogUpdate> {
    // The last of the collector's files is preferred, because JSON and CSV have fields that no prefix or
    // language can confuse.
    const { path, format } = (await currentCollectorFiles(this.#dataDirectory)).at(-1) ?? {
      path: statePaths(this.#dataDirectory).postgresLogFile,
      format: "stderr" as const,
    };
    const stats = await lstat(path).catch(nullIfAbsent);
    const { size = 0, birthtimeMs = 0 } = stats ?? {};
    const isMissing = stats === null;
    if (from?.path === path && from.offset === size)
      return { texts: [], position: { ...from, atMs }, hasGap: false, isMissing };
    const sameFilePart = from?.path === path ? await readLinesAfter(path, from) : null;
    // After a rotation, the rest of the previous file is read first. The supervisor rotates by copying the
    // log to `NAME.1` and truncating the original.
    const rotatedPart =
      from === null || sameFilePart !== null
        ? null
        : ((await readLinesAfter(from.path, from)) ?? (await readLinesAfter(`${from.path}.1`, from)));
    const isNewFile =
      from !== null && (from.path === path || birthtimeMs >= from.atMs || size <= TRUNCATED_BYTES_MAX);
    const part = sameFilePart ?? (await readLinesAfter(path, { head: "", offset: isNewFile ? 0 : size }));
    const { text = "", head = "", offset = 0, hasGap = false } = part ?? {};
    return {
      texts: [
        ...(from === null || rotatedPart === null ? [] : [{ ...from, ...rotatedPart }]),
        { text, format },
      ],
      position: { path, format, head, offset, atMs },
      hasGap: hasGap || rotatedPart?.hasGap === true,
      isMissing,
    };
  }
}

type FilePosition = Pick<LogPosition, "head" | "offset">;

/**
 * Returns the complete lines after a position, and the position after those lines. Returns null if the file
 * is missing, or is not the file that the position refers to.
 */
async function readLinesAfter(
  path: string,
  from: FilePosition,
): Promise<(FilePosition & { text: string; hasGap: boolean }) | null> {
  // A member may run as root, and PostgreSQL's system user could put a symbolic link or a pipe at this path.
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  await using file = await open(path, flags).catch(nullIfAbsent);
  if (file === null) return null;
  const bytesAt = async (readFrom: number, length: number) => {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, readFrom);
    return buffer.subarray(0, bytesRead);
  };
  const { size } = await file.stat();
  const head = (await bytesAt(0, IDENTIFYING_BYTES)).toString("hex");
  if (size < from.offset || !head.startsWith(from.head)) return null;
  const start = Math.max(from.offset, size - READ_BYTES_MAX);
  // The preceding byte shows whether a line starts at `start`. A partial line is skipped, because it could
  // pass for a message.
  const at = Math.max(0, start - 1);
  const bytes = await bytesAt(at, size - at);
  const end = bytes.lastIndexOf(NEWLINE) + 1;
  const text = bytes.toString("utf8", start === 0 ? 0 : bytes.indexOf(NEWLINE) + 1, end);
  return { text, head, offset: Math.max(start, at + end), hasGap: start > from.offset };
}
