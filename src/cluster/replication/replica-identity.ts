/**
 * Types for the catalog facts that determine whether a table's replica identity suits its publications
 * (`roadmap/0019-logical-replication.md`). PostgreSQL accepts any publication, but then rejects each UPDATE
 * and DELETE on a table whose replica identity does not suit it.
 */
import type { PublicationSpec, PublishedOperation } from "./logical-replication.ts";
import type { ObservedPublications, PublicationOptions, TableName } from "./publications.ts";

export interface PublicationEntry extends TableName {
  /** The published columns. Null if all columns are published. */
  readonly columns: readonly string[] | null;
  /** The columns that the table's row filter reads. Null if the table has no row filter. */
  readonly filtered: readonly string[] | null;
}

/**
 * A publication without the texts of its row filters, because reading those texts needs a lock on the tables.
 */
export interface PublicationWithoutFilterTexts extends PublicationOptions {
  readonly name: string;
  readonly allTables: boolean;
  readonly schemas: readonly string[];
  readonly tables: readonly PublicationEntry[];
  /** The option `publish_generated_columns` of PostgreSQL 18. */
  readonly sendsGenerated: boolean;
}

/** A table that stores rows and can be published, with the facts about its replica identity. */
export interface TableWithIdentity extends TableName {
  /** The value of `relreplident`: default, full, index or nothing. */
  readonly identity: "d" | "f" | "i" | "n";
  /** If the table is a partition, the partitioned tables above it, with the root last. */
  readonly ancestors: readonly TableName[];
  /**
   * The indexes that can serve as the replica identity, with the primary key first. `isChosen` is
   * `indisreplident`.
   */
  readonly keys: readonly {
    readonly name: string;
    readonly columns: readonly string[];
    readonly isPrimary: boolean;
    readonly isChosen: boolean;
  }[];
  /**
   * The table's generated columns. The list is empty before PostgreSQL 18, which is the first version to
   * check them against the replica identity.
   */
  readonly generated: readonly { readonly name: string; readonly isVirtual: boolean }[];
}

export interface ObservedIdentities {
  /** All publications of the database, including those that were created with SQL. */
  readonly publications: readonly PublicationWithoutFilterTexts[];
  /**
   * The published tables, except those that use a plain primary key as their identity and are published
   * without a row filter or column list.
   */
  readonly tables: readonly TableWithIdentity[];
}

/**
 * A table on which PostgreSQL rejects UPDATE or DELETE, because its replica identity does not suit a
 * publication.
 */
export interface IdentityMismatch extends TableName {
  readonly publication: string;
  readonly operations: readonly PublishedOperation[];
  /**
   * Why the replica identity does not suit the publication:
   * - `keyless`: the table has no replica identity.
   * - `filter`: the row filter reads columns outside the identity.
   * - `columns`: the column list omits columns of the identity.
   * - `full`: the identity is FULL, and the publication has a column list.
   * - `generated`: the identity has generated columns that are not published.
   */
  readonly flaw: "keyless" | "filter" | "columns" | "full" | "generated";
  /**
   * The columns that are missing from the replica identity, the column list or the publication, depending on
   * `flaw`.
   */
  readonly columns: readonly string[];
  /** A replica identity that would suit all of the table's publications. Null if there is none. */
  readonly cure: "DEFAULT" | "FULL" | { readonly index: string } | null;
}

/** The tables of one database on which PostgreSQL rejects UPDATE or DELETE because of a publication. */
export interface IdentityMismatches {
  readonly database: string;
  /** The first few of the affected tables. `count` is their total number. */
  readonly tables: readonly IdentityMismatch[];
  readonly count: number;
}

/** New declarations of publications, by name. Null means that the publication is dropped. */
export type PublicationChanges = Readonly<Record<string, PublicationSpec | null>>;

/**
 * The state of a database before changes of its publications. `tables` also covers the tables of the changed
 * publications.
 */
export interface PublicationFacts extends ObservedIdentities {
  readonly changed: ObservedPublications;
  /** True if the database has a logical slot. */
  readonly hasConsumers: boolean;
}

/**
 * What a changed publication newly publishes. Subscribers do not get the earlier changes that the publication
 * left out.
 */
export interface PublicationWidening {
  readonly publication: string;
  /** The tables, as `schema.table`, whose row filter is changed or removed. */
  readonly rows: readonly string[];
  readonly columns: readonly string[];
  readonly operations: readonly PublishedOperation[];
}

export interface PublicationEffects extends IdentityMismatches {
  readonly widenings: readonly PublicationWidening[];
}
