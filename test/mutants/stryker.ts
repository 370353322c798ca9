/** Installs Stryker's instrumenter into `.tools/stryker`. It has a lock file of its own, so that nobody downloads it who mutates nothing. */

import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../src/packaging/package-tree.ts";
import { ROOT } from "../support/source-tree.ts";

const DIRECTORY = join(ROOT, ".tools/stryker");
/** This copy of the lock file is written last, so an interrupted or outdated installation is repeated. */
const STAMP = join(DIRECTORY, "installed.lock");

/** Lines and columns count from 0. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

interface Instrumented {
  /** The source with every mutant in it, each behind a switch. */
  readonly files: readonly [{ readonly content: string }];
  readonly mutants: readonly {
    readonly id: string;
    readonly replacement: string;
    readonly location: { readonly start: Position; readonly end: Position };
  }[];
}

export async function instrumentWithStryker(name: string, content: string): Promise<Instrumented> {
  // Stryker expects Node's way to import CommonJS, which wraps the default export once more than Bun's does.
  const { default: generate } = await import(Bun.resolveSync("@babel/generator", DIRECTORY));
  generate.default = generate;
  const { Instrumenter } = await import(Bun.resolveSync("@stryker-mutator/instrumenter", DIRECTORY));
  const silent = { debug: () => {}, info: () => {}, warn: console.warn, isDebugEnabled: () => false };
  const options = { plugins: null, excludedMutations: [], ignorers: [] };
  return new Instrumenter(silent).instrument([{ name, content, mutate: true }], options);
}

function install(): void {
  const lock = readFileSync(join(import.meta.dir, "stryker/bun.lock"), "utf8");
  if (existsSync(STAMP) && readFileSync(STAMP, "utf8") === lock) return;
  mkdirSync(DIRECTORY, { recursive: true });
  for (const name of ["package.json", "bun.lock"])
    copyFileSync(join(import.meta.dir, "stryker", name), join(DIRECTORY, name));
  run([process.execPath, "install", "--cwd", DIRECTORY, "--frozen-lockfile", "--ignore-scripts"]);
  writeFileSync(STAMP, lock);
}

if (import.meta.main) install();
