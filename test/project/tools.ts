/** The site's generator from npm, and actionlint from conda-forge. Tests have no network: `bun test/project/tools.ts` brings them. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { installGenerator, isGeneratorInstalled } from "../../src/packaging/site/generator.ts";
import { canFetchPostgres, fetchFromConda } from "../support/postgres/fetch-postgres.ts";
import { ROOT } from "../support/source-tree.ts";

export const linterPath = (name: "actionlint" | "shellcheck"): string =>
  join(ROOT, ".tools/actionlint/bin", name);

/** Null: it is there. */
export function whyNoActionlint(): string | null {
  return existsSync(linterPath("actionlint"))
    ? null
    : "there is no actionlint: install micromamba, and run 'bun test/project/tools.ts'";
}

/** Null: it is there. */
export function whyNoGenerator(): string | null {
  return isGeneratorInstalled() ? null : "there is no VitePress: run 'bun test/project/tools.ts'";
}

export function fetchProjectTools(): void {
  installGenerator();
  if (canFetchPostgres())
    fetchFromConda("actionlint", ["actionlint=1.7", "shellcheck"], join(ROOT, ".tools"));
}

if (import.meta.main) fetchProjectTools();
