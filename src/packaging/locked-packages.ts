/** Installs npm packages that only some targets need, from a lock file of their own, so that nobody else downloads them. */
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "./package-tree.ts";

/** This copy of the lock file is written last, so an interrupted or outdated installation is repeated. */
const stampIn = (target: string): string => join(target, "installed.lock");
const readLock = (source: string): string => readFileSync(join(source, "bun.lock"), "utf8");

/** @param source the directory with `package.json` and `bun.lock`. */
export function areLockedPackagesInstalled(source: string, target: string): boolean {
  return existsSync(stampIn(target)) && readFileSync(stampIn(target), "utf8") === readLock(source);
}

/** @param options further options of `bun install`. */
export function installLockedPackages(source: string, target: string, ...options: readonly string[]): void {
  if (areLockedPackagesInstalled(source, target)) return;
  mkdirSync(target, { recursive: true });
  for (const name of ["package.json", "bun.lock"]) copyFileSync(join(source, name), join(target, name));
  run([process.execPath, "install", "--cwd", target, "--frozen-lockfile", "--ignore-scripts", ...options]);
  writeFileSync(stampIn(target), readLock(source));
}
