/** What a database needs of its host, and does not find there. */
import type { ChecksumFailure } from "../member.ts";

export interface DatabaseTrouble {
  readonly database: string;
  /** With `version` the database works, but its indexes on text may give wrong results. */
  readonly kind: "login" | "library" | "collation" | "version";
  /** The library or collation. Empty: the database as a whole. */
  readonly name: string;
  /** PostgreSQL's message, or what was found. */
  readonly why: string;
}

/** What a server's list of databases shows without a session in any of them. */
export interface DatabaseList {
  /** The databases that applications may use. */
  readonly names: readonly string[];
  readonly templateTroubles: readonly DatabaseTrouble[];
  /** The latest one. Null: PostgreSQL has counted none since its statistics began. */
  readonly checksumFailure: ChecksumFailure | null;
}

/** What a member found when it tried each database of its own server. */
export interface DatabasesStatus {
  /** The first `TROUBLES_MAX`, by `byWeight`. */
  readonly troubles: readonly DatabaseTrouble[];
  /** Some databases were not tried yet, or there are more troubles. Absent: these are all. */
  readonly isPartial?: true;
}

export const TROUBLES_MAX = 20;

const KINDS: readonly DatabaseTrouble["kind"][] = ["login", "library", "collation", "version"];

/** The same order on each host, so that lists that were cut short can be compared. */
export function byWeight(a: DatabaseTrouble, b: DatabaseTrouble): number {
  const [one, other] = [`${a.database}\0${a.name}`, `${b.database}\0${b.name}`];
  return KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || Number(one > other) - Number(one < other);
}
