/** Installs VitePress into `.tools/site`. It has a lock file of its own, so that nobody downloads it who builds no site. */
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../package-tree.ts";

export const ROOT = join(import.meta.dir, "../../..");
export const GENERATOR_DIRECTORY = join(ROOT, ".tools/site");

/** This copy of the lock file is written last, so an interrupted or outdated installation is repeated. */
const STAMP = join(GENERATOR_DIRECTORY, "installed.lock");
const readLock = (): string => readFileSync(join(import.meta.dir, "bun.lock"), "utf8");

export function isGeneratorInstalled(): boolean {
  return existsSync(STAMP) && readFileSync(STAMP, "utf8") === readLock();
}

export function installGenerator(): void {
  if (isGeneratorInstalled()) return;
  mkdirSync(GENERATOR_DIRECTORY, { recursive: true });
  for (const name of ["package.json", "bun.lock"])
    copyFileSync(join(import.meta.dir, name), join(GENERATOR_DIRECTORY, name));
  run([process.execPath, "install", "--cwd", GENERATOR_DIRECTORY, "--frozen-lockfile", "--ignore-scripts"]);
  writeFileSync(STAMP, readLock());
}

if (import.meta.main) installGenerator();
