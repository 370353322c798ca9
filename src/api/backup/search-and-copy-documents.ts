/** The API's schemas for searches of the WAL, and for temporary copies of the data at an earlier time. */
import { t } from "elysia";
import { CHANGE_KINDS } from "../../cluster/backup/search-or-copy.ts";
import { instant, memberName, NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { RestoreRequestSchema, singleLine } from "./restore-documents.ts";

export const SearchRequestSchema = t.Object(
  {
    since: singleLine("The beginning of the period, like `2027-01-31 14:00`. Without a zone: UTC"),
    until: t.Optional(singleLine("Its end. Default: now")),
    minRows: t.Optional(
      t.Integer({ minimum: 1, maximum: 2 ** 40, description: "Row threshold. Default: 1000" }),
    ),
    table: t.Optional(singleLine("Leaves out the changes that are known to concern only other tables")),
    kind: t.Optional(
      t.Union(
        CHANGE_KINDS.map((kind) => t.Literal(kind)),
        { description: "Lists only this kind" },
      ),
    ),
    member: t.Optional(memberName),
  },
  { ...NO_EXTRA_PROPERTIES, title: "SearchRequest", examples: [{ since: "2027-01-31 14:00" }] },
);

const FoundChangeSchema = t.Object({
  at: instant,
  kind: t.String({ description: "drop-database, drop, truncate, rewrite, delete or update" }),
  isUncertain: t.Boolean({ description: "The change may be harmless: the WAL does not show which it is" }),
  database: t.String({ description: "Its name, or its OID if it no longer exists" }),
  tables: t.Array(t.String(), { description: "The present names of up to 20 tables" }),
  relations: t.Array(t.Number(), { description: "Pass these as `table` of a copy. Empty if over 200" }),
  rows: orNull(t.Number({ description: "Only deleted and updated rows are counted" })),
  toLsn: t.String({ description: "The recovery target just before the transaction" }),
});

export const SearchSchema = t.Object(
  {
    changes: t.Array(FoundChangeSchema, { description: "At most 200, oldest first" }),
    notes: t.Array(t.String(), { description: "What was not read or listed. Empty: the list is complete" }),
  },
  { title: "Search" },
);

export const CopyRequestSchema = t.Object(
  {
    ...RestoreRequestSchema.properties,
    forSeconds: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: 7 * 86_400,
        description: "How long the copy stays open. Default: 4 hours",
      }),
    ),
    database: t.Optional(
      singleLine("The name or OID of the database to restore, or of the one with the table"),
    ),
    table: t.Optional(singleLine("A table's name, or a search's `relations`, separated by commas")),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "CopyRequest",
    examples: [{ toLsn: "0/5000148", database: "shop", table: "items" }],
  },
);
