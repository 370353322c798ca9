/** All chance of one history, from one seed. */
export class Chance {
  readonly #random: () => number;

  /** Null: no chance. What is at least as likely as not happens, and each delay is the middle of its usual range. */
  constructor(seed: number | null) {
    this.#random = seed === null ? () => 0.499 : mulberry32(seed);
  }

  is(probability: number): boolean {
    return this.#random() < probability;
  }

  /** From 0 on, below 1. */
  share(): number {
    return this.#random();
  }

  /** A whole number from 0 on, below `end`. */
  below(end: number): number {
    return Math.floor(this.#random() * end);
  }

  pick<T>(from: readonly T[]): T {
    const picked = from[this.below(from.length)];
    if (picked === undefined) throw new Error("nothing to pick from");
    return picked;
  }
}

/** A small generator of good-enough chance from a 32-bit seed. */
function mulberry32(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}
