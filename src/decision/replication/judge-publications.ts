/**
 * Determines on which tables PostgreSQL rejects UPDATE and DELETE because of a publication, and how a change
 * of publications affects writers and subscribers. All functions are pure.
 */
import { PUBLISHED_OPERATIONS } from "../../cluster/replication/logical-replication.ts";
import { type TableName, tableKey } from "../../cluster/replication/publications.ts";
import type {
  IdentifiedTable,
  ObservedIdentities,
  PublicationChanges,
  PublicationEffects,
  PublicationEntry,
  PublicationFacts,
  PublicationShape,
  Refusals,
  RefusingTable,
  Widening,
} from "../../cluster/replication/replica-identity.ts";
import { type WantedTable, wantedTables } from "./plan-publications.ts";

const NAMED_MAX = 10;

/** A table's replica identity: the columns of a key, `full`, or null if the table has none. */
type Identity = readonly string[] | "full" | null;

/**
 * Finds the tables whose replica identity does not suit a publication.
 * @param isMeant selects the publications to report on. A suggested identity (`cure`) suits the other
 * publications too.
 */
export function refusalsIn(
  database: string,
  { publications, tables }: ObservedIdentities,
  isMeant: (publication: string) => boolean = () => true,
): Refusals {
  const demanding = publications.flatMap((shape) => {
    const operations = shape.operations.filter((each) => each === "update" || each === "delete");
    return operations.length === 0 ? [] : [{ shape, operations, entryOf: entryFinder(shape) }];
  });
  const flawsOf = (table: IdentifiedTable, identity: Identity) =>
    demanding.flatMap(({ shape, operations, entryOf }) => {
      const entry = entryOf(table);
      const flaw = entry === null ? null : flawOf(identity, table, entry, shape);
      return flaw === null ? [] : [{ ...flaw, publication: shape.name, operations }];
    });
  const meantOf = (table: IdentifiedTable) =>
    flawsOf(table, identityOf(table)).filter(({ publication }) => isMeant(publication));
  const found = tables.filter((table) => meantOf(table).length > 0);
  const named = found.slice(0, NAMED_MAX).flatMap((table): readonly RefusingTable[] => {
    const flaws = meantOf(table);
    const key = table.keys.find(({ columns }) => flawsOf(table, columns).length === 0);
    const full = flawsOf(table, "full").length === 0 ? "FULL" : null;
    const cure = key === undefined ? full : key.isPrimary ? "DEFAULT" : { index: key.name };
    const operations = [...new Set(flaws.flatMap((flaw) => flaw.operations))];
    return flaws
      .slice(0, 1)
      .map((first) => ({ schema: table.schema, table: table.table, ...first, operations, cure }));
  });
  return { database, tables: named, count: found.length };
}

function identityOf({ identity, keys }: IdentifiedTable): Identity {
  if (identity === "f") return "full";
  const key = keys.find((each) => (identity === "d" ? each.isPrimary : identity === "i" && each.isChosen));
  return key?.columns ?? null;
}

/**
 * Returns a function that gives the column list and row filter with which a table is published, or null if
 * the table is not published. A partition uses an ancestor's entry only with `viaRoot`.
 */
function entryFinder({ allTables, schemas, tables, viaRoot }: PublicationShape) {
  const entries = new Map(tables.map((each) => [tableKey(each), each]));
  const isIn = (name: TableName) => entries.has(tableKey(name)) || schemas.includes(name.schema);
  return (table: IdentifiedTable): PublicationEntry | null => {
    const topmost = [table, ...table.ancestors].findLast(isIn);
    // In a publication of all tables, the listed tables are the exceptions (`EXCEPT`, since PostgreSQL 19).
    if (allTables ? topmost !== undefined : topmost === undefined) return null;
    const name = viaRoot ? (topmost ?? table) : table;
    return entries.get(tableKey(name)) ?? { ...name, columns: null, filtered: null };
  };
}

