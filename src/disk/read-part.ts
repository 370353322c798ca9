/** Parts of files that another process may remove at any moment: to ask first whether one exists would prove nothing. */
import type { BunFile } from "bun";

/** Null: there is no such file. */
export function readHead(path: string, bytes: number): Promise<Buffer | null> {
  return read(Bun.file(path).slice(0, bytes));
}

/** Null: there is no such file. */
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
