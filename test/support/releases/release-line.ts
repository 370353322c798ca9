/** Two binaries of the tested build's release line: its first release, X.Y.0, and a patch. */
import { appendFileSync, cpSync } from "node:fs";
import { join } from "node:path";
import { version } from "../../../package.json";
import { run } from "../../../src/packaging/package-tree.ts";
import { patchedTagOf } from "../../../src/packaging/release/patch-release.ts";
import { ROOT } from "../source-tree.ts";
import { testedBinary } from "../tested-binary.ts";
import { buildIn, releasedBinary } from "./released-binary.ts";

const SOURCES = ["src", "migrations", "Makefile", "package.json", "tsconfig.json", "bunfig.toml"];

export interface ReleaseLine {
  readonly first: string;
  readonly patch: string;
}

export const NEXT_PATCH = version.replace(/\d+$/, (patch) => String(Number(patch) + 1));

/**
 * On a release's branch, the tested binary is the patch, and the first release is built from its tag. Elsewhere the tested binary is the
 * first release, and a patch is built in the empty directory, with another module for PostgreSQL.
 */
export function buildReleaseLine(directory: string): ReleaseLine {
  const tag = patchedTagOf(version);
  if (tag !== null) {
    const commit = run(["git", "rev-parse", "--short=12", `refs/tags/${tag}^{commit}`], ROOT).trim();
    return { first: releasedBinary({ commit }), patch: testedBinary() };
  }
  for (const path of SOURCES) cpSync(join(ROOT, path), join(directory, path), { recursive: true });
  appendFileSync(join(directory, "src/postgres/failover/hold-cancel.c"), "const int is_patched = 1;\n");
  return { first: testedBinary(), patch: buildIn(directory, `VERSION=${NEXT_PATCH}`, "COMMIT=patch") };
}
