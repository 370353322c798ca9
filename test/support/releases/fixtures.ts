/** `test/fixtures/release-VERSION`. Only the code of released versions writes it, under `make record-release`. `make record` never does. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type RecordedLog, readRecordedLog } from "../first-release/recorded-log.ts";
import { ROOT } from "../source-tree.ts";
import type { Release } from "./releases.ts";

export const IS_RECORDING = process.env["RECORD_RELEASE"] === "1";

export function fixturePathOf({ version }: Release, name: string): string {
  return join(ROOT, `test/fixtures/release-${version}`, name);
}

/** A file that ends in `.zst` is packed: `zstdcat` shows it. */
export function readFixture(release: Release, name: string): string {
  const bytes = readFileSync(fixturePathOf(release, name));
  return new TextDecoder().decode(name.endsWith(".zst") ? Bun.zstdDecompressSync(bytes) : bytes);
}

export function writeFixture(release: Release, name: string, text: string): void {
  const path = fixturePathOf(release, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, name.endsWith(".zst") ? Bun.zstdCompressSync(text, { level: 19 }) : text);
}

/** The names of the logs that a release has recorded. */
export function logNamesOf(release: Release): readonly string[] {
  const files = new Bun.Glob("**/*.zst").scanSync(fixturePathOf(release, "logs"));
  return [...files].map((file) => file.slice(0, -".zst".length)).sort();
}

export function logOf(release: Release, name: string): RecordedLog {
  return readRecordedLog(readFixture(release, `logs/${name}.zst`));
}
