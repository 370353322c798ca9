import { expect } from "bun:test";

export interface Search {
  readonly firstSeed?: number;
  /** This many seeds are tried. A bug should show in one history of ten, so that no change to the simulation can push it out of the range. */
  readonly seedMax: number;
  /** Whether the history with the bug violates an invariant. */
  readonly shows: (seed: number) => boolean;
  /** Runs the same history without the bug. */
  readonly liveSound: (seed: number) => void;
}

/** Searches for the first history that exposes a bug which was planted on purpose. */
export function expectToFind({ firstSeed = 1, seedMax, shows, liveSound }: Search): void {
  const found = Array.from({ length: seedMax }, (_, at) => firstSeed + at).find((seed) => shows(seed));
  if (found === undefined) throw new Error(`none of ${seedMax} histories violates an invariant`);
  process.stdout.write(`found with seed ${found}\n`);
  // A history that violates an invariant anyway says nothing about the bug.
  expect(() => liveSound(found)).not.toThrow();
}
