/** Works off a queue of runs, several at a time, and keeps the count. Each run that was asked for is in it: one that is cut short or not begun has failed. */

import { runBunTest, type Surroundings } from "./bun-test.ts";
import type { Clone } from "./open-clone.ts";
import type { Runs, TestRun } from "./runs.ts";
import { add, type Counts, closingLine, NOTHING } from "./test-report.ts";

/** How a run has ended. */
export interface Ended {
  readonly counts: Counts;
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly isInterrupted: boolean;
}

/** Returns a listener for `onEnded` that passes on the sum of these runs when the last of them has ended. It ignores other runs. */
export function whenAllHaveEnded(
  runs: Runs,
  tell: (sum: Ended) => void,
): (run: TestRun, ended: Ended) => void {
  const waiting = new Set(runs);
  let sum: Ended = { counts: NOTHING, seconds: 0, cpuSeconds: 0, isInterrupted: false };
  return (run, ended) => {
    if (!waiting.delete(run)) return;
    sum = {
      counts: add(sum.counts, ended.counts),
      seconds: sum.seconds + ended.seconds,
      cpuSeconds: sum.cpuSeconds + ended.cpuSeconds,
      isInterrupted: sum.isInterrupted || ended.isInterrupted,
    };
    if (waiting.size === 0) tell(sum);
  };
}

export interface TallySettings extends Omit<Surroundings, "clone" | "hear"> {
  readonly cloneOf: (run: TestRun) => Clone;
  readonly write: (text: string) => void;
  /** A later run goes on with what an interruption has left, and a table counts it. So it is not reported file by file. */
  readonly isResumable?: boolean;
  readonly onEnded?: (run: TestRun, ended: Ended) => void;
}

export class Tally {
  counts: Counts = NOTHING;
  cpuSeconds = 0;
  readonly #stories: string[] = [];
  readonly #skips: string[] = [];
  readonly #settings: TallySettings;

  constructor(settings: TallySettings) {
    this.#settings = settings;
  }

  /** Begins the runs in their order, with `jobs` of them under way at once. Those that need all cores follow, one at a time. */
  async run(runs: Runs, jobs: number): Promise<void> {
    const sharing = runs.filter(({ needsAllCores }) => !needsAllCores);
    const alone = runs.filter(({ needsAllCores }) => needsAllCores);
    await this.#workOff(sharing, jobs);
    await this.#workOff(alone, 1);
  }

  /** Only a run that is alone shows its output as it comes. */
  async #workOff(runs: Runs, jobs: number): Promise<void> {
    const isShown = jobs === 1 || runs.length === 1;
    const waiting = [...runs];
    const work = async (): Promise<void> => {
      while (!this.#settings.stop.aborted) {
        const run = waiting.shift();
        if (run === undefined) return;
        await this.#runOne(run, isShown).catch((error) => this.fail(`${run.path}: ${error}`));
      }
    };
    await Promise.all(Array.from({ length: jobs }, work));
    if (!this.#settings.isResumable) for (const { path } of waiting) this.fail(`${path}: not begun`);
  }

  /** Counts a failure that is no test's. */
  fail(what: string): void {
    this.counts = add(this.counts, { ...NOTHING, failed: 1 });
    this.#stories.push(`FAILED ${what}`);
    this.#settings.write(`tests: FAILED ${what}\n`);
  }

  /** Prints one line for each file and reason. */
  tellSkipped(): void {
    for (const [skip, { length }] of Map.groupBy(this.#skips.toSorted(), (each) => each))
      this.#settings.write(`tests: skipped ${length} in ${skip}\n`);
  }

  /** The first failure is the likeliest cause of the others, and only one fits into ten lines. */
  tellFirstFailure(): void {
    const [first, ...more] = this.#stories;
    this.#settings.write(first === undefined ? "\n" : `\n${first}\n`);
    if (more.length > 0) this.#settings.write(`and ${more.length} more, above\n`);
  }

  async #runOne(run: TestRun, isShown: boolean): Promise<void> {
    const { cloneOf, write, onEnded, isResumable: _, ...surroundings } = this.#settings;
    const hear = (text: string): void => (isShown ? write(text) : undefined);
    const beganMs = performance.now();
    const outcome = await runBunTest(run, { ...surroundings, clone: cloneOf(run), hear });
    const { counts, stories, skips, output, cpuSeconds } = outcome;
    this.counts = add(this.counts, counts);
    this.cpuSeconds += cpuSeconds;
    this.#skips.push(...skips);
    this.#stories.push(...stories);
    if (counts.failed > 0) write(`\n${isShown ? "" : output}\n${stories.join("\n")}\n`);
    const seconds = Math.round((performance.now() - beganMs) / 1_000);
    onEnded?.(run, { counts, seconds, cpuSeconds, isInterrupted: surroundings.stop.aborted });
    write(`tests: ${run.path}: ${closingLine(counts)} (${seconds} s, ${cpuSeconds} s of processor time)\n`);
  }
}
