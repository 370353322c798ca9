/** Packages for the Debian hosts, with the contents that `make package` gives them: one of the tested binary, and one of a build before it. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generatePackageContents } from "../../../src/packaging/contents.ts";
import { buildDebianPackage } from "../../../src/packaging/make-debian.ts";
import { makeNotices } from "../../../src/packaging/notices/make-notices.ts";
import { type PackageInputs, run } from "../../../src/packaging/package-tree.ts";
import { testedRelease, writeAnotherBuild } from "../releases/installed-binary.ts";
import { releasedBinary } from "../releases/released-binary.ts";
import { nameOf, type Release } from "../releases/releases.ts";
import { testedBinary } from "../tested-binary.ts";

export interface DebianPackage {
  readonly file: string;
  /** As members tell it. */
  readonly release: string;
}

/** `packForDebian` or `buildRpmPackage`. */
type Pack = (packing: PackageInputs) => string;

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };

/**
 * Builds the product's package, but compresses it with zstd. gzip takes ten seconds for the executable, and each host three more to unpack it.
 * `test/packages/release.test.ts` installs the package as it is published.
 */
function packForDebian(inputs: PackageInputs): string {
  const file = buildDebianPackage({ ...inputs, executable: "/dev/null" });
  const tree = `${file}.tree`;
  run(["dpkg-deb", "--raw-extract", file, tree]);
  const executable = join(tree, "usr/bin/guacamole");
  // Unlike a copy, this keeps the mode that the package gives the file.
  writeFileSync(executable, readFileSync(inputs.executable));
  run(["dpkg-deb", "--root-owner-group", "-Zzstd", "-z1", "--build", tree, file]);
  rmSync(tree, { recursive: true });
  return file;
}

function make(pack: Pack, output: string, version: string, executable: string): string {
  const architecture = ARCHITECTURES[process.arch] ?? process.arch;
  // The program takes a while to say all that manual pages and completion need.
  const say = (...args: readonly string[]) =>
    args[0] === "monitoring" ? Bun.spawnSync([executable, ...args]).stdout.toString() : "";
  const contents = generatePackageContents(say, makeNotices(version));
  return pack({ version, architecture, executable, contents, output });
}

/** @param output a directory for it. */
export async function makeTestedPackage(output: string, pack: Pack = packForDebian): Promise<DebianPackage> {
  return { file: make(pack, output, "0~2", testedBinary()), release: await testedRelease() };
}

/** It has the release's program with this build's units and scripts. @param output a directory for it. */
export function makeReleasedPackage(output: string, release: Release): DebianPackage {
  return { file: make(packForDebian, output, "0~1", releasedBinary(release)), release: nameOf(release) };
}

/** @param output a directory for them. */
export async function makePackages(
  output: string,
  pack: Pack = packForDebian,
): Promise<{ readonly before: DebianPackage; readonly present: DebianPackage }> {
  const another = join(output, "another-build");
  const release = await writeAnotherBuild(another);
  const before = { file: make(pack, output, "0~1", another), release };
  return { before, present: await makeTestedPackage(output, pack) };
}
