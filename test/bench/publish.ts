/** Measured figures stand between two marks in a page, and only a benchmark writes there. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { say } from "./program.ts";

/** Replaces what stands between `<!-- NAME, measured: written by … -->` and `<!-- NAME, measured: end -->`. */
export function publishTables(name: string, tables: string, page = "docs/benchmarks.md"): void {
  const file = join(import.meta.dir, "../..", page);
  const text = readFileSync(file, "utf8");
  const marked = new RegExp(
    `(<!-- ${name}, measured: written by .*? -->).*?(<!-- ${name}, measured: end -->)`,
    "s",
  );
  if (!marked.test(text)) throw new Error(`${page} has no marks for the tables of ${name}`);
  writeFileSync(
    file,
    text.replace(marked, (_, begin, end) => `${begin}\n\n${tables}\n\n${end}`),
  );
  say(`bench: wrote the tables of ${name} in ${page}`);
}

/** A table in Markdown. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`;
  return [line(header), line(header.map(() => "---")), ...rows.map(line)].join("\n");
}

/** In UTC. */
export function minuteOf(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(0, 16).replace("T", " ");
}

/** What a binary of ours calls itself, with its commit. */
export function versionOf(binary: string): string {
  return Bun.spawnSync([binary, "version"]).stdout.toString().trim().split("\n")[0] ?? "";
}
