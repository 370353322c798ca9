/** Reads the ends of log files. */
import { constants } from "node:fs";
import { lstat, open, readdir } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { type LogFormat, type Message, messagesIn } from "../cluster/monitoring/server-messages.ts";

const LIST_BYTES_MAX = 8_192;

export interface LogEnd {
  /** Whole lines. */
  readonly text: string;
  /** There are earlier lines. */
  readonly isCut: boolean;
}

/** The last bytes of a log that consists of these files, the newest first. Null: none of them exists. */
export async function readLogEnd(paths: readonly string[], bytesMax: number): Promise<LogEnd | null> {
  const texts: string[] = [];
  let left = bytesMax;
  for (const path of paths) {
    // A member may run as root, and PostgreSQL's user can put a link or a pipe here.
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
      nullIfAbsent,
    );
    if (file === null) continue;
    try {
      const { size } = await file.stat();
      const length = Math.min(size, left);
      const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, size - length);
      const text = buffer.toString("utf8", 0, bytesRead);
      if (length < size) return { text: [fromNextLine(text), ...texts].join(""), isCut: true };
      texts.unshift(text === "" || text.endsWith("\n") ? text : `${text}\n`);
      left -= length;
    } finally {
      await file.close();
    }
  }
  return texts.length === 0 ? null : { text: texts.join(""), isCut: false };
}

/** The text without its first line, which may lack its beginning. */
export function fromNextLine(text: string): string {
  return text.replace(/^[^\n]*\n?/, "");
}

/** The file that PostgreSQL's logging collector writes, and those that it wrote before: their names differ in the time. The newest first. */
export async function collectorFiles(current: string): Promise<readonly string[]> {
  const shapeOf = (name: string) => name.replace(/\d+|Mon|Tue|Wed|Thu|Fri|Sat|Sun/g, "0");
  const directory = dirname(current);
  const names = (await readdir(directory)).filter((name) => shapeOf(name) === shapeOf(basename(current)));
  const files = await Promise.all(
    names.map(async (name) => {
      const path = join(directory, name);
      return { path, atMs: (await lstat(path).catch(nullIfAbsent))?.mtimeMs ?? 0 };
    }),
  );
  return files.toSorted((a, b) => b.atMs - a.atMs).map(({ path }) => path);
}

/** The files that the logging collector writes now: plain text first, JSON last. None: it does not run. */
export async function collectedLogs(
  dataDirectory: string,
): Promise<readonly { readonly format: LogFormat; readonly path: string }[]> {
  const list = await readLogEnd([join(dataDirectory, "current_logfiles")], LIST_BYTES_MAX);
  return [...(list?.text ?? "").matchAll(/^(stderr|csvlog|jsonlog) (.+)$/gm)].map(
    ([, format, path = ""]) => ({
      format: format as LogFormat,
      path: resolve(dataDirectory, path),
    }),
  );
}

/** The last messages that the logging collector has of the server that started last. */
export async function collectedMessages(
  dataDirectory: string,
  bytesMax: number,
): Promise<readonly Message[]> {
  const [file] = await collectedLogs(dataDirectory);
  const log = file ? messagesIn((await readLogEnd([file.path], bytesMax))?.text ?? "", file.format) : [];
  // The file may have earlier runs. Each begins with the server's version, which is not translated.
  return log.slice(log.findLastIndex(({ text }) => text.includes(", compiled by ")) + 1);
}

export function nullIfAbsent(error: NodeJS.ErrnoException): null {
  if (error.code === "ENOENT") return null;
  throw error;
}
