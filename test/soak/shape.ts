/** The kinds of clusters that are drawn. */
import type { Chosen } from "./subject.ts";

export const SHAPES = {
  major: ["15", "16", "17", "18"],
  /** `degrade` is `quorum` that goes on with fewer copies. */
  durability: ["quorum", "quorum", "degrade", "async"],
  members: ["three", "three", "four", "two-and-witness"],
  /** `upgraded`: formed by the latest release; the first round replaces it. */
  origin: ["init", "init", "adopted", "upgraded"],
  /** `yes`: by `cp`, with backups of `pg_basebackup`. */
  archive: ["yes", "yes", "yes", "pgbackrest", "pgbackrest", "no"],
  logical: ["yes", "yes", "no"],
  tablespace: ["yes", "no"],
  "two-phase": ["yes", "no"],
  /** `yes`: each host with PostgreSQL has `[pooler]` in its file. */
  pooler: ["no", "yes"],
} as const;

export type Shape = Chosen<typeof SHAPES>;

/** Debian's pgBackRest knows no later major, and the latest release knows neither pgBackRest nor poolers. */
export function madePossible(drawn: Shape): Shape {
  const shape: Shape = drawn.origin === "upgraded" ? { ...drawn, pooler: "no" } : drawn;
  if (shape.archive !== "pgbackrest") return shape;
  return { ...shape, major: "15", origin: shape.origin === "upgraded" ? "init" : shape.origin };
}

/** For an action's `fits`. */
export const hasArchive = ({ archive }: Shape): boolean => archive !== "no";

/** The same. */
export const hasPoolers = ({ pooler }: Shape): boolean => pooler === "yes";
