/**
 * Detects gaps in the changes that a subscription has received for a table.
 *
 * A publisher sends no changes of a table while the table is not in the publication, and reports that to
 * nobody. When the table is added again PostgreSQL simply continues, and the rows from the time in between
 * are missing.
 *
 * So a subscription records which *entries* publish each table. An entry identifies a row of the publisher's
 * catalogs, such as one of `pg_publication_rel` or `pg_publication_namespace`. As long as one of the recorded
 * entries still exists, the table has no gap. The record is stored as the last line of the subscription's or
 * publication's comment, so it is replicated and restored together with the rows.
 */
import { parseJson } from "../../base/nesting.ts";
import { mapValues } from "../../base/records.ts";

/**
 * For each `schema.table`, the ids of the catalog rows (such as those of `pg_publication_rel`) that publish
 * the table. An empty list means that the subscription has missed changes of the table.
 */
export type CatalogEntriesByTable = Readonly<Record<string, readonly string[]>>;

/**
 * The record that guacamole stores in a subscription's comment. A publication has such a record too, in which
 * `tables` maps each catalog row that publishes a table to the earlier catalog rows that it replaced in one
 * transaction.
 */
export interface TableGapRecord {
  /**
   * The system identifier of the publisher. The ids of catalog rows in `tables` have no meaning on any other
   * server.
   */
  readonly system: string;
  readonly tables: CatalogEntriesByTable;
  /**
   * Set once the subscription's slot was found missing or invalidated. A later slot of the same name would
   * lack changes, or belong to another subscriber.
   */
  readonly isSlotLost?: true;
  /**
   * A pending switch of the subscription to other publications. `hash` is the hash of the catalog rows that
   * publish their tables. The subscription switches once it has confirmed `lsn`, the position at which those
   * catalog rows were observed.
   */
  readonly awaited?: { readonly hash: string; readonly lsn: number };
  /**
   * The tables that new catalog rows (such as those of `pg_publication_rel`) publish, and the WAL position at
   * which those rows were first observed. Changes before that position are published only through the catalog
   * rows that existed earlier.
   */
  readonly gained?: { readonly tables: readonly string[]; readonly lsn: number };
}

const RECORD_PREFIX = "guacamole: ";
/**
 * How many replaced catalog rows (such as those of `pg_publication_rel`) are remembered. That limits how
 * often a row filter may change between two checks by a subscriber.
 */
const REPLACED_ENTRIES_MAX = 20;

/** Returns the full comment of an object: the text that users wrote, followed by a line with the record. */
export function commentWithRecord(userComment: string, record: TableGapRecord): string {
  return `${userComment === "" ? "" : `${userComment}\n`}${RECORD_PREFIX}${JSON.stringify(record)}`;
}

/**
 * Splits a comment into the text that users wrote and the record. A last line that is not a valid record
 * belongs to the users' text.
 */
export function splitCommentAndRecord(text: string): {
  readonly comment: string;
  readonly record: TableGapRecord | null;
} {
  const lastLineStart = text.lastIndexOf("\n") + 1;
  const record = text.startsWith(RECORD_PREFIX, lastLineStart)
    ? parseRecord(text.slice(lastLineStart + RECORD_PREFIX.length))
    : null;
  return { comment: record === null ? text : text.slice(0, Math.max(0, lastLineStart - 1)), record };
}

function parseRecord(text: string): TableGapRecord | null {
  try {
    const record = (parseJson(text) ?? {}) as Record<string, unknown>;
    const { system, tables } = record;
    const isList = (each: unknown) => Array.isArray(each) && each.every((one) => typeof one === "string");
    const hasRequiredFields = typeof system === "string" && typeof tables === "object" && tables !== null;
    return hasRequiredFields && Object.values(tables).every(isList)
      ? (record as unknown as TableGapRecord)
      : null;
  } catch (error) {
    if (error instanceof Error) return null;
    throw error;
  }
}

/**
 * Returns the catalog rows that publish each of a subscription's tables, after a check of the publisher. A
 * table that has missed changes retains its empty list until the table is no longer subscribed.
 */
export function updatedCatalogEntries(
  record: TableGapRecord | null,
  subscribed: readonly string[],
  { system, tables: published }: Pick<TableGapRecord, "system" | "tables">,
): CatalogEntriesByTable {
  const entries = subscribed.toSorted().flatMap((name) => {
    const [recordedEntries, publishedEntries] = [record?.tables[name], published[name]];
    // A table that is neither recorded nor published is skipped, because it may have been renamed on the
    // subscriber before the publisher.
    if (recordedEntries === undefined)
      return publishedEntries === undefined ? [] : [[name, publishedEntries] as const];
    const hasNoGap =
      recordedEntries.length > 0 &&
      (record?.system !== system || recordedEntries.some((each) => publishedEntries?.includes(each)));
    return [[name, hasNoGap ? (publishedEntries ?? []) : []] as const];
  });
  return Object.fromEntries(entries);
}

/**
 * Returns the catalog rows that publish each of a publication's tables, extended by the earlier catalog rows
 * that they have replaced.
 */
export function withReplacedEntries(
  tables: CatalogEntriesByTable,
  replaced: readonly CatalogEntriesByTable[],
): CatalogEntriesByTable {
  const olderOf = (entry: string) => replaced.flatMap((each) => each[entry] ?? []);
  return mapValues(tables, (presentEntries) => [
    ...new Set([...presentEntries, ...presentEntries.flatMap(olderOf)]),
  ]);
}

/**
 * Returns the `tables` of the record for a publication that was changed in one transaction: for each catalog
 * row that publishes a table, the earlier catalog rows that it replaces.
 *
 * @param before the catalog rows before the change, including those that they had themselves replaced.
 */
export function replacedEntriesBetween(
  before: CatalogEntriesByTable,
  after: CatalogEntriesByTable,
): CatalogEntriesByTable {
  const pairs = Object.entries(after).flatMap(([name, entries]) =>
    entries.map(
      (entry) =>
        [
          entry,
          (before[name] ?? []).filter((each) => !entries.includes(each)).slice(0, REPLACED_ENTRIES_MAX),
        ] as const,
    ),
  );
  return Object.fromEntries(pairs.filter(([, older]) => older.length > 0));
}
