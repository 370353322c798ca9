/**
 * Types for the actual state of declared publications in PostgreSQL, and for the statements that change them.
 */
import type { Result } from "../../base/result.ts";
import type { PublicationSpec, PublishedOperation } from "./logical-replication.ts";

export interface ObservedPublications {
  /** The declared publications that exist, by name. */
  readonly present: ReadonlyMap<string, ObservedPublication>;
  /** The publications that could not be read because one of their tables is locked. */
  readonly locked: readonly string[];
  /** For each publication, the tables that its declaration names, as PostgreSQL interprets them. */
  readonly declared: ReadonlyMap<string, readonly CheckedPublicationTable[]>;
}

export interface TableName {
  readonly schema: string;
  readonly table: string;
}

/** One table of a publication, not including the tables that inherit from it. */
export interface PublishedTable extends TableName {
  /** The published columns. Null if all columns are published. */
  readonly columns: readonly string[] | null;
  /** The row filter as PostgreSQL prints it, never the declared text. Null if every row is published. */
  readonly where: string | null;
}

export interface PublicationContents {
  readonly schemas: readonly string[];
  readonly tables: readonly PublishedTable[];
}

export interface PublicationOptions {
  readonly viaRoot: boolean;
  readonly operations: readonly PublishedOperation[];
}

export interface ObservedPublication extends PublicationContents, PublicationOptions {
  readonly allTables: boolean;
}

/**
 * A row filter that PostgreSQL has accepted and printed in its own form. That form uses only built-in types,
 * functions and operators, and gives each literal its type.
 */
export interface RowFilter {
  /** How PostgreSQL prints the declared text. */
  readonly written: string;
  /**
   * How PostgreSQL prints `written` after parsing it again. The two can differ: `a BETWEEN 1 AND 2 AND b`
   * loses parentheses the second time.
   */
  readonly rewritten: string;
  /** The columns that the filter reads. */
  readonly filtered: readonly string[];
}

/** A table that a publication's declaration names, with PostgreSQL's verdict on its row filter. */
export interface CheckedPublicationTable extends TableName {
  readonly columns: readonly string[] | null;
  /** The row filter, or the reason why PostgreSQL rejects it. Null if no filter is declared. */
  readonly filter: Result<RowFilter, string> | null;
  /**
   * The tables that inherit from this table, at any depth. Partitions are not included, because PostgreSQL
   * lists only their root in a publication.
   */
  readonly heirs: readonly TableName[];
}

/** A change of one publication. `inside` is the name of its database. */
export type PublicationStatement = { readonly inside: string; readonly publication: string } & (
  | {
      /** `replace-publication` drops the publication and creates it again, in one transaction. */
      readonly kind: "create-publication" | "replace-publication";
      readonly wanted: ObservedPublication;
    }
  | {
      /**
       * `set-publication` names only what differs, so that every other table keeps its row in
       * `pg_publication_rel`.
       */
      readonly kind: "set-publication";
      readonly dropped: PublicationContents;
      readonly options: PublicationOptions;
      readonly added: PublicationContents;
    }
  | { readonly kind: "drop-publication" }
);

/** Returns the tables that a publication's declaration names, as a flat list. */
export function namedTables({ tables = {} }: PublicationSpec) {
  return Object.entries(tables).flatMap(([schema, each]) =>
    Object.entries(each).map(([table, tableSpec]) => ({ schema, table, ...tableSpec })),
  );
}

/** Returns a key that is unique for a table, even if the schema or table name contains a dot. */
export function tableKey({ schema, table }: TableName): string {
  return JSON.stringify([schema, table]);
}
