/** Declared publications as PostgreSQL has them, and their changes. */
import type { PublicationSpec, PublishedOperation } from "./logical-replication.ts";

/** By name, as far as they exist. */
export type ObservedPublications = ReadonlyMap<string, ObservedPublication>;

export interface ObservedPublication {
  readonly allTables: boolean;
  readonly viaRoot: boolean;
  readonly operations: readonly PublishedOperation[];
  readonly schemas: readonly string[];
  readonly tables: readonly {
    readonly schema: string;
    readonly table: string;
    /** Null: all of them. */
    readonly columns: readonly string[] | null;
    /** As PostgreSQL writes it. Null: every row. */
    readonly where: string | null;
  }[];
}

export type PublicationStatement =
  | {
      /** `replace`: drops it and creates it again, in one transaction. */
      readonly kind: "create-publication" | "set-publication" | "replace-publication";
      readonly inside: string;
      readonly publication: string;
      readonly spec: PublicationSpec;
    }
  | { readonly kind: "drop-publication"; readonly inside: string; readonly publication: string };
