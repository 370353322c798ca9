/**
 * The code that `guacamole publication` and `guacamole subscription` share. An *entry* is one declared
 * publication or subscription.
 */

import { isSameJson } from "../../base/json-hash.ts";
import { didYouMean } from "../../base/nearest.ts";
import { DECLARED_WAIT_MS_MAX, type DeclaredDocument } from "../client/await-declared.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import { waitUntil } from "../client/wait.ts";

export interface Entry extends DeclaredDocument {
  readonly database: string;
  readonly name: string;
  /** The entry's desired state. Null if the entry is being dropped. */
  readonly wish: object | null;
}

/** The path parameters that identify an entry in the API. */
export interface EntryKey {
  readonly database: string;
  readonly name: string;
}

export function isEntryWithKey({ database, name }: EntryKey, entry: Entry): boolean {
  return entry.database === database && entry.name === name;
}

/** Returns a `didYouMean` suggestion from the entries of the same database. */
export function suggestSimilarEntry({ database, name }: EntryKey, all: readonly Entry[]): string {
  const names = all.flatMap((each) => (each.database === database ? each.name : []));
  return didYouMean(name, names);
}

/**
 * Renders one line that says whether `set` has added an entry, changed it, or left it as it was.
 * @param all the entries before the change.
 */
export function renderOutcome(
  noun: string,
  saved: Entry,
  all: readonly Entry[],
  hasPassword = false,
): string {
  const before = all.find((each) => isEntryWithKey(saved, each))?.wish ?? null;
  if (before === null) return `Added the ${noun} ${saved.name}.${suggestSimilarEntry(saved, all)}\n`;
  const isSame = !hasPassword && isSameJson(before, saved.wish);
  return `${isSame ? "Nothing changed for" : "Changed"} the ${noun} ${saved.name}.\n`;
}

/**
 * Waits until the primary has dropped a publication or subscription, so that the same name can be declared
 * again.
 *
 * @param remainingEntries the publications or subscriptions that the API returned for the drop request.
 */
export async function awaitDropped<SomeEntry extends Entry>(
  ports: CliPorts,
  key: EntryKey,
  remainingEntries: SomeEntry[],
  list: () => Promise<SomeEntry[]>,
): Promise<SomeEntry[]> {
  const isDropped = (all: readonly SomeEntry[]) =>
    !all.some((entry) => isEntryWithKey(key, entry) && entry.state === "pending");
  return isDropped(remainingEntries)
    ? remainingEntries
    : waitUntil(
        ports,
        DECLARED_WAIT_MS_MAX,
        list,
        isDropped,
        (all) => all.find((entry) => isEntryWithKey(key, entry))?.reason ?? null,
      );
}

/** Renders publications or subscriptions as a table, with the reason for each one that is not as declared. */
export function renderEntries<SomeEntry extends Entry>(
  noun: string,
  headings: readonly string[],
  entries: readonly SomeEntry[],
  cellsOf: (entry: SomeEntry) => readonly string[],
): string {
  if (entries.length === 0) return `guacamole manages no ${noun}s.\n`;
  const rows = entries.map((entry) => [
    entry.database,
    entry.name,
    entry.state,
    ...cellsOf(entry),
    withoutControls(entry.reason ?? ""),
  ]);
  return renderTable(["database", noun, "state", ...headings, ""], rows);
}
