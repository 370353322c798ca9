/**
 * The types for problems that keep a database from working on one host, such as a missing library or
 * collation. Statuses list these problems as `troubles`.
 */
import type { ChecksumFailure } from "../member.ts";

export interface DatabaseProblem {
  readonly database: string;
  /**
   * What fails: a login to the database, a missing library, a collation, or the version of a collation. With
   * `version` the database works, but its indexes on text may give wrong results.
   */
  readonly kind: "login" | "library" | "collation" | "version";
  /** The name of the library or collation. Empty if the problem concerns the entire database. */
  readonly name: string;
  /** PostgreSQL's error message, or a description of the finding. */
  readonly why: string;
}

/** What a server's shared catalogs show about its databases, without a session in each database. */
export interface DatabaseList {
  /** The databases that applications may use. */
  readonly names: readonly string[];
  readonly templateTroubles: readonly DatabaseProblem[];
  /** The latest checksum failure. Null if PostgreSQL has counted none since its statistics were reset. */
  readonly checksumFailure: ChecksumFailure | null;
}

/** The result of a member's test of each database on its server. */
export interface DatabasesStatus {
  /** The first `DATABASE_PROBLEMS_MAX` problems, in the order of `compareProblems`. */
  readonly troubles: readonly DatabaseProblem[];
  /** Set if some databases have not been tested yet, or if there are more problems than are listed. */
  readonly isPartial?: true;
}

export const DATABASE_PROBLEMS_MAX = 20;

const KINDS_BY_SEVERITY: readonly DatabaseProblem["kind"][] = ["login", "library", "collation", "version"];

/**
 * Sorts problems by severity, and then by name. The order is the same on each host, so that truncated lists
 * can be compared.
 */
export function compareProblems(a: DatabaseProblem, b: DatabaseProblem): number {
  const [keyA, keyB] = [`${a.database}\0${a.name}`, `${b.database}\0${b.name}`];
  return (
    KINDS_BY_SEVERITY.indexOf(a.kind) - KINDS_BY_SEVERITY.indexOf(b.kind) ||
    Number(keyA > keyB) - Number(keyA < keyB)
  );
}
