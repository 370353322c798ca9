/**
 * The two steps that bring a table back while the cluster goes on: a search of the WAL for the mistake, and a copy of the data from just
 * before it (`roadmap/0020-restores.md`). A host does one of them at a time, in the way of a restore test.
 */
import type { Lineage } from "../state.ts";
import type { RehearsalReport } from "./rehearsal.ts";
import type { RestoreRequest } from "./restore.ts";

export interface SearchRequest {
  readonly restoreCommand: string;
  readonly history: Lineage;
  /** The search reads nothing before this file, in which the oldest backup begins. Null: there is no backup. */
  readonly oldestWal: string | null;
  readonly sinceMs: number;
  readonly untilMs: number;
  /** A transaction that deletes or updates fewer rows is not listed. */
  readonly minRows: number;
}

/** One kind of change that a committed transaction has made. `api/backup/look-back-documents.ts` describes the fields. */
export interface FoundChange {
  readonly at: string;
  readonly kind: "drop-database" | "drop" | "truncate" | "rewrite" | "delete" | "update";
  readonly isUncertain: boolean;
  readonly database: string;
  readonly tables: string[];
  readonly relations: number[];
  readonly rows: number | null;
  readonly toLsn: string;
}

export interface CopyRequest extends RestoreRequest {
  /** The size of the backup. 0: guacamole does not know this backup. */
  readonly bytes: number;
  /** The time limit, which counts from the end of the recovery. */
  readonly forMs: number;
  /** The name or the OID of the database that is to come back, or has the table. */
  readonly database: string;
  /** A name, or `FoundChange.relations` with commas between them. Null: no table is named. */
  readonly table: string | null;
  /** The addresses of the cluster's servers. The primary's comes first. */
  readonly addresses: readonly string[];
}

/** What a member's supervisor says of its last search or copy. Every `viewer` reads the message, and only an `admin` the last two fields. */
export interface LookBackReport extends Pick<RehearsalReport, "operationId" | "phase" | "message"> {
  /** The recovery target of a copy. Absent: it is a search. */
  readonly target?: string;
  /** While a copy is open, these lines say how to reach it, and how to bring the data back. */
  readonly instructions?: string[];
  /** A search that has succeeded has the changes, and sentences about what it has not read or listed. */
  readonly found?: { readonly changes: FoundChange[]; readonly notes: string[] };
}

export type LookBackWork = { readonly search: SearchRequest } | { readonly copy: CopyRequest };

export type LookBackQuestion =
  | ({ readonly kind: "begin-look-back"; readonly operationId: string } & LookBackWork)
  | { readonly kind: "describe-look-back" }
  | { readonly kind: "close-look-back" };
