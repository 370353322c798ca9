/** An earlier release's own code, out of the repository's history. */
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../source-tree.ts";
import type { Release } from "./releases.ts";

/** Puts the release's sources into this directory, which must not be there yet. */
export function extractRelease(
  { commit }: Release,
  directory: string,
  ...morePaths: readonly string[]
): void {
  mkdirSync(directory);
  const archive = Bun.spawnSync(["git", "-C", ROOT, "archive", commit, "src", "migrations", ...morePaths]);
  const unpacked = Bun.spawnSync(["tar", "-x", "-C", directory], { stdin: archive.stdout });
  if (archive.exitCode !== 0 || unpacked.exitCode !== 0)
    throw new Error(`the sources of ${commit} cannot be unpacked: ${archive.stderr}${unpacked.stderr}`);
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
}

/**
 * Extracts the release, and loads some of its modules.
 *
 * @param modules below `src`, without their ending.
 * @returns all that they export, in one object.
 */
export async function loadRelease<Exports>(
  release: Release,
  directory: string,
  modules: readonly string[],
): Promise<Exports> {
  extractRelease(release, directory);
  const loaded = await Promise.all(modules.map((path) => import(`${directory}/src/${path}.ts`)));
  return Object.assign({}, ...loaded) as Exports;
}

/** All files of the release that match a pathspec of git, as one text. */
export function releasedText({ commit }: Release, pathspec: string): string {
  const found = Bun.spawnSync(["git", "-C", ROOT, "grep", "-h", "-e", "", commit, "--", pathspec]);
  if (found.exitCode !== 0) throw new Error(`${commit} has no ${pathspec}: ${found.stderr}`);
  return found.stdout.toString();
}
