/** A binary that is replaced while members run from it, as a package manager does it. */
import {
  chmodSync,
  copyFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runBinary, testedBinary } from "../tested-binary.ts";

const HASH_BYTES = 4;

export class InstalledBinary {
  readonly path: string;
  readonly #directory: string;

  constructor(binary: string) {
    this.#directory = mkdtempSync(join(tmpdir(), "guacamole-installed-"));
    chmodSync(this.#directory, 0o755);
    this.path = join(this.#directory, "guacamole");
    this.replace(binary);
  }

  /** Processes that run keep the file that they were started from. */
  replace(binary: string): void {
    copyFileSync(binary, `${this.path}.new`);
    chmodSync(`${this.path}.new`, 0o755);
    this.#putInPlace();
  }

  /** @returns the release that it says it is. */
  async replaceByAnotherBuild(): Promise<string> {
    const release = await writeAnotherBuild(`${this.path}.new`);
    this.#putInPlace();
    return release;
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #putInPlace(): void {
    renameSync(`${this.path}.new`, this.path);
  }
}

/** Version and commit of the tested binary. */
export function testedRelease(): Promise<string> {
  return releaseOf(testedBinary());
}

export async function releaseOf(binary: string): Promise<string> {
  const { stdout } = await runBinary(binary, "version");
  return stdout.replace(/^guacamole /, "").trim();
}

/**
 * The tested binary under the name of another build: members and supervisors take it for another release.
 *
 * @returns the release that it says it is.
 */
export async function writeAnotherBuild(file: string): Promise<string> {
  const release = await testedRelease();
  const commit = /\((.+)\)/.exec(release)?.[1];
  if (commit === undefined) throw new Error(`no commit is in '${release}'`);
  // As long as the former one, because the places of everything in the file stay.
  const other = commit.replace(/^./, (first) => (first === "0" ? "1" : "0"));
  const otherRelease = release.replace(commit, other);
  const program = readFileSync(testedBinary());
  if (replaceAll(program, await inBytecode(release), await inBytecode(otherRelease)) === 0)
    throw new Error(`the bytecode of ${testedBinary()} does not contain its release`);
  replaceAll(program, Buffer.from(commit), Buffer.from(other));
  writeFileSync(file, program, { mode: 0o755 });
  return otherRelease;
}

/** @returns how often it was there. */
function replaceAll(program: Buffer, old: Buffer, fresh: Buffer): number {
  let count = 0;
  for (let at = program.indexOf(old); at >= 0; at = program.indexOf(old, at + old.length), count++)
    fresh.copy(program, at);
  return count;
}

/**
 * A text as an executable's bytecode has it: after its hash. With the hash of another text it is unequal to the same text from a
 * message, so that a member would take its own supervisor for one of another release.
 */
async function inBytecode(text: string): Promise<Buffer> {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-bytecode-"));
  try {
    writeFileSync(join(directory, "text.js"), `console.log(${JSON.stringify(text)});`);
    await Bun.$`${process.execPath} build --compile --bytecode --format=esm text.js`.cwd(directory).quiet();
    const program = readFileSync(join(directory, "text"));
    const at = program.indexOf(text);
    return Buffer.from(program.subarray(at - HASH_BYTES, at + text.length));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
