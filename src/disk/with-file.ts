/** Opens a file for reading while one synchronous function runs, and closes it however that function ends. */
import { closeSync, openSync } from "node:fs";
import { unlessMissingSync } from "./missing.ts";

export function withFile<T>(path: string, use: (file: number) => T): T {
  return useAndClose(openSync(path, "r"), use);
}

/** Like `withFile`, but returns null without calling `use` if the file is missing. */
export function withFileIfExists<T>(path: string, use: (file: number) => T): T | null {
  const file = unlessMissingSync(() => openSync(path, "r"));
  return file === null ? null : useAndClose(file, use);
}

function useAndClose<T>(file: number, use: (file: number) => T): T {
  try {
    return use(file);
  } finally {
    closeSync(file);
  }
}
