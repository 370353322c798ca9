/** Real runs of `bun test` that end in every way but well: none of them may count as passed. */

import { afterEach, beforeEach, describe, expect, jest, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HANG_MS } from "../../support/limits.ts";
import { findEnclosure } from "../../support/runner/enclosure.ts";
import { ownClone } from "../../support/runner/open-clone.ts";
import type { TestRun } from "../../support/runner/runs.ts";
import { Tally, type TallySettings } from "../../support/runner/tally.ts";
import { closingLine } from "../../support/runner/test-report.ts";

const found = findEnclosure();
const enclose = "refusal" in found ? null : found.enclose;
const GOOD = 'test("is well", () => {});';
const MINUTE_MS = 60_000;

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "guacamole-tally-"));
});
afterEach(() => {
  jest.useRealTimers();
  rmSync(directory, { recursive: true });
});

function file(name: string, ...lines: readonly string[]): TestRun {
  const path = `${name}.test.ts`;
  writeFileSync(join(directory, path), ['import { describe, test } from "bun:test";', ...lines].join("\n"));
  return { path };
}

class Trial {
  said = "";
  jobs = 1;
  readonly interruption = new AbortController();
  readonly #tally: Tally;
  #wake = (): void => undefined;

  constructor(settings: Partial<TallySettings> = {}) {
    this.#tally = new Tally({
      enclose,
      cloneOf: () => ({ ...ownClone, directory }),
      stop: this.interruption.signal,
      maySkip: true,
      write: (text) => {
        this.said += text;
        this.#wake();
      },
      ...settings,
    });
  }

  /** @returns the closing line. */
  async run(...runs: readonly TestRun[]): Promise<string> {
    await this.#tally.run(runs, this.jobs);
    this.#tally.tellSkipped();
    return closingLine(this.#tally.counts);
  }

  /** From now on. It needs no timer, which may be faked. */
  async untilSaid(text: string): Promise<void> {
    const from = this.said.length;
    while (!this.said.includes(text, from))
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
  }
}

describe("a run that hangs", () => {
  const CHATTER = 'for (;;) { console.error("still here"); Bun.sleepSync(20); }';

  test("is ended and fails by name, however much it prints", async () => {
    jest.useFakeTimers();
    const trial = new Trial();
    const line = trial.run(file("loop", GOOD, `test("loops", () => { ${CHATTER} });`));
    await trial.untilSaid("still here");
    jest.advanceTimersByTime(HANG_MS - MINUTE_MS);
    await trial.untilSaid("still here");
    jest.advanceTimersByTime(MINUTE_MS);
    expect(await line).toBe("1 passed, 1 failed");
    expect(trial.said).toMatch(/FAILED loop.test.ts: hung: .*\n {2}in loop.test.ts, after \(pass\) is well/);
    expect(trial.said).toContain("again: make test-some TESTS=loop.test.ts");
  });

  test("is killed where it has no enclosure and does not listen", async () => {
    jest.useFakeTimers();
    const trial = new Trial({ enclose: null });
    const line = trial.run(file("deaf", 'process.on("SIGTERM", () => 0);', CHATTER));
    await trial.untilSaid("still here");
    jest.advanceTimersByTime(HANG_MS + MINUTE_MS);
    expect(await line).toBe("0 passed, 1 failed");
    expect(trial.said).toContain("in deaf.test.ts, before its first test had ended");
  });

  test("is not one whose tests end, however long they take together", async () => {
    jest.useFakeTimers();
    const trial = new Trial();
    const names = ["one", "two", "three"];
    const waits = (name: string) =>
      `test("${name}", async () => { console.error("in ${name}"); while (!(await Bun.file("${name}").exists())) await Bun.sleep(5); });`;
    const line = trial.run(file("slow", ...names.map(waits)));
    for (const name of names) {
      await trial.untilSaid(`in ${name}`);
      jest.advanceTimersByTime(HANG_MS - MINUTE_MS);
      writeFileSync(join(directory, name), "");
    }
    expect(await line).toBe("3 passed, 0 failed");
  });
});

