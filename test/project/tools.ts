/** The site's generator and the licences from npm, and actionlint and syft from conda-forge. Tests have no network: `bun test/project/tools.ts` brings them. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { installLicenceSources } from "../../src/packaging/notices/component.ts";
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

export const SYFT = join(ROOT, ".tools/syft/bin/syft");

/** Null: it is there. */
export function whyNoSyft(): string | null {
  return existsSync(SYFT)
    ? null
    : "there is no syft: install micromamba, and run 'bun test/project/tools.ts'";
}

/** Null: it is there. */
export function whyNoGenerator(): string | null {
  return isGeneratorInstalled() ? null : "there is no VitePress: run 'bun test/project/tools.ts'";
}

export function fetchProjectTools(): void {
  installGenerator();
  installLicenceSources();
  if (!canFetchPostgres()) return;
  fetchFromConda("actionlint", ["actionlint=1.7", "shellcheck"], join(ROOT, ".tools"));
  fetchFromConda("syft", ["syft=1"], join(ROOT, ".tools"));
}

if (import.meta.main) fetchProjectTools();
