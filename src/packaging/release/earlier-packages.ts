/** Takes over the Debian packages of the previous release's directory, so that apt can still install their versions. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { run, sha256Of } from "../package-tree.ts";
import { verifyWithMinisign } from "./signing-key.ts";

/** Only such names are taken from the list, so none leads out of the directory. */
const PACKAGE_LINE = /^([0-9a-f]{64}) {2}(guacamole_[\w.~+-]+_\w+\.deb)$/gm;
/** A download may take any time, but ends after a minute without progress. */
const CURL = "curl -q -fsSL --retry 3 --connect-timeout 60 --speed-time 60 --max-filesize 1G".split(" ");

export type EarlierPackages = readonly (readonly [url: string, checksum: string])[];

const versionOf = (url: string): string => basename(url).split("_")[1] ?? "";

/** @throws {Error} if the checksums at that URL cannot be read, or this key has not signed them. */
export function listPackages(previous: string, key: string): EarlierPackages {
  const scratch = mkdtempSync(join(tmpdir(), "guacamole-previous-"));
  try {
    for (const name of ["SHA256SUMS", "SHA256SUMS.minisig"])
      run([...CURL, "-o", name, `${previous}/${name}`], scratch);
    verifyWithMinisign(key, join(scratch, "SHA256SUMS"));
    const lines = readFileSync(join(scratch, "SHA256SUMS"), "utf8").matchAll(PACKAGE_LINE);
    return [...lines].map(([, checksum = "", name]) => [`${previous}/${name}`, checksum]);
  } catch (error) {
    throw new Error(
      `${previous} has no readable release that this key has signed, so apt would lose the earlier versions. Name a copy with PREVIOUS=URL or PREVIOUS=DIRECTORY. For the first release, write PREVIOUS=none.\n${error}`,
    );
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** @throws {Error} if a later release is published, as a patch of an older line would replace its executable and manual. */
export function requireNoLaterRelease(published: EarlierPackages, version: string): void {
  const numberOf = (each: string) => each.replace(/~.*/, "");
  const later = published.find(([url]) => Bun.semver.order(numberOf(versionOf(url)), numberOf(version)) > 0);
  if (later !== undefined)
    throw new Error(
      `${later[0]} is published already, and ${version} would take the place of that later release. Release from the branch of the newest line, with a higher version.`,
    );
}

/** Returns the packages from that version on, or all for "". @throws {Error} if none has that version. */
export function fromVersion(all: EarlierPackages, oldest: string): EarlierPackages {
  if (oldest === "") return all;
  if (!all.some(([url]) => versionOf(url) === oldest))
    throw new Error(`OLDEST is '${oldest}'. Name a version that the previous release's directory has.`);
  const compare = 'if dpkg --compare-versions "$0" ge "$1"; then echo kept; fi';
  return all.filter(([url]) => run(["sh", "-c", compare, versionOf(url), oldest]) !== "");
}

/** @throws {Error} if a package is missing or changed, or the directory has other bytes under its name. */
export function downloadPackages(packages: EarlierPackages, directory: string): void {
  for (const [url, checksum] of packages) {
    const file = join(directory, basename(url));
    if (!existsSync(file)) run([...CURL, "-o", file, url]);
    else if (sha256Of(file) !== checksum)
      throw new Error(`${url} is published already, with other contents. Give this release a new version.`);
    if (sha256Of(file) !== checksum)
      throw new Error(`${url} lacks the signed checksum. Name an intact copy with PREVIOUS=DIRECTORY.`);
  }
}
