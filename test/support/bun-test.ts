/** One run of `bun test`, in an enclosure where the machine allows one. */

import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Enclose } from "./enclosure.ts";
import { TEST_MS_MAX, WAIT_MS_MAX } from "./limits.ts";
import type { Clone } from "./open-clone.ts";
import type { TestRun } from "./parts.ts";
import { ROOT } from "./source-tree.ts";
import {
  type Counts,
  commandToRepeat,
  countOutput,
  judgeRun,
  storiesOf,
  storyOutsideTests,
} from "./test-report.ts";

/** For as long a run may say nothing: longer than its longest test, whose end it says. What is silent then has hung. */
const SILENCE_MS_MAX = TEST_MS_MAX + WAIT_MS_MAX;
const REPORTS = join(ROOT, ".tools/reports");

export interface Surroundings {
  /** Null: the machine allows none. */
  readonly enclose: Enclose | null;
  /** Where the sources lie that it runs. */
  readonly clone: Clone;
  /** Whether what it says is shown as it comes. */
  readonly isShown: boolean;
  /** Ends it before it is through. */
  readonly stop: AbortSignal;
}

export interface Outcome {
  readonly counts: Counts;
  /** What failed, why, and how to run it again. At least one, if anything failed. */
  readonly stories: readonly string[];
  /** What was not shown as it came. */
  readonly output: string;
  /** It was told to end before it was through: the counts are of what was seen until then. */
  readonly isCut: boolean;
  /** What it and all that it started took of the processors. */
  readonly cpuSeconds: number;
}

export async function runBunTest(run: TestRun, surroundings: Surroundings): Promise<Outcome> {
  const { clone, enclose, isShown, stop } = surroundings;
  mkdirSync(REPORTS, { recursive: true });
  const reportFile = join(REPORTS, `${process.pid}-${Bun.hash(JSON.stringify(run)).toString(36)}.xml`);
  const command = [
    clone.locate(process.execPath),
    "test",
    // With the dot it is a path; without it a filter that other folders could match too.
    `./${run.path.replace(/^\.\//, "")}`,
    `--timeout=${TEST_MS_MAX}`,
    ...(run.only === undefined ? [] : [`--test-name-pattern=${run.only}`]),
    "--reporter=junit",
    `--reporter-outfile=${reportFile}`,
  ];
  const child = Bun.spawn([...(enclose?.(command, [ROOT, clone.directory]) ?? command)], {
    cwd: clone.directory,
    env: { ...process.env, ...binaryIn(clone), ...run.environment },
    stdio: ["ignore", "pipe", "pipe"],
  });
  // Nothing in an enclosure has to be told: it is gone. Without one, the tests remove what they made.
  const end = (): void => child.kill(enclose === null ? "SIGTERM" : "SIGKILL");
  stop.addEventListener("abort", end);
  if (stop.aborted) end();
  const output = await listen(child, isShown);
  await child.exited;
  stop.removeEventListener("abort", end);
  const report = readReport(reportFile);
  const cpuSeconds = Math.round(Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1_000_000);
  if (stop.aborted && report === null)
    return {
      counts: countOutput(output),
      stories: [],
      output: isShown ? "" : output,
      isCut: true,
      cpuSeconds,
    };
  const counts = judgeRun(report, child.exitCode === 0);
  const ending = counts.failed === 0 ? "" : describeEnd(run, child);
  const told = storiesOf(report ?? "");
  const stories = told.length === 0 && counts.failed > 0 ? [storyOutsideTests(ending, output)] : told;
  return {
    // The report calls skipped what the pattern left out, too.
    counts: run.only === undefined ? counts : { ...counts, skipped: countOutput(output).skipped },
    stories: stories.map((story) => `${story}\nagain: ${commandToRepeat(run, story, output)}`),
    output: `${isShown ? "" : output}${ending}`,
    isCut: false,
    cpuSeconds,
  };
}

function describeEnd({ path }: TestRun, { exitCode, signalCode }: Bun.Subprocess): string {
  const how = signalCode === null ? `exit code ${exitCode}` : `${signalCode} (crashed, or hung)`;
  return `${path}: bun test ended with ${how}\n`;
}

function binaryIn(clone: Clone): Readonly<Record<string, string>> {
  const binary = process.env["TESTED_BINARY"];
  return binary === undefined ? {} : { TESTED_BINARY: clone.locate(binary) };
}

/** Reads what a run says until it ends, and ends it once it has hung. */
async function listen(run: Bun.Subprocess<"ignore", "pipe", "pipe">, isShown: boolean): Promise<string> {
  const said: string[] = [];
  const hang = setTimeout(() => run.kill("SIGKILL"), SILENCE_MS_MAX);
  const read = async (stream: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<void> => {
    const decoder = new TextDecoder();
    for await (const chunk of stream) {
      hang.refresh();
      const text = decoder.decode(chunk, { stream: true });
      said.push(text);
      if (isShown) process.stdout.write(text);
    }
  };
  await Promise.all([read(run.stdout), read(run.stderr)]);
  clearTimeout(hang);
  return said.join("");
}

/** Null: none was written. */
function readReport(file: string): string | null {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
    throw error;
  } finally {
    rmSync(file, { force: true });
  }
}
