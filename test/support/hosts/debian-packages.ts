/** Two Debian packages, made as `make package` makes them: one of the tested binary, and one of a build before it. */
import { join } from "node:path";
import { makeDebian, sharedFiles } from "../../../src/packaging/make-package.ts";
import { testedRelease, writeAnotherBuild } from "../releases/installed-binary.ts";
import { testedBinary } from "../tested-binary.ts";

export interface DebianPackage {
  readonly file: string;
  /** As members tell it. */
  readonly release: string;
}

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };

function make(output: string, version: string, executable: string, release: string): DebianPackage {
  const architecture = ARCHITECTURES[process.arch] ?? process.arch;
  // The program takes a while to say all that manual pages and completion need.
  const say = (...args: readonly string[]) =>
    args[0] === "monitoring" ? Bun.spawnSync([executable, ...args]).stdout.toString() : "";
  makeDebian({ version, architecture, executable, shared: sharedFiles(say), output });
  return { file: join(output, `guacamole_${version}_${architecture}.deb`), release };
}

/** @param output a directory for it. */
export async function makeTestedPackage(output: string): Promise<DebianPackage> {
  return make(output, "0~2", testedBinary(), await testedRelease());
}

/** @param output a directory for them. */
export async function makePackages(
  output: string,
): Promise<{ readonly before: DebianPackage; readonly present: DebianPackage }> {
  const another = join(output, "another-build");
  const release = await writeAnotherBuild(another);
  return { before: make(output, "0~1", another, release), present: await makeTestedPackage(output) };
}
