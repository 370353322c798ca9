/** Reads the tails of log files, and finds the files of PostgreSQL's logging collector. */
import { constants } from "node:fs";
import { lstat, open, readdir } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { type LogFormat, type Message, parseServerLog } from "../cluster/monitoring/server-messages.ts";

const CURRENT_LOGFILES_BYTES_MAX = 8_192;

export interface LogFileTail {
  /** The last lines of the log. A first line that would be cut off is omitted. */
  readonly text: string;
  /** True if the log has earlier lines than those in `text`. */
  readonly isCut: boolean;
}

/**
 * Reads at most the last `bytesMax` bytes of a log that is spread over several files. Returns null if none of
 * the files exists.
 * @param paths the log's files, with the newest first.
 */
export async function readLogFileTail(
  paths: readonly string[],
  bytesMax: number,
): Promise<LogFileTail | null> {
  const texts: string[] = [];
  let remainingBytes = bytesMax;
  for (const path of paths) {
    // The member may run as root, and PostgreSQL's system user could put a symbolic link or a named pipe at
    // this path.
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
      nullIfAbsent,
    );
    if (file === null) continue;
    try {
      const { size } = await file.stat();
      const length = Math.min(size, remainingBytes);
      const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, size - length);
      const text = buffer.toString("utf8", 0, bytesRead);
      if (length < size) return { text: [withoutFirstLine(text), ...texts].join(""), isCut: true };
      texts.unshift(text === "" || text.endsWith("\n") ? text : `${text}\n`);
      remainingBytes -= length;
    } finally {
      await file.close();
    }
  }
  return texts.length === 0 ? null : { text: texts.join(""), isCut: false };
}

/** Returns the text without its first line, whose beginning may be cut off. */
export function withoutFirstLine(text: string): string {
  return text.replace(/^[^\n]*\n?/, "");
}

/**
 * Returns the logging collector's current file and its earlier files, with the newest first. Their names
 * differ only in the date and time.
 */
export async function collectorFiles(currentFile: string): Promise<readonly string[]> {
  const namePatternOf = (name: string) => name.replace(/\d+|Mon|Tue|Wed|Thu|Fri|Sat|Sun/g, "0");
  const directory = dirname(currentFile);
  const names = (await readdir(directory)).filter(
    (name) => namePatternOf(name) === namePatternOf(basename(currentFile)),
  );
  const files = await Promise.all(
    names.map(async (name) => {
      const path = join(directory, name);
      return { path, atMs: (await lstat(path).catch(nullIfAbsent))?.mtimeMs ?? 0 };
    }),
  );
  return files.toSorted((a, b) => b.atMs - a.atMs).map(({ path }) => path);
}

/**
 * Returns the files that the logging collector currently writes, with plain text first and JSON last. The
 * list is empty if the collector does not run.
 */
export async function currentCollectorFiles(
  dataDirectory: string,
): Promise<readonly { readonly format: LogFormat; readonly path: string }[]> {
  const list = await readLogFileTail([join(dataDirectory, "current_logfiles")], CURRENT_LOGFILES_BYTES_MAX);
  return [...(list?.text ?? "").matchAll(/^(stderr|csvlog|jsonlog) (.+)$/gm)].map(
    ([, format, path = ""]) => ({
      format: format as LogFormat,
      path: resolve(dataDirectory, path),
    }),
  );
}

/** Returns the last messages that the logging collector has written for the most recently started server. */
export async function collectedMessages(
  dataDirectory: string,
  bytesMax: number,
): Promise<readonly Message[]> {
  const [file] = await currentCollectorFiles(dataDirectory);
  const log = file
    ? parseServerLog((await readLogFileTail([file.path], bytesMax))?.text ?? "", file.format)
    : [];
  // The file may contain earlier runs of the server. Each run starts with the line that gives the server's
  // version, which is never translated.
  return log.slice(log.findLastIndex(({ text }) => text.includes(", compiled by ")) + 1);
}

export function nullIfAbsent(error: NodeJS.ErrnoException): null {
  if (error.code === "ENOENT") return null;
  throw error;
}
