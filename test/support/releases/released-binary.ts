/** The binary of an earlier release, built from the repository's own history and kept in `.tools`. */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Release } from "./releases.ts";

const REPOSITORY = resolve(import.meta.dir, "../../..");

/**
 * The path of the binary. Built once, with the packages that are installed now, since tests have no network. A package that only a
 * release needs stays among `devDependencies`.
 */
export function releasedBinary({ commit }: Pick<Release, "commit">): string {
  const releases = join(REPOSITORY, ".tools", "released");
  const binary = join(releases, `guacamole-${commit}`);
  if (existsSync(binary)) return binary;
  mkdirSync(releases, { recursive: true });
  // Other tests may build it at the same time: whoever is first has it.
  const tree = mkdtempSync(join(releases, "building-"));
  try {
    const archive = run(["git", "-C", REPOSITORY, "archive", commit]);
    run(["tar", "-x", "-C", tree], archive);
    renameSync(buildIn(tree, `COMMIT=${commit}`), binary);
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
  return binary;
}

/** Builds a copy of the sources, with these variables for make. @returns the path of the binary. */
export function buildIn(tree: string, ...variables: readonly string[]): string {
  symlinkSync(join(REPOSITORY, "node_modules"), join(tree, "node_modules"));
  // Without its own tools: what is installed here does.
  run(["make", "-C", tree, "-o", "setup", "build", `BUN=${process.execPath}`, ...variables]);
  return join(tree, "dist", "guacamole");
}

function run(command: readonly string[], input?: Uint8Array): Uint8Array {
  const done = Bun.spawnSync([...command], { stdin: input ?? "ignore" });
  if (done.exitCode !== 0) throw new Error(`${command.join(" ")}: ${done.stderr.toString().slice(-2000)}`);
  return done.stdout;
}
