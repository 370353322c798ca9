/**
 * Reads the start or the end of a file that another process may remove at any moment. The functions handle a
 * missing file, because checking for it first would be a race.
 */
import type { BunFile } from "bun";

/** Reads the first `bytes` bytes of a file. Returns null if the file does not exist. */
export function readHead(path: string, bytes: number): Promise<Buffer | null> {
  return read(Bun.file(path).slice(0, bytes));
}

/** Reads the last `bytes` bytes of a file. Returns null if the file does not exist. */
export function readTail(path: string, bytes: number): Promise<Buffer | null> {
  const file = Bun.file(path);
  return read(file.slice(Math.max(0, file.size - bytes)));
}

async function read(part: BunFile): Promise<Buffer | null> {
  try {
    return Buffer.from(await part.arrayBuffer());
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return null;
    throw error;
  }
}
