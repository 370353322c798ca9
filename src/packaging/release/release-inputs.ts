/** Reads and checks what `make release` and `make release-key` were given, before anything is built. */
import { existsSync, realpathSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { run } from "../package-tree.ts";

export const ROOT = join(import.meta.dir, "../../..");

/** The address is written into a shell script and into apt's sources, so it has none of their special characters. */
const PLAIN_URL = /^https?:\/\/(?:[a-z0-9.-]+|\[[0-9a-f:]+\])(?::\d+)?(?:\/[\w.~-]+)*\/?$/i;

const DEBIAN_PACKAGE_BY_PROGRAM = {
  git: "git",
  minisign: "minisign",
  gpg: "gpg",
  "gpg-agent": "gpg-agent",
  "apt-ftparchive": "apt-utils",
  "dpkg-deb": "dpkg",
  rpmbuild: "rpm",
  podman: "podman",
  curl: "curl",
} as const;

/** @throws {Error} for any other value than 1, 0 and none. */
export function parseUntested(text: string): boolean {
  if (!["", "0", "1"].includes(text))
    throw new Error(`UNTESTED is '${text}'. Write UNTESTED=1, or leave it out.`);
  return text === "1";
}

/** Returns the address without a slash at its end. @throws {Error} if it is no plain URL. */
export function parseAddress(text: string, isTrial: boolean): string {
  if (!PLAIN_URL.test(text) || !URL.canParse(text))
    throw new Error(
      `ADDRESS is ${JSON.stringify(text)}, which is no plain URL. Write ADDRESS=https://HOST/PATH, with only letters, digits and . _ ~ - in the path.`,
    );
  const { protocol, href } = new URL(text);
  if (protocol !== "https:" && !isTrial)
    throw new Error("ADDRESS must begin with https://, because users get the public keys from there.");
  return href.replace(/\/$/, "");
}

/** Returns the URL of the previous release's directory, or null for the first release. */
export function parsePrevious(text: string, address: string): string | null {
  if (text === "none") return null;
  const url = /^(?:https?:\/\/|$)/.test(text) ? text || address : Bun.pathToFileURL(resolve(text)).href;
  return url.replace(/\/$/, "");
}

/** Returns the absolute path of the key's directory. @throws {Error} if there is none, or it is in the clone. */
export function parseKeyDirectory(text: string): string {
  if (text === "")
    throw new Error("KEY is missing. Write KEY=DIRECTORY, for a directory outside this clone.");
  // A shell does not expand the tilde in every `KEY=~/…`.
  if (text.startsWith("~")) throw new Error(`KEY is '${text}'. Write $HOME in place of the tilde.`);
  const directory = withoutLinks(resolve(text));
  if (`${directory}/`.startsWith(`${realpathSync(ROOT)}/`))
    throw new Error(
      `KEY is inside this clone, where it could be committed, published or deleted. Choose a directory outside ${ROOT}.`,
    );
  return directory;
}

function withoutLinks(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(withoutLinks(dirname(path)), basename(path));
}

/** @throws {Error} with the packages to install. */
export function requirePrograms(...programs: readonly (keyof typeof DEBIAN_PACKAGE_BY_PROGRAM)[]): void {
  const missing = programs.filter((program) => Bun.which(program) === null);
  const packages = missing.map((program) => DEBIAN_PACKAGE_BY_PROGRAM[program]).join(" ");
  if (missing.length > 0)
    throw new Error(
      `These programs are missing: ${missing.join(", ")}. On Debian, run 'apt-get install ${packages}'.`,
    );
}

/** Returns the hash of the commit that is checked out. @throws {Error} if the files differ from that commit. */
export function requireCleanCommit(): string {
  const changes = run(["git", "status", "--porcelain", "--untracked-files=normal"], ROOT);
  if (changes !== "")
    throw new Error(
      `These files are not committed, so nobody could rebuild the release:\n${changes}Commit them, or run 'git stash --include-untracked'.`,
    );
  return run(["git", "rev-parse", "HEAD"], ROOT).trim();
}

/** @throws {Error} if the version has a number of commits that this clone cannot count. */
export function requireCountableHistory(version: string): void {
  if (version.includes("~") && run(["git", "rev-parse", "--is-shallow-repository"], ROOT).trim() === "true")
    throw new Error(
      "This clone is shallow, so the version of a commit without its tag would sort wrongly. Run 'git fetch --unshallow --tags'.",
    );
}

/** Runs the script of a make target, and prints a failure without a stack trace. */
export function runTarget(target: string, work: () => void): void {
  // A signal must not end this process before it has removed its temporary files and stopped gpg's agent.
  // Ctrl-C also reaches the running tool, whose failure ends the work.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));
  try {
    work();
  } catch (error) {
    process.stderr.write(`make ${target}: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = 1;
  }
}
