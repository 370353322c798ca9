/**
 * The types for the two steps that recover a table while the cluster keeps running: a search of the WAL for
 * the mistake, and a temporary copy of the data from just before the mistake (`roadmap/0020-restores.md`). A
 * host runs one search or copy at a time, in the same way as a restore test. In messages, `look-back` stands
 * for either step.
 */
import type { TimelineLineage } from "../safety/epoch-state.ts";
import type { RestoreRequest } from "./restore.ts";
import type { RestoreTestReport } from "./restore-test.ts";

export const DEFAULT_MIN_ROWS = 1_000;

export interface WalSearchRequest {
  readonly restoreCommand: string;
  readonly history: TimelineLineage;
  /**
   * The WAL file in which the oldest backup starts. The search reads nothing before this file. Null if there
   * is no backup.
   */
  readonly oldestWal: string | null;
  readonly sinceMs: number;
  readonly untilMs: number;
  /** A transaction that deletes or updates fewer rows than this is not listed. */
  readonly minRows: number;
  /** If set, changes that are known to concern only other tables are not listed. */
  readonly table?: string;
  /** If set, only changes of this kind are listed. */
  readonly kind?: FoundChange["kind"];
}

export const CHANGE_KINDS = ["drop-database", "drop", "truncate", "rewrite", "delete", "update"] as const;

/**
 * One kind of change that a committed transaction has made. `api/backup/search-and-copy-documents.ts`
 * describes the fields.
 */
export interface FoundChange {
  readonly at: string;
  readonly kind: (typeof CHANGE_KINDS)[number];
  readonly isUncertain: boolean;
  readonly database: string;
  readonly tables: string[];
  readonly relations: number[];
  readonly rows: number | null;
  readonly toLsn: string;
}

export interface TemporaryCopyRequest extends RestoreRequest {
  /** The size of the backup, or 0 if guacamole does not know this backup. */
  readonly bytes: number;
  /** How long the copy stays open, counted from the end of its recovery. */
  readonly forMs: number;
  /** The name or the OID of the database that is to be recovered, or that contains the table. */
  readonly database: string;
  /**
   * The name of the table to recover, or the numbers in `FoundChange.relations` separated by commas. Null if
   * no table is named.
   */
  readonly table: string | null;
  /** The addresses of the cluster's servers, with the primary's address first. */
  readonly addresses: readonly string[];
}

/**
 * A supervisor's report on its last search or temporary copy. Every `viewer` may read the message, but only
 * an `admin` may read `instructions` and `found`.
 */
export interface SearchOrCopyReport extends Pick<RestoreTestReport, "operationId" | "phase" | "message"> {
  /** The recovery target of a temporary copy. Absent for a search. */
  readonly target?: string;
  /**
   * While a copy is open, these lines explain how to connect to it, and how to load its data back into the
   * cluster.
   */
  readonly instructions?: string[];
  /**
   * The result of a successful search: the changes, and sentences about what the search has not read or
   * listed.
   */
  readonly found?: { readonly changes: FoundChange[]; readonly notes: string[] };
}

export type SearchOrCopyWork =
  { readonly search: WalSearchRequest } | { readonly copy: TemporaryCopyRequest };

export type SearchOrCopyQuestion =
  | ({ readonly kind: "begin-look-back"; readonly operationId: string } & SearchOrCopyWork)
  | { readonly kind: "describe-look-back" }
  | { readonly kind: "close-look-back" };
