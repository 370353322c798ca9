/** Takes the benchmark's own files out of the kernel's page cache, one by one. The rest of the machine keeps its cache. */
import { dlopen, FFIType } from "bun:ffi";
import { closeSync, fdatasyncSync, openSync, readdirSync } from "node:fs";
import { join } from "node:path";

const POSIX_FADV_DONTNEED = 4;

const libc = dlopen("libc.so.6", {
  posix_fadvise: { args: [FFIType.i32, FFIType.i64, FFIType.i64, FFIType.i32], returns: FFIType.i32 },
}).symbols;

export function evictFiles(directory: string): void {
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    const file = openIfThere(path);
    if (file === null) continue;
    try {
      // The kernel keeps pages that are not written yet.
      fdatasyncSync(file);
      const code = libc.posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
      if (code !== 0) throw new Error(`${path} stays in the page cache: error ${code}`);
    } finally {
      closeSync(file);
    }
  }
}

function openIfThere(path: string): number | null {
  try {
    return openSync(path, "r");
  } catch (error) {
    // The server runs, and has removed the file meanwhile.
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
    throw error;
  }
}
