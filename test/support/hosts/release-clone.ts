/** Clones in which a test runs `make release` and `make package`, which would otherwise replace the binary that other tests are running. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { version } from "../../../package.json";
import { filesIn, run } from "../../../src/packaging/package-tree.ts";
import { patchedTagOf } from "../../../src/packaging/release/patch-release.ts";
import { installGenerator, isGeneratorInstalled } from "../../../src/packaging/site/generator.ts";
import { listFiles, ROOT } from "../source-tree.ts";
import { bareEnvironment, type Run } from "../tested-binary.ts";

const ARM64_BUN = ".tools/arm64/package/bin/bun";
const PROGRAMS = ["minisign", "gpg", "apt-ftparchive", "rpmbuild"];
/** What a clone would download. Tests have no network. */
const DOWNLOADS = ["node_modules", ".tools/node_modules", ".tools/arm64", ".tools/site", ".tools/notices"];
export const GIT_IDENTITY = ["-c", "user.name=test", "-c", "user.email=test@localhost"];
export const COMMIT_SECONDS = 1_700_000_000;

/** For the runner. */
export function prepareRelease(): void {
  run(["make", "--silent", ARM64_BUN], ROOT);
  installGenerator();
}

/** Null: a release can be made here. */
export function whyNoRelease(): string | null {
  const missing = PROGRAMS.find((program) => Bun.which(program) === null);
  if (missing !== undefined) return `${missing} is not installed`;
  if (process.arch !== "x64") return "releases are made on x86-64";
  return existsSync(join(ROOT, ARM64_BUN)) && isGeneratorInstalled() ? null : "its downloads are missing";
}

export class ReleaseClone {
  readonly directory: string;
  /** Shell commands that set up the surroundings of whoever works in it. */
  readonly #profile: string;

  private constructor(directory: string, profile: string) {
    this.directory = directory;
    this.#profile = profile;
    mkdirSync(directory, { recursive: true });
  }

  /** A repository whose only commit has the files of this one, as they are now. */
  static async ofSources(directory: string, profile: string): Promise<ReleaseClone> {
    const clone = new ReleaseClone(directory, profile);
    for (const { path, absolutePath } of listFiles().filter((file) => file.path !== ".git"))
      cpSync(absolutePath, join(directory, path));
    const commit = `GIT_COMMITTER_DATE='${COMMIT_SECONDS} +0000' git ${GIT_IDENTITY.join(" ")} commit -qm sources`;
    await clone.succeed(`git init -q && git add -A && ${commit}`);
    // On a release's branch, `make release` needs that tag, and this repository has no history.
    const patched = patchedTagOf(version);
    if (patched !== null) await clone.succeed(`git tag ${patched}`);
    clone.#setUp(1_000_000_000);
    return clone;
  }

  async cloneTo(directory: string, profile: string): Promise<ReleaseClone> {
    const clone = new ReleaseClone(directory, profile);
    await clone.succeed('git clone -q "$ORIGIN" .', { ORIGIN: this.directory });
    clone.#setUp(1_100_000_000);
    return clone;
  }

  async run(script: string, variables: Readonly<Record<string, string>> = {}): Promise<Run> {
    const child = Bun.spawn(["bash", "-ec", `${this.#profile}\n${script}`], {
      cwd: this.directory,
      env: { ...bareEnvironment(), HOME: "/nonexistent", ...variables },
      stdio: ["ignore", "pipe", "pipe"],
    });
    const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    return { exitCode: await child.exited, stdout, stderr };
  }

  /** @returns what it prints. @throws {Error} if it fails. */
  async succeed(script: string, variables: Readonly<Record<string, string>> = {}): Promise<string> {
    const { exitCode, stdout, stderr } = await this.run(script, variables);
    if (exitCode !== 0) throw new Error(`${script} ended with ${exitCode}: ${stdout}${stderr}`);
    return stdout;
  }

  /**
   * Dates the sources before the downloads, so that make takes those for current. The downloads are mounted, because the bundler would see
   * through a link to their real path. What a build writes there stays in the test's enclosure.
   */
  #setUp(seconds: number): void {
    const stamp = `.tools/bun-${Bun.version}.stamp`;
    mkdirSync(join(this.directory, ".tools"));
    writeFileSync(join(this.directory, stamp), "");
    for (const path of filesIn(this.directory).filter((each) => !each.startsWith(".git/")))
      utimesSync(join(this.directory, path), seconds, seconds);
    for (const path of DOWNLOADS) {
      const layers = mkdtempSync("/tmp/guacamole-layers-");
      for (const name of ["changes", "work"]) mkdirSync(join(layers, name));
      const options = `lowerdir=${path},upperdir=${layers}/changes,workdir=${layers}/work`;
      run(
        ["mount", "-n", "--mkdir", "-t", "overlay", "-o", options, "overlay", join(this.directory, path)],
        ROOT,
      );
    }
  }
}
