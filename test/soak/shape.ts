/** The kinds of clusters that are drawn. */
import { RELEASE_0_3_0, RELEASE_0_4_0, type Release } from "../support/releases/releases.ts";
import type { Chosen } from "./subject.ts";

export const SHAPES = {
  major: ["15", "16", "17", "18"],
  /** `degrade` is `quorum` that goes on with fewer copies. */
  durability: ["quorum", "quorum", "degrade", "async"],
  members: ["three", "three", "four", "two-and-witness"],
  /** `from-…`: formed by that release; the first round replaces it. */
  origin: ["init", "init", "adopted", "init", "init", "adopted", "from-0.3.0", "from-0.4.0"],
  /** `yes`: by `cp`, with backups of `pg_basebackup`. */
  archive: ["yes", "yes", "yes", "pgbackrest", "pgbackrest", "no"],
  logical: ["yes", "yes", "no"],
  tablespace: ["yes", "no"],
  "two-phase": ["yes", "no"],
  /** `yes`: each host with PostgreSQL has `[pooler]` in its file. */
  pooler: ["no", "yes"],
} as const;

export type Shape = Chosen<typeof SHAPES>;

/** The releases that the soak can play. */
export const FORMER_RELEASES: readonly Release[] = [RELEASE_0_3_0, RELEASE_0_4_0];

/** The release that forms such a cluster. Null: this build does. */
export function formerRelease({ origin }: Pick<Shape, "origin">): Release | null {
  return FORMER_RELEASES.find(({ version }) => origin === `from-${version}`) ?? null;
}

/** Debian's pgBackRest knows no later major, and release 0.3.0 knows neither pgBackRest nor poolers. */
export function madePossible(drawn: Shape): Shape {
  const shape: Shape = drawn.origin === "from-0.3.0" ? { ...drawn, pooler: "no" } : drawn;
  if (shape.archive !== "pgbackrest") return shape;
  return { ...shape, major: "15", origin: shape.origin === "from-0.3.0" ? "init" : shape.origin };
}

/** For an action's `fits`. */
export const hasArchive = ({ archive }: Shape): boolean => archive !== "no";

/** The same. */
export const hasPoolers = ({ pooler }: Shape): boolean => pooler === "yes";
