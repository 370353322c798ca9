/**
 * A publisher sends nothing of a table while it is out of the publication, and tells nobody. PostgreSQL goes on when the table is back, and the
 * rows in between are missing. So a subscription records which entries of the publisher's catalogs publish each table: while one of them stays,
 * there is no gap. Records are the last line of the object's comment, which is replicated and restored with the rows.
 */
import { parseJson } from "../../base/nesting.ts";

/** By `schema.table`. An empty list: the table has had a gap. */
export type TableEntries = Readonly<Record<string, readonly string[]>>;

/** Of a subscription. A publication has one too, by entry: the earlier entries that it replaced in one transaction. */
export interface TableRecord {
  /** Entries mean something only on the publisher with this system identifier. */
  readonly system: string;
  readonly tables: TableEntries;
  /** Its slot was gone. A later slot of that name lacks changes, or is somebody else's. */
  readonly isSlotLost?: true;
  /** It is to move to publications whose entries have this hash, once it has confirmed the position at which they were seen. */
  readonly awaited?: { readonly hash: string; readonly lsn: number };
  /** These tables have entries that were first seen at this position. Earlier changes come only through the entries that they had before. */
  readonly gained?: { readonly tables: readonly string[]; readonly lsn: number };
}

const PREFIX = "guacamole: ";
/** So many changes of a row filter may pass between two looks of a subscriber. */
const REPLACED_MAX = 20;

/** The whole comment. */
export function commentWith(own: string, record: TableRecord): string {
  return `${own === "" ? "" : `${own}\n`}${PREFIX}${JSON.stringify(record)}`;
}

/** A last line that is no record is part of people's own comment. */
export function readComment(text: string): { readonly comment: string; readonly record: TableRecord | null } {
  const at = text.lastIndexOf("\n") + 1;
  const record = text.startsWith(PREFIX, at) ? recordIn(text.slice(at + PREFIX.length)) : null;
  return { comment: record === null ? text : text.slice(0, Math.max(0, at - 1)), record };
}

function recordIn(text: string): TableRecord | null {
  try {
    const record = (parseJson(text) ?? {}) as Record<string, unknown>;
    const { system, tables } = record;
    const isList = (each: unknown) => Array.isArray(each) && each.every((one) => typeof one === "string");
    const isWhole = typeof system === "string" && typeof tables === "object" && tables !== null;
    return isWhole && Object.values(tables).every(isList) ? (record as unknown as TableRecord) : null;
  } catch (error) {
    if (error instanceof Error) return null;
    throw error;
  }
}

/** The entries of the subscription's tables after a look. A gap stays until the subscription has forgotten the table. */
export function entriesAfter(
  record: TableRecord | null,
  subscribed: readonly string[],
  { system, tables: published }: Pick<TableRecord, "system" | "tables">,
): TableEntries {
  const entries = subscribed.toSorted().flatMap((name) => {
    const [was, is] = [record?.tables[name], published[name]];
    // It may have been renamed here first.
    if (was === undefined) return is === undefined ? [] : [[name, is] as const];
    const isKept = was.length > 0 && (record?.system !== system || was.some((each) => is?.includes(each)));
    return [[name, isKept ? (is ?? []) : []] as const];
  });
  return Object.fromEntries(entries);
}

/** The entries of a publication's tables, with those that they have replaced. */
export function withReplaced(tables: TableEntries, replaced: readonly TableEntries[]): TableEntries {
  const olderOf = (entry: string) => replaced.flatMap((each) => each[entry] ?? []);
  return Object.fromEntries(
    Object.entries(tables).map(([name, own]) => [name, [...new Set([...own, ...own.flatMap(olderOf)])]]),
  );
}

/**
 * The record of a publication that was changed in one transaction.
 *
 * @param before with the entries that they had replaced.
 */
export function replacedBetween(before: TableEntries, after: TableEntries): TableEntries {
  const pairs = Object.entries(after).flatMap(([name, entries]) =>
    entries.map(
      (entry) =>
        [
          entry,
          (before[name] ?? []).filter((each) => !entries.includes(each)).slice(0, REPLACED_MAX),
        ] as const,
    ),
  );
  return Object.fromEntries(pairs.filter(([, older]) => older.length > 0));
}
