/** Measured figures stand between two marks in a page, and only a benchmark writes there. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { overviewOf } from "./overview.ts";
import { say } from "./program.ts";

const BENCHMARKS = "docs/benchmarks.md";

/** Rewrites the tables of one benchmark, and with them the overview. */
export function publishTables(name: string, tables: string, page = BENCHMARKS): void {
  const file = join(import.meta.dir, "../..", page);
  const text = withTables(readFileSync(file, "utf8"), name, tables);
  writeFileSync(file, page === BENCHMARKS ? withOverview(text) : text);
  say(`bench: wrote the tables of ${name} in ${page}`);
}

export function withOverview(page: string): string {
  const { rows, builds } = overviewOf(page);
  const overview = table(["figure", "guacamole", "compared with", "its figure"], rows);
  return withTables(page, "overview", `${overview}\n\nMeasured on ${builds.join(" and ")}.`);
}

/** Replaces what stands between `<!-- NAME, measured: written by … -->` and `<!-- NAME, measured: end -->`. */
function withTables(page: string, name: string, tables: string): string {
  const marked = new RegExp(
    `(<!-- ${name}, measured: written by .*? -->).*?(<!-- ${name}, measured: end -->)`,
    "s",
  );
  if (!marked.test(page)) throw new Error(`the page has no marks for the tables of ${name}`);
  return page.replace(marked, (_, begin, end) => `${begin}\n\n${tables}\n\n${end}`);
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
