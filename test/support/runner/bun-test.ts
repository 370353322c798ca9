/** One run of `bun test`, in an enclosure where the machine allows one. */

import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { wantedPgBackRest } from "../backup/later-pgbackrest.ts";
import { HANG_MS, TEST_MS_MAX } from "../limits.ts";
import { ROOT } from "../source-tree.ts";
import type { Enclose } from "./enclosure.ts";
import { needsDebian, startsServers } from "./needs.ts";
import type { Clone } from "./open-clone.ts";
import type { ShareProcessors } from "./processor-shares.ts";
import { filesOf, type TestRun } from "./runs.ts";
import { type Ending, isResult, judgeRun, type Verdict } from "./test-report.ts";

/** For a run that was told to end, and for the rest of the output of one that has. */
const GRACE_MS = 20_000;
const REPORTS = join(ROOT, ".tools/reports");
/** Either changes or hides the lines by which Bun says that a test has ended. */
const PLAIN_RESULTS = { AGENT: "0", FORCE_COLOR: undefined };

export interface Surroundings {
  /** Null: the machine allows none. */
  readonly enclose: Enclose | null;
  readonly shareProcessors?: ShareProcessors;
  /** Where the sources lie that it runs. */
  readonly clone: Clone;
  /** Gets what it says, as it comes. */
  readonly hear: (text: string) => void;
  /** Ends it before it is through. */
  readonly stop: AbortSignal;
  /** False: the machine has all that tests need, and one that is skipped has failed. */
  readonly maySkip: boolean;
}

export interface Outcome extends Verdict {
  readonly output: string;
  /** What it and all that it started took of the processors. */
  readonly cpuSeconds: number;
}

type Child = Bun.Subprocess<"ignore", "pipe", "pipe">;

export async function runBunTest(run: TestRun, surroundings: Surroundings): Promise<Outcome> {
  const { clone, enclose, shareProcessors, maySkip } = surroundings;
  mkdirSync(REPORTS, { recursive: true });
  // No report that an earlier run has left can be taken for this one's.
  const reportFile = join(REPORTS, `${crypto.randomUUID()}.xml`);
  const command = [
    clone.locate(process.execPath),
    "test",
    // With the dot it is a path; without it a filter that other folders could match too.
    ...(run.without === undefined ? [run.path] : filesOf(run)).map(
      (path) => `./${path.replace(/^\.\//, "")}`,
    ),
    `--timeout=${TEST_MS_MAX}`,
    "--reporter=junit",
    `--reporter-outfile=${reportFile}`,
  ];
  const share = shareProcessors?.(startsServers(run) || needsDebian(run) ? "servers" : "computing") ?? [];
  const child = Bun.spawn([...share, ...(enclose?.(command, [ROOT, clone.directory]) ?? command)], {
    cwd: clone.directory,
    env: {
      ...process.env,
      ...PLAIN_RESULTS,
      ...binaryIn(clone),
      ...pgBackRestIn(clone, run),
      ...run.environment,
    },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const { output, ending } = await watch(child, surroundings);
  return {
    ...judgeRun(run, { report: readReport(reportFile), output, ending }, maySkip),
    output,
    cpuSeconds: Math.round(Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1_000_000),
  };
}

function pgBackRestIn({ directory }: Clone, run: TestRun): Readonly<Record<string, string>> {
  const wanted = wantedPgBackRest({ ...process.env, ...run.environment });
  return wanted === null ? {} : { PATH: `${join(directory, wanted)}:${process.env["PATH"]}` };
}

function binaryIn(clone: Clone): Readonly<Record<string, string>> {
  const binary = process.env["TESTED_BINARY"];
  return binary === undefined ? {} : { TESTED_BINARY: clone.locate(binary) };
}

/** Reads what a run says until it ends. It is ended once none of its tests has for too long, however much it says. */
async function watch(
  child: Child,
  { enclose, hear, stop }: Surroundings,
): Promise<{ readonly output: string; readonly ending: Ending }> {
  let cut: Ending | null = null;
  let timer: Timer | undefined;
  const after = (ms: number, act: () => void): void => {
    clearTimeout(timer);
    timer = setTimeout(act, ms);
  };
  const end = (why: Ending): void => {
    cut ??= why;
    // Nothing in an enclosure has to be told: it is gone. Without one, the tests remove what they made.
    child.kill(enclose === null ? "SIGTERM" : "SIGKILL");
    after(GRACE_MS, () => child.kill("SIGKILL"));
  };
  const awaitResult = (): void => after(HANG_MS, () => end({ kind: "hung", ms: HANG_MS }));
  const interrupt = (): void => end({ kind: "interrupted" });
  awaitResult();
  stop.addEventListener("abort", interrupt);
  if (stop.aborted) interrupt();

  const said: string[] = [];
  const readers = [child.stdout.getReader(), child.stderr.getReader()];
  const reading = Promise.all(
    readers.map(async (reader) => {
      const decoder = new TextDecoder();
      for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
        const text = decoder.decode(chunk.value, { stream: true });
        const isRunning = cut === null && child.exitCode === null && child.signalCode === null;
        if (isRunning && text.split("\n").some(isResult)) awaitResult();
        said.push(text);
        hear(text);
      }
    }),
  );
  await child.exited;
  stop.removeEventListener("abort", interrupt);
  // Without an enclosure, something that a test has left running may hold the pipes open for ever.
  after(GRACE_MS, () => void Promise.all(readers.map((reader) => reader.cancel())));
  await reading;
  clearTimeout(timer);
  return {
    output: said.join(""),
    ending: cut ?? { kind: "exited", with: child.signalCode ?? child.exitCode },
  };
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
