/** Builds the package for Debian and Ubuntu. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { TESTED_MAJORS } from "../cluster/members/tested-majors.ts";
import {
  normalizeTree,
  type PackageInputs,
  readWithIncludes,
  run,
  write,
  writeTree,
} from "./package-tree.ts";

const MAINTAINER = "guacamole developers <guacamole@localhost>";
/**
 * The dependency on a PostgreSQL server, which any tested major version satisfies. If none is installed, apt
 * installs the first one that the distribution offers.
 */
const SERVER_DEPENDENCY = TESTED_MAJORS.map((major) => `postgresql-${major}`).join(" | ");

/** Builds the Debian package for one architecture. @returns the path of the package file. */
export function buildDebianPackage({
  version,
  architecture,
  executable,
  contents,
  output,
}: PackageInputs): string {
  const readDebianFile = (name: string) => readFileSync(join(import.meta.dir, "debian", name));
  const tree = join(output, "tree");
  writeTree(tree, executable, [
    ...contents.files,
    ["etc/needrestart/conf.d/guacamole.conf", readDebianFile("needrestart.conf")],
    ["etc/postgresql-common/createcluster.d/guacamole.conf", readDebianFile("createcluster.conf")],
    ["usr/share/zsh/vendor-completions/_guacamole", contents.zshCompletion],
    ["usr/share/doc/guacamole/copyright", contents.licences],
  ]);
  write(
    join(tree, "DEBIAN/control"),
    `Package: guacamole
Version: ${version}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Section: database
Priority: optional
Depends: libc6 (>= 2.17), postgresql-common, ${SERVER_DEPENDENCY}
Suggests: pgbouncer (>= 1.24)
Description: high availability for PostgreSQL
 One program beside each PostgreSQL makes a cluster that fails over by itself,
 loses no acknowledged commit, and is run through one API.
`,
  );
  // The file in `createcluster.d` is deliberately not a conffile, because dpkg installs conffiles only after
  // PostgreSQL's package has created its default cluster.
  write(join(tree, "DEBIAN/conffiles"), "/etc/needrestart/conf.d/guacamole.conf\n");
  for (const script of ["preinst", "postinst", "prerm", "postrm"])
    write(join(tree, "DEBIAN", script), readWithIncludes(`debian/${script}`), 0o755);
  normalizeTree(tree);
  run(["dpkg-deb", "--root-owner-group", "-Zgzip", "-z3", "--build", tree, output]);
  rmSync(tree, { recursive: true });
  return join(output, `guacamole_${version}_${architecture}.deb`);
}
