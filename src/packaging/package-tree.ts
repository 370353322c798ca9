/** Writes the directory tree from which a packaging tool builds a package, and runs such tools. */
import { createHash } from "node:crypto";
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";

/** A list of files with their contents. Each path is the installed path without the leading slash. */
export type Files = readonly (readonly [path: string, content: string | Uint8Array])[];

export interface PackageContents {
  /**
   * The files that have the same path on every distribution. Each package format has its own paths for
   * `zshCompletion` and `licences`.
   */
  readonly files: Files;
  readonly zshCompletion: string;
  readonly licences: string;
}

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
  write(join(tree, "usr/bin/guacamole"), readFileSync(executable), 0o755);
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

/**
 * Gives everything in a tree the same time and one of two modes, so that a package depends neither on the
 * clock nor on the umask. The Makefile sets `SOURCE_DATE_EPOCH` to the time of the commit.
 */
export function normalizeTree(tree: string): void {
  const seconds = Number(process.env["SOURCE_DATE_EPOCH"] ?? Date.now() / 1000);
  for (const name of [".", ...readdirSync(tree, { recursive: true, encoding: "utf8" })]) {
    const path = join(tree, name);
    chmodSync(path, statSync(path).mode & 0o100 ? 0o755 : 0o644);
    utimesSync(path, seconds, seconds);
  }
}

/** Returns the paths of all files below a directory, relative to it and sorted. */
export function filesIn(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((path) => statSync(join(directory, path)).isFile())
    .toSorted();
}

export const sha256Of = (path: string) => createHash("sha256").update(readFileSync(path)).digest("hex");

/** Writes `SHA256SUMS` with a line for every file below the directory, as `sha256sum` does. */
export function writeChecksums(directory: string): void {
  const lines = filesIn(directory).map((path) => `${sha256Of(join(directory, path))}  ${path}\n`);
  write(join(directory, "SHA256SUMS"), lines.join(""));
}

/** Runs a command and returns its standard output. @throws {Error} if the command fails. */
export function run(command: readonly string[], cwd = "."): string {
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command], { cwd });
  if (exitCode !== 0) throw new Error(`${command.join(" ")} ended with ${exitCode}: ${stderr}`);
  return stdout.toString();
}

/**
 * Reads a file with scripts of a package, and replaces each line `# include NAME` with that file of
 * `systemd/`. A script that runs before the package is unpacked cannot call one of the package's files.
 */
export function readWithIncludes(path: string): string {
  const read = (relativePath: string) => readFileSync(join(import.meta.dir, relativePath), "utf8");
  return read(path).replace(/^# include (\S+)\n/gm, (_, name: string) => read(`systemd/${name}`));
}
