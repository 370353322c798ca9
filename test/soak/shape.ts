/** The kinds of clusters that are drawn. */
import { RELEASE_0_9_0, type Release } from "../support/releases/releases.ts";
import type { SeededRandom } from "../support/seeded-random.ts";
import { DATA_SHAPES, withPossibleData } from "./data-shape.ts";
import type { Chosen } from "./subject.ts";

/** All of a shape but its data. An action's `fits` goes by these alone. */
export const LAYOUTS = {
  major: ["15", "16", "17", "18"],
  /** `degrade` is `quorum` that goes on with fewer copies. */
  durability: ["quorum", "quorum", "degrade", "async"],
  members: ["three", "three", "four", "two-and-witness"],
  /** `from-…`: formed by that release; the first round replaces it. */
  origin: ["init", "init", "adopted", "from-0.9.0"],
  /** `yes`: into a directory, with backups of `pg_basebackup`. */
  archive: ["yes", "yes", "yes", "pgbackrest", "pgbackrest", "no"],
  logical: ["yes", "yes", "no"],
  tablespace: ["yes", "no"],
  "two-phase": ["yes", "no"],
  /** `balanced`: clients open a session on a primary only if its `/primary` does not refuse. */
  clients: ["direct", "balanced"],
  /** `small`: the first members have `pg_wal` on a disk of its own. */
  "wal-disk": ["no", "small"],
  /** `yes`: each host with PostgreSQL has `[pooler]` in its file. */
  pooler: ["no", "yes"],
  /** `yes`: from the founding on, and through all rounds. These four are drawn only in a cluster with all features. */
  schedule: ["no", "yes"],
  notifications: ["no", "yes"],
  "own-certificates": ["no", "yes"],
  "second-site": ["no", "yes"],
} as const;

export const SHAPES = { ...LAYOUTS, ...DATA_SHAPES } as const;

export type Shape = Chosen<typeof SHAPES>;

const WITHOUT_EXTRAS = {
  schedule: "no",
  notifications: "no",
  "own-certificates": "no",
  "second-site": "no",
} as const;
const ALL_FEATURES = {
  pooler: "yes",
  schedule: "yes",
  notifications: "yes",
  "own-certificates": "yes",
  "second-site": "yes",
} as const;
/** Of the clusters that can have them, which are three in four. */
const ALL_FEATURES_PERCENT = 45;

/** The releases that the soak can play. */
export const FORMER_RELEASES: readonly Release[] = [RELEASE_0_9_0];

/** The release that forms such a cluster. Null: this build does. */
export function formerRelease({ origin }: Pick<Shape, "origin">): Release | null {
  return FORMER_RELEASES.find(({ version }) => origin === `from-${version}`) ?? null;
}

/** Debian's pgBackRest knows no later major. */
export function madePossible(wanted: Shape): Shape {
  const drawn: Shape = wanted.origin === "init" ? wanted : { ...wanted, "wal-disk": "no" };
  const shape: Shape = hasArchive(drawn) ? drawn : { ...drawn, schedule: "no" };
  return withPossibleData(shape.archive === "pgbackrest" ? { ...shape, major: "15" } : shape);
}

/**
 * About one cluster in three gets all features. The others get none but their poolers.
 *
 * @param canPool false for a machine without PgBouncer.
 */
export function drawFeatures(random: SeededRandom, drawn: Shape, canPool: boolean): Shape {
  const canHaveAll = canPool && hasArchive(drawn);
  if (!canHaveAll || !random.chance(ALL_FEATURES_PERCENT)) return { ...drawn, ...WITHOUT_EXTRAS };
  return { ...drawn, ...ALL_FEATURES };
}

/** For an action's `fits`. */
export const hasArchive = ({ archive }: Shape): boolean => archive !== "no";

/** The same. */
export const hasPoolers = ({ pooler }: Shape): boolean => pooler === "yes";
