/** Packages for the Debian hosts, made as `make package` makes them: one of the tested binary, and one of a build before it. */
import { join } from "node:path";
import { generatePackageContents } from "../../../src/packaging/contents.ts";
import { buildDebianPackage } from "../../../src/packaging/make-debian.ts";
import { makeNotices } from "../../../src/packaging/notices/make-notices.ts";
import type { PackageInputs } from "../../../src/packaging/package-tree.ts";
import { testedRelease, writeAnotherBuild } from "../releases/installed-binary.ts";
import { releasedBinary } from "../releases/released-binary.ts";
import { nameOf, type Release } from "../releases/releases.ts";
import { testedBinary } from "../tested-binary.ts";

export interface DebianPackage {
  readonly file: string;
  /** As members tell it. */
  readonly release: string;
}

/** `buildDebianPackage` or `buildRpmPackage`. */
type Pack = (packing: PackageInputs) => string;

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };

function make(pack: Pack, output: string, version: string, executable: string): string {
  const architecture = ARCHITECTURES[process.arch] ?? process.arch;
  // The program takes a while to say all that manual pages and completion need.
  const say = (...args: readonly string[]) =>
    args[0] === "monitoring" ? Bun.spawnSync([executable, ...args]).stdout.toString() : "";
  const contents = generatePackageContents(say, makeNotices(version));
  return pack({ version, architecture, executable, contents, output });
}

/** @param output a directory for it. */
export async function makeTestedPackage(
  output: string,
  pack: Pack = buildDebianPackage,
): Promise<DebianPackage> {
  return { file: make(pack, output, "0~2", testedBinary()), release: await testedRelease() };
}

/** It has the release's program with this build's units and scripts. @param output a directory for it. */
export function makeReleasedPackage(output: string, release: Release): DebianPackage {
  return { file: make(buildDebianPackage, output, "0~1", releasedBinary(release)), release: nameOf(release) };
}

/** @param output a directory for them. */
export async function makePackages(
  output: string,
  pack: Pack = buildDebianPackage,
): Promise<{ readonly before: DebianPackage; readonly present: DebianPackage }> {
  const another = join(output, "another-build");
  const release = await writeAnotherBuild(another);
  const before = { file: make(pack, output, "0~1", another), release };
  return { before, present: await makeTestedPackage(output, pack) };
}
