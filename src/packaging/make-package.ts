/**
 * Implements `make package`. From executables that are already compiled, it builds everything of a release
 * that needs neither a key nor an address. Anybody who builds the same commit gets the same bytes.
 *
 * Usage: `make-package.ts VERSION OUTPUT amd64=FILE arm64=FILE …`. The first executable must be able to run
 * on this machine. With `RELEASE_REGISTRY`, the chart and the Compose file name the images there.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { generatePackageContents } from "./contents.ts";
import { buildChart, buildNpmPackage, buildRole } from "./make-archives.ts";
import { buildDebianPackage } from "./make-debian.ts";
import { buildRpmPackage } from "./make-rpm.ts";
import { makeNotices, writeNotices } from "./notices/make-notices.ts";
import { run, write, writeChecksums } from "./package-tree.ts";
import { runTarget } from "./release/release-inputs.ts";
import { nameImages, parseRegistry } from "./released-names.ts";

function main([version = "", output = "", ...executables]: readonly string[]): void {
  const registry = process.env["RELEASE_REGISTRY"] ? parseRegistry(process.env["RELEASE_REGISTRY"]) : null;
  const notices = makeNotices(version);
  rmSync(output, { recursive: true, force: true });
  mkdirSync(output, { recursive: true });
  const [first = ""] = executables;
  const nativeExecutable = first.slice(first.indexOf("=") + 1);
  const contents = generatePackageContents((...args) => run([nativeExecutable, ...args]), notices);
  writeNotices(output, notices);
  for (const each of executables) {
    const [architecture = "", executable = ""] = each.split("=");
    write(join(output, `guacamole-linux-${architecture}`), readFileSync(executable), 0o755);
    for (const build of [buildDebianPackage, buildRpmPackage])
      build({ version, architecture, executable, contents, output });
  }
  buildNpmPackage(version, nativeExecutable, notices, output);
  buildChart(version, output, registry);
  const compose = readFileSync(join(import.meta.dir, "containers/compose.yaml"), "utf8");
  write(join(output, "compose.yaml"), nameImages(compose, version, registry));
  buildRole(version, output);
  writeChecksums(output);
}

if (import.meta.main) runTarget("package", () => main(process.argv.slice(2)));
