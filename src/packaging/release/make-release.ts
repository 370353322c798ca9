/**
 * Implements `make release`, which passes each of its variables with the prefix `RELEASE_`. The Makefile
 * checks the tests, and builds the packages and the images, between the two steps.
 *
 * Usage: `make-release.ts check|assemble VERSION`
 */
import { cpSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { endpointsOf, type Services } from "../../api/server/endpoints.ts";
import { describeApi } from "../../api/server/openapi.ts";
import { manifestAt } from "../dependencies.ts";
import { type Files, normalizeTree, run, write, writeChecksums } from "../package-tree.ts";
import { fillManualPage, parseRegistry } from "../released-names.ts";
import { makeSite } from "../site/make-site.ts";
import { aptSources, writeAptRepository } from "./apt-repository.ts";
import {
  downloadPackages,
  type EarlierPackages,
  fromVersion,
  listPackages,
  requireNoLaterRelease,
} from "./earlier-packages.ts";
import { moveImageArchives } from "./image-archives.ts";
import { notesOf, type Release, TRIAL_NOTICE } from "./notes.ts";
import { requireCompatiblePatch } from "./patch-release.ts";
import {
  parseAddress,
  parseKeyDirectory,
  parsePrevious,
  parseUntested,
  ROOT,
  requireCleanCommit,
  requireCountableHistory,
  requirePrograms,
  runTarget,
} from "./release-inputs.ts";
import { checkKey, type PublicKeys, signWithMinisign } from "./signing-key.ts";
import { specFileSchema } from "./spec-schema.ts";

const PACKAGES = join(ROOT, "dist/packages");
const IMAGES = join(ROOT, "dist/images");
const OUTPUT = join(ROOT, "dist/release");

function main([step, version = ""]: readonly string[]): void {
  const isTrial = parseUntested(process.env["RELEASE_UNTESTED"] ?? "");
  const address = parseAddress(process.env["RELEASE_ADDRESS"] ?? "", isTrial);
  const registry = parseRegistry(process.env["RELEASE_REGISTRY"] ?? "");
  const key = parseKeyDirectory(process.env["RELEASE_KEY"] ?? "");
  if (process.arch !== "x64")
    throw new Error("Only an x86-64 machine compiles both executables. Run it on one.");
  requirePrograms("git", "minisign", "gpg", "gpg-agent", "apt-ftparchive", "dpkg-deb", "rpmbuild");
  requirePrograms("podman", "curl");
  const release = { version, commit: requireCleanCommit(), address, registry, isTrial };
  if (!isTrial) requireCountableHistory(version);
  requireCompatiblePatch(version, ROOT);
  const notes = notesOf(readFileSync(join(ROOT, "CHANGELOG.md"), "utf8"), release);
  const publicKeys = checkKey(key);
  const previous = parsePrevious(process.env["RELEASE_PREVIOUS"] ?? "", address);
  const listed = previous === null ? [] : listPackages(previous, key);
  requireNoLaterRelease(listed, version);
  const earlier = fromVersion(listed, process.env["RELEASE_OLDEST"] ?? "");
  if (step === "check") return;
  requireBuiltFrom(release.commit);
  assemble(release, key, earlier, [
    ["RELEASE-NOTES.md", notes],
    ...installationFiles(release, publicKeys),
    ...descriptions(),
  ]);
  process.stdout.write(`release: dist/release has guacamole ${version}. Serve it at ${address}\n`);
  process.stdout.write(`release: Push its images to ${registry}\n`);
  for (const [url] of earlier) process.stdout.write(`release: It keeps ${url}\n`);
  if (isTrial) process.stdout.write(`release: ${TRIAL_NOTICE}\n`);
}

function requireBuiltFrom(commit: string): void {
  const build = run([join(PACKAGES, "guacamole-linux-amd64"), "version"]).trim();
  if (!build.endsWith(`(${commit.slice(0, 12)})`))
    throw new Error(
      `The executable is ${build}, so the clone has changed during the build. Run 'make release' again.`,
    );
}

/** Replaces `dist/release` only by a directory that is complete and signed. */
function assemble(release: Release, key: string, earlier: EarlierPackages, files: Files): void {
  const { version, commit, address, registry } = release;
  const unfinished = `${OUTPUT}.unfinished`;
  rmSync(unfinished, { recursive: true, force: true });
  try {
    cpSync(PACKAGES, unfinished, { recursive: true });
    rmSync(join(unfinished, "SHA256SUMS"));
    for (const [path, content] of files) write(join(unfinished, path), content);
    downloadPackages(earlier, unfinished);
    moveImageArchives(IMAGES, unfinished);
    writeAptRepository(unfinished, key);
    const fill = (text: string) => fillManualPage(text, address, version, registry);
    makeSite(ROOT, join(unfinished, "manual"), new URL(`${address}/manual/`).pathname, fill);
    writeChecksums(unfinished);
    signWithMinisign(key, join(unfinished, "SHA256SUMS"), `guacamole ${version}, commit ${commit}`);
    normalizeTree(unfinished);
    rmSync(OUTPUT, { recursive: true, force: true });
    renameSync(unfinished, OUTPUT);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

function installationFiles({ address, isTrial }: Release, { minisign, openPgp }: PublicKeys): Files {
  const [, publicKey = ""] = minisign.split(/\r?\n/);
  const script = readFileSync(join(import.meta.dir, "install.sh"), "utf8");
  return [
    ["install.sh", script.replace("@ADDRESS@", address).replace("@PUBLIC_KEY@", publicKey)],
    ["guacamole.sources", aptSources(address, openPgp)],
    ["guacamole.asc", openPgp],
    ["minisign.pub", minisign],
    ...(isTrial ? [["UNTESTED", `${TRIAL_NOTICE}\n`] as const] : []),
  ];
}

/** Returns the files that describe the executables: their API and their spec. */
function descriptions(): Files {
  const json = (document: object) => `${JSON.stringify(document, null, 2)}\n`;
  // Only the endpoints' declarations are read, so no service has to run.
  const endpoints = endpointsOf({ auditor: {} } as Services);
  return [
    ["openapi.json", json(describeApi(endpoints, manifestAt(ROOT).version))],
    ["spec.schema.json", json(specFileSchema())],
  ];
}

runTarget("release", () => main(process.argv.slice(2)));
