/**
 * Builds the RPM for Red Hat and related distributions. `rpm/guacamole.spec` contains the package's
 * requirements and scripts.
 */
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TESTED_MAJORS } from "../cluster/members/tested-majors.ts";
import { normalizeTree, type PackageInputs, readWithIncludes, run, writeTree } from "./package-tree.ts";

const ARCHITECTURES: Readonly<Record<string, string>> = { amd64: "x86_64", arm64: "aarch64" };
/** The name prefixes of the PostgreSQL project's (PGDG) packages, one for each tested major version. */
const PGDG_PACKAGE_PREFIXES = TESTED_MAJORS.map((major) => `postgresql${major}`);

/** Builds the RPM for one architecture. @returns the path of the package file. */
export function buildRpmPackage({
  version,
  architecture,
  executable,
  contents,
  output,
}: PackageInputs): string {
  const target = ARCHITECTURES[architecture];
  if (target === undefined) throw new Error(`an RPM is made for amd64 or arm64, not for '${architecture}'`);
  // The build directory is outside the repository, whose path may contain spaces and quotes, because
  // `rpmbuild` inserts its paths into shell scripts.
  const buildDirectory = mkdtempSync(join(tmpdir(), "guacamole-rpm-"));
  try {
    writeTree(join(buildDirectory, "SOURCES"), executable, [
      ...contents.files,
      ["usr/share/zsh/site-functions/_guacamole", contents.zshCompletion],
      ["usr/share/licenses/guacamole/LICENSE", contents.licences],
    ]);
    normalizeTree(join(buildDirectory, "SOURCES"));
    const spec = join(buildDirectory, "guacamole.spec");
    writeFileSync(spec, readWithIncludes("rpm/guacamole.spec"));
    // `_dbpath` gives `rpmbuild` a private database, so that it creates none in the home directory of the
    // user who builds.
    const macros = {
      _topdir: buildDirectory,
      _tmppath: buildDirectory,
      _dbpath: join(buildDirectory, "database"),
      guacamole_version: version,
      pgdg_servers: PGDG_PACKAGE_PREFIXES.map((name) => `${name}-server`).join(" or "),
      pgdg_contribs: PGDG_PACKAGE_PREFIXES.map((name) => `(${name}-contrib if ${name}-server)`).join(", "),
    };
    const defineArguments = Object.entries(macros).flatMap(([name, value]) => [
      "--define",
      `${name} ${value}`,
    ]);
    run(["rpmbuild", "-bb", "--quiet", "--target", `${target}-linux`, ...defineArguments, spec]);
    const name = `guacamole-${version}-1.${target}.rpm`;
    copyFileSync(join(buildDirectory, "RPMS", target, name), join(output, name));
    return join(output, name);
  } finally {
    rmSync(buildDirectory, { recursive: true, force: true });
  }
}