test("an interrupted run fails with what it printed, and so does each that was not begun", async () => {
  const trial = new Trial();
  const wait =
    'test("waits", async () => { console.error("a clue"); await Bun.write("begun", ""); await Bun.sleep(1e9); });';
  const line = trial.run(file("cut", GOOD, wait), file("second", GOOD), file("third", GOOD));
  while (!(await Bun.file(join(directory, "begun")).exists())) await Bun.sleep(5);
  trial.interruption.abort();
  expect(await line).toBe("1 passed, 3 failed");
  expect(trial.said).toContain("a clue");
  expect(trial.said.match(/FAILED .*/g)).toEqual([
    "FAILED cut.test.ts: was interrupted",
    "FAILED second.test.ts: not begun",
    "FAILED third.test.ts: not begun",
  ]);
  expect(await trial.run(file("next-part", GOOD))).toBe("1 passed, 4 failed");
});

test("a job that is free takes the next run, while another one is still under way", async () => {
  const trial = new Trial();
  trial.jobs = 2;
  const waits =
    'test("waits", async () => { while (!(await Bun.file("last").exists())) await Bun.sleep(5); });';
  const last = 'test("ends the wait", async () => { await Bun.write("last", ""); });';
  expect(await trial.run(file("slow", waits), file("quick", GOOD), file("last", last))).toBe(
    "3 passed, 0 failed",
  );
});

test("a run that needs all cores begins when the others have ended, although a job is free", async () => {
  const steps: string[] = [];
  const trial = new Trial({
    cloneOf: ({ path }) => {
      steps.push(`begin ${path}`);
      return { ...ownClone, directory };
    },
    onEnded: ({ path }) => steps.push(`end ${path}`),
  });
  trial.jobs = 3;
  const alone = (name: string): TestRun => ({ ...file(name, GOOD), needsAllCores: true });
  expect(await trial.run(alone("a"), alone("b"), file("c", GOOD))).toBe("3 passed, 0 failed");
  expect(steps).toEqual(["c", "a", "b"].flatMap((name) => [`begin ${name}.test.ts`, `end ${name}.test.ts`]));
});

test("a run that leaves with exit code 0 before it is through fails", async () => {
  const run = file("leaves", GOOD, 'test("leaves", () => process.exit(0));', GOOD);
  expect(await new Trial().run(run)).toBe("1 passed, 1 failed");
});

test("a run that cannot be started fails, and the next one runs", async () => {
  const trial = new Trial({
    cloneOf: ({ path }) => ({
      ...ownClone,
      directory: path === "lost" ? join(directory, "gone") : directory,
    }),
  });
  expect(await trial.run({ path: "lost" }, file("next", GOOD))).toBe("1 passed, 1 failed");
});

describe("skipped tests", () => {
  const LACKING = `describe.skipIf(true)("hosts (there is no image)", () => { test("boot", () => {}); });`;

  test("are counted as such where the machine may lack something", async () => {
    expect(await new Trial().run(file("some", GOOD, LACKING))).toBe("1 passed, 0 failed, 1 skipped");
  });

  test("are listed at the end, by file and reason", async () => {
    const trial = new Trial();
    await trial.run(file("some", GOOD, LACKING, LACKING));
    expect(trial.said).toEndWith("tests: skipped 2 in some.test.ts: there is no image\n");
  });

  test("fail with their reason where it should lack nothing", async () => {
    const trial = new Trial({ maySkip: false });
    expect(await trial.run(file("some", GOOD, LACKING), file("all", LACKING))).toBe("1 passed, 2 failed");
    expect(trial.said).toMatch(/FAILED all.test.ts:2: skipped.*\n {2}hosts \(there is no image\) > boot/);
  });

  test("do not fail for what no package brings", async () => {
    const run = file("kernel", GOOD, 'test.skipIf(true)("listens (this kernel has no IPv6)", () => {});');
    expect(await new Trial({ maySkip: false }).run(run)).toBe("1 passed, 0 failed, 1 skipped");
  });
});
