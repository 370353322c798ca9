/** Runs tests in lanes and keeps the count. Each run that was asked for is in it: one that is cut short or not begun has failed. */

import { runBunTest, type Surroundings } from "./bun-test.ts";
import type { Clone } from "./open-clone.ts";
import { type Lanes, shareOut, type TestRun } from "./parts.ts";
import { add, type Counts, closingLine, NOTHING } from "./test-report.ts";

/** How a run has ended. */
export interface Ended {
  readonly counts: Counts;
  readonly seconds: number;
  readonly isInterrupted: boolean;
}

export interface TallySettings extends Omit<Surroundings, "clone" | "hear"> {
  readonly cloneOf: (run: TestRun) => Clone;
  readonly write: (text: string) => void;
  readonly onEnded?: (run: TestRun, ended: Ended) => void;
}

export class Tally {
  counts: Counts = NOTHING;
  readonly #stories: string[] = [];
  readonly #settings: TallySettings;

  constructor(settings: TallySettings) {
    this.#settings = settings;
  }

  async run(lanes: Lanes): Promise<void> {
    const isShown = lanes.flat().length === 1;
    await Promise.all(
      shareOut(lanes).map(async (lane) => {
        for (const run of lane) {
          if (this.#settings.stop.aborted) this.fail(`${run.path}: not begun`);
          else await this.#runOne(run, isShown).catch((error) => this.fail(`${run.path}: ${error}`));
        }
      }),
    );
  }

  /** Counts a failure that is no test's. */
  fail(what: string): void {
    this.counts = add(this.counts, { ...NOTHING, failed: 1 });
    this.#stories.push(`FAILED ${what}`);
    this.#settings.write(`tests: FAILED ${what}\n`);
  }

  /** The first failure is the likeliest cause of the others, and only one fits into ten lines. */
  tellFirstFailure(): void {
    const [first, ...more] = this.#stories;
    this.#settings.write(first === undefined ? "\n" : `\n${first}\n`);
    if (more.length > 0) this.#settings.write(`and ${more.length} more, above\n`);
  }

  async #runOne(run: TestRun, isShown: boolean): Promise<void> {
    const { cloneOf, write, onEnded, ...surroundings } = this.#settings;
    const hear = (text: string): void => (isShown ? write(text) : undefined);
    const beganMs = performance.now();
    const outcome = await runBunTest(run, { ...surroundings, clone: cloneOf(run), hear });
    const { counts, stories, output, cpuSeconds } = outcome;
    this.counts = add(this.counts, counts);
    this.#stories.push(...stories);
    if (counts.failed > 0) write(`\n${isShown ? "" : output}\n${stories.join("\n")}\n`);
    const seconds = Math.round((performance.now() - beganMs) / 1_000);
    onEnded?.(run, { counts, seconds, isInterrupted: surroundings.stop.aborted });
    write(`tests: ${run.path}: ${closingLine(counts)} (${seconds} s, ${cpuSeconds} s of processor time)\n`);
  }
}
