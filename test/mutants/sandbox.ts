/** A copy of the repository in which mutated sources may lie, and the runs of `bun test` in it. */

import { chmodSync, cpSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../support/source-tree.ts";

export interface Selection {
  readonly files: readonly string[];
  /** As Bun prints them. Null: all tests of the files. */
  readonly names: readonly string[] | null;
  readonly environment?: Readonly<Record<string, string>>;
  /** How long the tests took without a mutant. */
  readonly ms: number;
}

export interface Ending {
  readonly verdict: "passed" | "failed" | "timed out";
  readonly output: string;
  readonly cpuMs: number;
}

/** Bun then prints a line for each test, and works on one core. */
const PLAIN = { AGENT: "0", FORCE_COLOR: undefined, BUN_JSC_numberOfGCMarkers: "1" };
const LINKED: readonly string[] = ["node_modules", ".tools"];
const LEFT_OUT: readonly string[] = [".git", "dist", "coverage"];

export class Sandbox implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), "mutants-"));
  /** What all runs have taken of the processors. */
  cpuMs = 0;

  constructor() {
    for (const name of readdirSync(ROOT).filter((each) => !LEFT_OUT.includes(each))) {
      if (LINKED.includes(name)) symlinkSync(join(ROOT, name), join(this.directory, name));
      else cpSync(join(ROOT, name), join(this.directory, name), { recursive: true });
    }
  }

  write(path: string, text: string): void {
    writeFileSync(join(this.directory, path), text);
  }

  /** Runs tests until the first one fails. */
  async run({ files, names, environment, ms }: Selection, variables = {}): Promise<Ending> {
    // A test that is cut short leaves its files behind.
    const scratch = mkdtempSync(join(tmpdir(), "m"));
    chmodSync(scratch, 0o755);
    const limitMs = Math.ceil(3000 + 5 * ms);
    const child = Bun.spawn(
      [
        // An endless loop is told by its processor time, which a busy machine does not stretch.
        ...["prlimit", `--cpu=${Math.ceil(limitMs / 1000)}`, "--core=0"],
        ...[
          process.execPath,
          "test",
          "--preload=./test/mutants/preload.ts",
          "--bail",
          `--timeout=${2 * limitMs}`,
        ],
        ...(names === null ? [] : [`--test-name-pattern=^ ?(?:${names.map(patternOf).join("|")})$`]),
        ...files.map((file) => `./${file}`),
      ],
      {
        cwd: this.directory,
        env: { ...process.env, ...PLAIN, TMPDIR: scratch, ...environment, ...variables },
        stdio: ["ignore", "ignore", Bun.file(`${scratch}.log`)],
        timeout: 20 * limitMs,
        killSignal: "SIGKILL",
      },
    );
    await child.exited;
    const output = await Bun.file(`${scratch}.log`).text();
    for (const path of [scratch, `${scratch}.log`]) rmSync(path, { recursive: true, force: true });
    const cpuMs = Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1000;
    this.cpuMs += cpuMs;
    if (child.exitCode === 0) return { verdict: "passed", output, cpuMs };
    const isEndless = child.signalCode !== null || /Hit count limit reached|timed out after/.test(output);
    return { verdict: isEndless ? "timed out" : "failed", output, cpuMs };
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** The names of the tests that have passed or failed, in their order. */
export function namesIn(output: string, result: "pass" | "fail"): readonly string[] {
  const lines = output.matchAll(new RegExp(`^\\(${result}\\) (.*?)(?: \\[[\\d.]+m?s\\])?$`, "gm"));
  return [...lines].map(([, name]) => name ?? "");
}

/** Bun prints " > " between a group's name and a test's, but matches a pattern against a blank there. */
function patternOf(name: string): string {
  const pattern = name.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&").replaceAll(" > ", " (?:> )?");
  // A name that shows an object has several lines, of which only the first is known.
  return /[{[]$/.test(name) ? `${pattern}[\\s\\S]*` : pattern;
}
