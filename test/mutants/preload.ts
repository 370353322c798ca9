/** Runs before the tests in the sandbox. It switches one mutant on, or else records which mutants each test reaches. */

import { afterAll, afterEach, beforeEach } from "bun:test";
import { writeFileSync } from "node:fs";

/** How often each mutant's code has run, by the mutant's id. */
export type Hits = Readonly<Record<string, number>>;

export interface Recording {
  /** What ran outside of any test, such as a module's constants. */
  readonly outside: Hits;
  /** In the order in which the tests ran. */
  readonly tests: readonly { readonly ms: number; readonly hits: Hits }[];
}

const { MUTANT_RECORDING: recordingPath, MUTANT_HITS_MAX: hitsMax } = process.env;
const coverage = { static: {} as Record<string, number>, perTest: {} };
// The instrumented code reads this object. It throws once the mutant has run `hitLimit` times, which ends most endless loops.
Object.assign(globalThis, {
  __stryker__: { mutantCoverage: coverage, hitCount: 0, hitLimit: Number(hitsMax) },
});

if (recordingPath !== undefined) {
  const outside: Record<string, number> = {};
  const tests: { ms: number; hits: Hits }[] = [];
  let beganMs = 0;
  // Each instrumented file keeps its reference to `coverage.static`, so that object is emptied, not replaced.
  const takeHits = (): Hits => {
    const hits = { ...coverage.static };
    for (const id of Object.keys(hits)) delete coverage.static[id];
    return hits;
  };
  const takeOutside = (): void => {
    for (const [id, count] of Object.entries(takeHits())) outside[id] = (outside[id] ?? 0) + count;
  };
  beforeEach(() => {
    takeOutside();
    beganMs = performance.now();
  });
  afterEach(() => void tests.push({ ms: performance.now() - beganMs, hits: takeHits() }));
  afterAll(() => {
    takeOutside();
    writeFileSync(recordingPath, JSON.stringify({ outside, tests } satisfies Recording));
  });
}
