/**
 * Implements `make package`. From executables that are already compiled, it builds a Debian package and an
 * RPM for each architecture, and one npm package.
 *
 * Usage: `make-package.ts VERSION OUTPUT amd64=FILE arm64=FILE …`. The first executable must be able to run
 * on this machine.
 */
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generatePackageContents } from "./contents.ts";
import { licences } from "./licences.ts";
import { buildDebianPackage } from "./make-debian.ts";
import { buildRpmPackage } from "./make-rpm.ts";
import { run, write } from "./package-tree.ts";

const ROOT = join(import.meta.dir, "../..");

function main([version = "", output = "", ...executables]: readonly string[]): void {
  rmSync(output, { recursive: true, force: true });
  mkdirSync(output, { recursive: true });
  const [first = ""] = executables;
  const nativeExecutable = first.slice(first.indexOf("=") + 1);
  const contents = generatePackageContents((...args) => run([nativeExecutable, ...args]));
  for (const each of executables) {
    const [architecture = "", executable = ""] = each.split("=");
    for (const build of [buildDebianPackage, buildRpmPackage])
      build({ version, architecture, executable, contents, output });
  }
  buildNpmPackage(version, nativeExecutable, output);
  const checksumLines = readdirSync(output).map((name) => `${sha256(join(output, name))}  ${name}\n`);
  writeFileSync(join(output, "SHA256SUMS"), checksumLines.join(""));
}

/** Builds the npm package. The package has no dependencies, because the executable contains everything. */
function buildNpmPackage(version: string, executable: string, output: string): void {
  const tree = join(output, "tree");
  const { name, description, license } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
    readonly [key: string]: string;
  };
  const manifest = {
    ...{ name, version: version.replace("~", "-"), description, license },
    ...{ bin: { guacamole: "guacamole" }, os: ["linux"], cpu: [process.arch] },
  };
  write(join(tree, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  for (const each of ["README.md", "LICENSE"]) copyFileSync(join(ROOT, each), join(tree, each));
  write(join(tree, "LICENCES"), licences(ROOT));
  copyFileSync(executable, join(tree, "guacamole"));
  run(["npm", "pack", tree, "--pack-destination", output]);
  rmSync(tree, { recursive: true });
}

function sha256(path: string): string {
  return createHash("sha256").update(readFileSync(path)).digest("hex");
}

if (import.meta.main) main(process.argv.slice(2));
