/** `test/fixtures/release-0.4.0`. Only that release's own code writes it, when its tests run under `make record`. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../source-tree.ts";

export const IS_RECORDING = process.env["RECORD"] === "1";

const pathOf = (name: string): string => join(ROOT, "test/fixtures/release-0.4.0", name);

/** A file that ends in `.zst` is packed: `zstdcat` shows it. */
export function readFixture(name: string): string {
  const bytes = readFileSync(pathOf(name));
  return new TextDecoder().decode(name.endsWith(".zst") ? Bun.zstdDecompressSync(bytes) : bytes);
}

export function writeFixture(name: string, text: string): void {
  mkdirSync(dirname(pathOf(name)), { recursive: true });
  writeFileSync(pathOf(name), name.endsWith(".zst") ? Bun.zstdCompressSync(text, { level: 19 }) : text);
}
