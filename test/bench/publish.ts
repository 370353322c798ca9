/** Measured figures stand between two marks in a page, and only a benchmark writes there. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../support/source-tree.ts";
import { overviewOf } from "./overview.ts";
import { say } from "./program.ts";

/** The first page has the overview of both. */
export const BENCHMARK_PAGES = ["docs/benchmarks.md", "docs/reference/benchmarks-appendix.md"] as const;

/** Rewrites the tables of one benchmark on whichever of the pages has their marks, and with them the overview. */
export function publishTables(
  name: string,
  tables: string,
  pages: readonly string[] = BENCHMARK_PAGES,
): void {
  const page = pages.find((each) => marksOf(name).test(readPage(each)));
  if (page === undefined)
    throw new Error(`there are no marks for the tables of ${name} in ${pages.join(" or ")}`);
  writeFileSync(join(ROOT, page), withTables(readPage(page), name, tables));
  const [main, appendix] = BENCHMARK_PAGES;
  writeFileSync(join(ROOT, main), withOverview(readPage(main), readPage(appendix)));
  say(`bench: wrote the tables of ${name} in ${page}`);
}

export function withOverview(page: string, appendix: string): string {
  const { rows, builds } = overviewOf(page + appendix);
  const overview = table(["figure", "guacamole", "best other set-up", "its figure"], rows);
  return withTables(
    page,
    "overview",
    `${overview}\n\nMeasured on ${new Intl.ListFormat("en-GB").format(builds)}.`,
  );
}

function readPage(page: string): string {
  return readFileSync(join(ROOT, page), "utf8");
}

/** Matches `<!-- NAME, measured: written by … -->`, `<!-- NAME, measured: end -->` and all between them. */
function marksOf(name: string): RegExp {
  return new RegExp(`(<!-- ${name}, measured: written by .*? -->).*?(<!-- ${name}, measured: end -->)`, "s");
}

function withTables(page: string, name: string, tables: string): string {
  return page.replace(marksOf(name), (_, begin, end) => `${begin}\n\n${tables}\n\n${end}`);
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
