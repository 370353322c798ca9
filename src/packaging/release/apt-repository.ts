/** Turns a directory with Debian packages into a signed apt repository, and writes the file that names it. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { run, write } from "../package-tree.ts";
import { clearSign } from "./signing-key.ts";

const SUITE = "stable";
const ARCHITECTURES = ["amd64", "arm64"];
const RELEASE_FIELDS = {
  Origin: "guacamole",
  Label: "guacamole",
  Suite: SUITE,
  Codename: SUITE,
  Components: "main",
  Architectures: ARCHITECTURES.join(" "),
};

/** The packages stay at the top of the directory, where people download them too. */
export function writeAptRepository(directory: string, key: string): void {
  const suite = join(directory, "dists", SUITE);
  for (const architecture of ARCHITECTURES) {
    const index = run(["apt-ftparchive", "--arch", architecture, "packages", "."], directory);
    write(
      join(suite, `main/binary-${architecture}/Packages`),
      index.replaceAll("Filename: ./", "Filename: "),
    );
  }
  const options = Object.entries(RELEASE_FIELDS).map(
    ([name, value]) => `--option=APT::FTPArchive::Release::${name}=${value}`,
  );
  const unsigned = join(suite, "Release");
  write(unsigned, run(["apt-ftparchive", ...options, "release", "."], suite));
  write(join(suite, "InRelease"), clearSign(key, unsigned));
  rmSync(unsigned);
}

/** Returns the file for `/etc/apt/sources.list.d`. It contains the key, which apt trusts for this source only. */
export function aptSources(address: string, openPgpKey: string): string {
  // A field continues on lines that begin with a space, and a dot stands for an empty line.
  const keyLines = openPgpKey
    .trim()
    .split("\n")
    .map((line) => ` ${line || "."}\n`);
  return `Types: deb\nURIs: ${address}\nSuites: ${SUITE}\nComponents: main\nSigned-By:\n${keyLines.join("")}`;
}
