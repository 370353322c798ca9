/** Installs VitePress into `.tools/site`. It has a lock file of its own, so that nobody downloads it who builds no site. */
import { join } from "node:path";
import { areLockedPackagesInstalled, installLockedPackages } from "../locked-packages.ts";

export const ROOT = join(import.meta.dir, "../../..");
export const GENERATOR_DIRECTORY = join(ROOT, ".tools/site");

export function isGeneratorInstalled(): boolean {
  return areLockedPackagesInstalled(import.meta.dir, GENERATOR_DIRECTORY);
}

export function installGenerator(): void {
  installLockedPackages(import.meta.dir, GENERATOR_DIRECTORY);
}

if (import.meta.main) installGenerator();
