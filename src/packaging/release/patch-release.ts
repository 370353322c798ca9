/** Refuses a patch release that could not run beside the first release of its line, or be taken back. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run, write } from "../package-tree.ts";

/**
 * What a patch must leave as it is. Even a fix of `apply()` counts, because members that applied an entry
 * differently would end with different states.
 */
const FROZEN_EXPORTS = [
  ["the feature level", "FEATURE_LEVEL, OLDEST_LEVEL", "src/cluster/feature-level.ts"],
  ["the log's rules", "apply", "src/cluster/apply.ts"],
  ["the log's encoding", "encodeCommand, decodeEntry", "src/cluster/command-codec.ts"],
  ["the state's hash", "StateHashChain", "src/store/state-hash.ts"],
  ["SQLite's migrations", "migrate", "src/store/migrations.ts"],
  ["the members' protocol", "PROTOCOL_VERSION", "src/peer/hello.ts"],
] as const;

/** Returns the tag of the release that a version patches, such as `v0.9.0` for `0.9.2`. Null if it is no patch. */
export function patchedTagOf(version: string): string | null {
  const line = /^(\d+\.\d+)\.[1-9]/.exec(version)?.[1];
  return line === undefined ? null : `v${line}.0`;
}

/** @throws {Error} if the version is a patch, and the commit that is checked out breaks a patch's promise. */
export function requireCompatiblePatch(version: string, repository: string): void {
  const tag = patchedTagOf(version);
  if (tag === null) return;
  if (run(["git", "tag", "--list", tag], repository) === "")
    throw new Error(
      `${version} is a patch, but this clone lacks the tag ${tag} to compare it with. Run 'git fetch --tags'.`,
    );
  const before = compileFrozenExports(`refs/tags/${tag}`, repository);
  const after = compileFrozenExports("HEAD", repository);
  const changes = FROZEN_EXPORTS.filter((_, at) => before[at] !== after[at]).map(
    ([what, , file]) => `  ${what}, in ${file} or in what it imports\n`,
  );
  if (changes.length > 0)
    throw new Error(
      `${version} is a patch, so it must run beside ${tag} and be able to go back to it. But it changes:\n${changes.join("")}Find the change with 'git diff ${tag} -- src migrations', and leave it for the next release with a new feature level.`,
    );
}

/** The bundler drops comments, types and unused code. One Bun compiles both commits, so a patch may bring a new one. */
function compileFrozenExports(commit: string, repository: string): readonly string[] {
  const tree = mkdtempSync(join(tmpdir(), "guacamole-patch-"));
  try {
    run(["git", "archive", "--output", join(tree, "sources.tar"), commit, "src", "migrations"], repository);
    run(["tar", "--extract", "--file", "sources.tar"], tree);
    const options = ["--target=bun", "--packages=external", "--minify-syntax", "--minify-whitespace"];
    return FROZEN_EXPORTS.map(([, names, file]) => {
      write(join(tree, "entry.ts"), `export { ${names} } from "./${file}";\n`);
      return run([process.execPath, "build", ...options, "entry.ts"], tree);
    });
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}
