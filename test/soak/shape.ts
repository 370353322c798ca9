/** The kinds of clusters that are drawn. */
import type { Chosen } from "./subject.ts";

export const SHAPES = {
  major: ["15", "16", "17", "18"],
  /** `degrade` is `quorum` that goes on with fewer copies. */
  durability: ["quorum", "quorum", "degrade", "async"],
  members: ["three", "three", "four", "two-and-witness"],
  /** `upgraded`: formed by the latest release; the first round replaces it. */
  origin: ["init", "init", "adopted", "upgraded"],
  archive: ["yes", "yes", "yes", "no"],
  logical: ["yes", "yes", "no"],
  tablespace: ["yes", "no"],
  "two-phase": ["yes", "no"],
} as const;

export type Shape = Chosen<typeof SHAPES>;
