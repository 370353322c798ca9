/** The directory that a packing program is given, and the call of that program. */
import { chmodSync, copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Contents, Files } from "./contents.ts";

/** What one package is made of. */
export interface Packing {
  readonly version: string;
  /** As Debian calls it: `amd64` or `arm64`. */
  readonly architecture: string;
  readonly executable: string;
  readonly contents: Contents;
  /** The directory that gets the package. */
  readonly output: string;
}

/** Lays out the executable and these files as a host has them. */
export function writeTree(tree: string, executable: string, files: Files): void {
  for (const [path, content] of files) write(join(tree, path), content);
  mkdirSync(join(tree, "usr/bin"), { recursive: true });
  copyFileSync(executable, join(tree, "usr/bin/guacamole"));
  chmodSync(join(tree, "usr/bin/guacamole"), 0o755);
}

/** With modes that do not depend on the umask of whoever builds. */
export function write(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
  writeFileSync(path, content);
  chmodSync(path, mode);
}

/** @returns what it prints. @throws {Error} if it fails. */
export function run(command: readonly string[]): string {
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command]);
  if (exitCode !== 0) throw new Error(`${command.join(" ")} ended with ${exitCode}: ${stderr}`);
  return stdout.toString();
}
