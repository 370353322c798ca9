/** Tries one mutant against the tests that reach it, the most promising ones first. */

import type { TestRun } from "../support/runner/runs.ts";
import type { Reach, Test } from "./coverage.ts";
import type { Mutant } from "./mutate.ts";
import { type Ending, namesIn, type Sandbox, type Selection } from "./sandbox.ts";

export type Fate = "killed" | "timed out" | "survived";

/** Each round is one process. Most mutants fall in the first one, whose tests take this long together. */
const FIRST_ROUND_MS = 150;
/** The processor time after which a mutant has survived, unless the trial is thorough. */
const BUDGET_MS = 3000;
/** Linux limits an argument to 128 KiB. */
const NAME_BYTES_MAX = 60_000;
const SIMULATION_MS = 120_000;

export class Trials {
  readonly #sandbox: Sandbox;
  /** Null: the trials are not thorough. */
  readonly #simulations: readonly TestRun[] | null;
  /** The tests that have killed a mutant, each with the number of its last kill. Neighbouring mutants often fall to the same test. */
  readonly #killers = new Map<Test, number>();
  readonly #passesUnmutated = new Map<string, boolean>();
  #killCount = 0;

  constructor(sandbox: Sandbox, simulations: readonly TestRun[] | null) {
    this.#sandbox = sandbox;
    this.#simulations = simulations;
  }

  async try(mutant: Mutant, reaches: readonly Reach[]): Promise<Fate> {
    const hits = reaches.reduce((sum, each) => sum + each.hits, 0);
    const active = { __STRYKER_ACTIVE_MUTANT__: mutant.id };
    let left = this.#byPromise(reaches);
    const budgetMs = this.#simulations === null ? BUDGET_MS : Number.POSITIVE_INFINITY;
    let [expectedMs, spentMs] = [0, 0];
    while (left.length > 0 && spentMs < budgetMs) {
      // The tests were timed with counters, and perhaps on a busy machine, so they may be much faster now.
      const speedUp = Math.max(1, expectedMs / spentMs);
      const tests = firstWithin(left, spentMs === 0 ? FIRST_ROUND_MS : (budgetMs - spentMs) * speedUp);
      left = left.slice(tests.length);
      const ending = await this.#sandbox.run(selectionOf(tests), {
        ...active,
        MUTANT_HITS_MAX: String(10_000 + 100 * hits),
      });
      expectedMs += tests.reduce((sum, { ms }) => sum + ms, 0);
      spentMs += ending.cpuMs;
      if (ending.verdict === "passed") continue;
      if (await this.#isDueToMutant(ending, tests)) return fateOf(ending);
      // The test may need those before it in its file.
      const whole = { ...selectionOf(tests), names: null, ms: SIMULATION_MS };
      const again = await this.#sandbox.run(whole, active);
      if (again.verdict !== "passed" && (await this.#passes(whole))) return fateOf(again);
    }
    for (const { path, environment = {} } of this.#simulations ?? []) {
      const simulation = { files: [path], names: null, environment, ms: SIMULATION_MS };
      const ending = await this.#sandbox.run(simulation, active);
      if (ending.verdict !== "passed" && (await this.#passes(simulation))) return fateOf(ending);
    }
    return "survived";
  }

  #byPromise(reaches: readonly Reach[]): readonly Test[] {
    const tests = reaches.map(({ test }) => test);
    const lastKillOf = (test: Test): number => this.#killers.get(test) ?? 0;
    const recent = tests
      .filter((test) => lastKillOf(test) > 0 && test.ms < 500)
      .toSorted((one, other) => lastKillOf(other) - lastKillOf(one))
      .slice(0, 3);
    // A file whose tests reach the mutant often is probably about it, and its loading pays off for all of them.
    const counts = Map.groupBy(tests, ({ file }) => file);
    const costOf = ({ file, ms, loadMs, rank }: Test): number =>
      (ms + loadMs / (counts.get(file)?.length ?? 1)) * (rank === 0 ? 1 : 10);
    return [...new Set([...recent, ...tests.toSorted((one, other) => costOf(one) - costOf(other))])];
  }

  /** A failure counts only if the same test passes without the mutant. */
  async #isDueToMutant({ output }: Ending, tests: readonly Test[]): Promise<boolean> {
    const [failed] = namesIn(output, "fail");
    const killers = tests.filter(({ name }) => name === failed);
    this.#killCount += 1;
    for (const killer of killers) this.#killers.set(killer, this.#killCount);
    return this.#passes(selectionOf(killers.length > 0 ? killers : tests));
  }

  async #passes(selection: Selection): Promise<boolean> {
    const key = JSON.stringify([selection.files, selection.names]);
    if (!this.#passesUnmutated.has(key))
      this.#passesUnmutated.set(key, (await this.#sandbox.run(selection)).verdict === "passed");
    return this.#passesUnmutated.get(key) === true;
  }
}

function fateOf({ verdict }: Ending): Fate {
  return verdict === "failed" ? "killed" : "timed out";
}

/** The longest beginning of the list that takes no more than `limitMs`, but at least one test. */
function firstWithin(tests: readonly Test[], limitMs: number): readonly Test[] {
  const files = new Set([tests[0]?.file]);
  let [ms, bytes] = [0, 0];
  const end = tests.findIndex((test) => {
    // The files of one process share most of their imports.
    ms += test.ms + (files.has(test.file) ? 0 : test.loadMs / 4);
    bytes += Buffer.byteLength(test.name);
    files.add(test.file);
    return ms > limitMs || bytes > NAME_BYTES_MAX;
  });
  return end < 0 ? tests : tests.slice(0, Math.max(end, 1));
}

function selectionOf(tests: readonly Test[]): Selection {
  const byFile = Map.groupBy(tests, ({ file }) => file);
  return {
    files: [...byFile.keys()],
    names: [...new Set(tests.map(({ name }) => name))],
    ms: [...byFile.values()].reduce(
      (sum, own) => own.reduce((ms, test) => ms + test.ms, sum + (own[0]?.loadMs ?? 0)),
      0,
    ),
  };
}