function flawOf(
  identity: Identity,
  { generated }: IdentifiedTable,
  { columns: listed, filtered }: PublicationEntry,
  { sendsGenerated }: PublicationShape,
): Pick<RefusingTable, "flaw" | "columns"> | null {
  const lacking = (flaw: RefusingTable["flaw"], columns: readonly string[]) =>
    columns.length === 0 ? null : { flaw, columns };
  const unsent = generated.filter(({ isVirtual }) => isVirtual || !sendsGenerated).map(({ name }) => name);
  if (identity === null) return { flaw: "keyless", columns: [] };
  if (identity === "full")
    return listed === null ? lacking("generated", unsent) : { flaw: "full", columns: [] };
  return (
    lacking("filter", without(filtered ?? [], identity)) ??
    (listed === null
      ? lacking(
          "generated",
          unsent.filter((name) => identity.includes(name)),
        )
      : lacking("columns", without(identity, listed)))
  );
}

function without<Item>(all: readonly Item[], others: readonly Item[]): readonly Item[] {
  return all.filter((each) => !others.includes(each));
}

/**
 * Predicts the effects of changes to a database's publications. A publication with a row filter that
 * PostgreSQL rejects is left unchanged, so it has no effects.
 */
export function effectsOf(
  database: string,
  changes: PublicationChanges,
  facts: PublicationFacts,
): PublicationEffects {
  const after = new Map(facts.publications.map((each) => [each.name, each]));
  const set = new Set<string>();
  const widenings: Widening[] = [];
  for (const [name, spec] of Object.entries(changes)) {
    const tables = wantedTables(facts.changed.declared.get(name) ?? []);
    if (spec === null) after.delete(name);
    if (spec === null || !tables.ok) continue;
    const before = after.get(name);
    const { allTables = false, schemas = [], viaRoot = false, operations = PUBLISHED_OPERATIONS } = spec;
    // A change of `allTables` recreates the publication, which resets `publish_generated_columns` to
    // PostgreSQL's default.
    const sendsGenerated = before?.allTables === allTables && before.sendsGenerated;
    const shape = { name, allTables, schemas, viaRoot, operations, sendsGenerated, tables: tables.value };
    after.set(name, shape);
    set.add(name);
    if (before !== undefined && facts.hasConsumers) widenings.push(...wideningOf(before, shape, facts));
  }
  const identities = { publications: [...after.values()], tables: facts.tables };
  return { ...refusalsIn(database, identities, (name) => set.has(name)), widenings };
}

/**
 * Returns what a changed publication newly publishes. There is no way to know whether a different row filter
 * passes more rows, so every changed filter is reported. So is a filter that cannot be compared because its
 * table is locked.
 */
function wideningOf(
  before: PublicationShape,
  after: Omit<PublicationShape, "tables"> & { readonly tables: readonly WantedTable[] },
  { tables, changed }: PublicationFacts,
): readonly Widening[] {
  const written = new Map(
    changed.present.get(before.name)?.tables.map((each) => [tableKey(each), each.where]),
  );
  const wanted = new Map(after.tables.map((each) => [tableKey(each), [each.where, each.shown]]));
  const [formerOf, nextOf] = [entryFinder(before), entryFinder(after)];
  const [rows, columns] = [new Set<string>(), new Set<string>()];
  for (const table of tables) {
    const [was, is] = [formerOf(table), nextOf(table)];
    if (was === null || is === null) continue;
    const name = `${was.schema}.${was.table}`;
    const isKept = wanted.get(tableKey(is))?.includes(written.get(tableKey(was)) ?? "") === true;
    // PostgreSQL ignores a table's row filter if the table's schema is published too.
    const wasFiltered = was.filtered !== null && !before.schemas.includes(was.schema);
    if (wasFiltered && (!isKept || after.schemas.includes(is.schema))) rows.add(name);
    if (was.columns !== null && (is.columns === null || without(is.columns, was.columns).length > 0))
      columns.add(name);
  }
  const operations = without(after.operations, before.operations);
  return rows.size + columns.size + operations.length === 0
    ? []
    : [{ publication: before.name, rows: [...rows], columns: [...columns], operations }];
}
