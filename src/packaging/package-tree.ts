/** Writes the directory tree from which a packaging tool builds a package, and runs such tools. */
import { chmodSync, copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Files, PackageContents } from "./contents.ts";

/** The inputs for building one package. */
export interface PackageInputs {
  readonly version: string;
  /** The architecture under its Debian name: `amd64` or `arm64`. */
  readonly architecture: string;
  readonly executable: string;
  readonly contents: PackageContents;
  /** The directory to which the package is written. */
  readonly output: string;
}

/** Writes the executable and the given files below `tree`, at the paths that they have when installed. */
export function writeTree(tree: string, executable: string, files: Files): void {
  for (const [path, content] of files) write(join(tree, path), content);
  mkdirSync(join(tree, "usr/bin"), { recursive: true });
  copyFileSync(executable, join(tree, "usr/bin/guacamole"));
  chmodSync(join(tree, "usr/bin/guacamole"), 0o755);
}

/**
 * Writes a file and creates its parent directories. The file's mode does not depend on the umask of the user
 * who builds.
 */
export function write(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
  writeFileSync(path, content);
  chmodSync(path, mode);
}

/** Runs a command and returns its standard output. @throws {Error} if the command fails. */
export function run(command: readonly string[]): string {
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command]);
  if (exitCode !== 0) throw new Error(`${command.join(" ")} ended with ${exitCode}: ${stderr}`);
  return stdout.toString();
}
