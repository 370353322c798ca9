/**
 * A publisher sends nothing of a table while it is out of the publication, and tells nobody. PostgreSQL goes on when the table is back, and the
 * rows in between are missing. So each subscription has a record of how its tables were published, as the last line of its comment: that is
 * replicated, and restored, with the rows.
 */
import { parseJson } from "../base/nesting.ts";

/**
 * A list has the catalog entries that publish the table, each as `form@identity`. A table that is taken out and put in again has the same form
 * and another identity. `left`: it was seen outside while the subscription had it. `forgotten`: the subscription does not have it any more.
 */
type Entry = readonly string[] | "left" | "forgotten";

export interface TableRecord {
  /** Identities mean something only on the publisher with this system identifier. */
  readonly system: string;
  /** By `schema.table`. */
  readonly tables: Readonly<Record<string, Entry>>;
}

const PREFIX = "guacamole: ";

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
    const { system, tables } = (parseJson(text) ?? {}) as Record<string, unknown>;
    const isEntry = (each: unknown) =>
      each === "left" ||
      each === "forgotten" ||
      (Array.isArray(each) && each.every((one) => typeof one === "string"));
    const isWhole = typeof system === "string" && typeof tables === "object" && tables !== null;
    return isWhole && Object.values(tables).every(isEntry) ? ({ system, tables } as TableRecord) : null;
  } catch (error) {
    if (error instanceof Error) return null;
    throw error;
  }
}

interface Seen {
  /** The subscription's tables. */
  readonly subscribed: readonly string[];
  readonly isEnabled: boolean;
  readonly system: string;
  readonly published: Readonly<Record<string, readonly string[]>>;
}

/** The record after a look, and the tables that went on after a gap. These keep their entry, so that the gap stays known. */
export function recordAfter(
  record: TableRecord | null,
  { subscribed, isEnabled, system, published }: Seen,
): { readonly record: TableRecord; readonly gaps: readonly string[] } {
  const before = record?.tables ?? {};
  const isSubscribed = new Set(subscribed);
  const gaps = subscribed.filter((name) => {
    const [was, is] = [before[name], published[name]];
    if (was === undefined || was === "forgotten" || is === undefined) return false;
    return was === "left" || (record?.system === system && isPublishedAnew(was, is));
  });
  const entryOf = (name: string): Entry => {
    if (!isSubscribed.has(name)) return "forgotten";
    if (gaps.includes(name)) return "left";
    // A paused subscription passes nothing over.
    return published[name] ?? (isEnabled ? "left" : (before[name] ?? []));
  };
  const names = [...new Set([...Object.keys(before), ...subscribed])].sort();
  return { record: { system, tables: Object.fromEntries(names.map((name) => [name, entryOf(name)])) }, gaps };
}

/** Another form, such as a new row filter, can replace the old one without a gap. */
function isPublishedAnew(was: readonly string[], is: readonly string[]): boolean {
  const formOf = (entry: string) => entry.slice(0, entry.lastIndexOf("@"));
  return !is.some((each) => was.includes(each)) && is.some((each) => was.map(formOf).includes(formOf(each)));
}
