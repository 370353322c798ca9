/**
 * Determines on which tables PostgreSQL rejects UPDATE and DELETE because of a publication, and how a change
 * of publications affects writers and subscribers. All functions are pure.
 */
import { PUBLISHED_OPERATIONS } from "../../cluster/replication/logical-replication.ts";
import { type TableName, tableKey } from "../../cluster/replication/publications.ts";
import type {
  IdentityMismatch,
  IdentityMismatches,
  ObservedIdentities,
  PublicationChanges,
  PublicationEffects,
  PublicationEntry,
  PublicationFacts,
  PublicationWidening,
  PublicationWithoutFilterTexts,
  TableWithIdentity,
} from "../../cluster/replication/replica-identity.ts";
import { type WantedTable, wantedTables } from "./plan-publications.ts";

const TABLES_LISTED_MAX = 10;

/** A table's replica identity: the columns of a key, `full`, or null if the table has none. */
type ReplicaIdentity = readonly string[] | "full" | null;

/**
 * Finds the tables whose replica identity does not suit a publication.
 * @param shouldReport selects the publications to report on. A suggested identity (`cure`) suits the other
 * publications too.
 */
export function findIdentityMismatches(
  database: string,
  { publications, tables }: ObservedIdentities,
  shouldReport: (publication: string) => boolean = () => true,
): IdentityMismatches {
  const publicationsNeedingIdentity = publications.flatMap((shape) => {
    const operations = shape.operations.filter((each) => each === "update" || each === "delete");
    return operations.length === 0 ? [] : [{ shape, operations, entryOf: publishedTableFinder(shape) }];
  });
  const flawsOf = (table: TableWithIdentity, identity: ReplicaIdentity) =>
    publicationsNeedingIdentity.flatMap(({ shape, operations, entryOf }) => {
      const entry = entryOf(table);
      const flaw = entry === null ? null : identityFlawOf(identity, table, entry, shape);
      return flaw === null ? [] : [{ ...flaw, publication: shape.name, operations }];
    });
  const reportedFlawsOf = (table: TableWithIdentity) =>
    flawsOf(table, identityOf(table)).filter(({ publication }) => shouldReport(publication));
  const mismatchedTables = tables.filter((table) => reportedFlawsOf(table).length > 0);
  const listedTables = mismatchedTables
    .slice(0, TABLES_LISTED_MAX)
    .flatMap((table): readonly IdentityMismatch[] => {
      const flaws = reportedFlawsOf(table);
      const key = table.keys.find(({ columns }) => flawsOf(table, columns).length === 0);
      const fullIdentityRemedy = flawsOf(table, "full").length === 0 ? "FULL" : null;
      const cure = key === undefined ? fullIdentityRemedy : key.isPrimary ? "DEFAULT" : { index: key.name };
      const operations = [...new Set(flaws.flatMap((flaw) => flaw.operations))];
      return flaws
        .slice(0, 1)
        .map((first) => ({ schema: table.schema, table: table.table, ...first, operations, cure }));
    });
  return { database, tables: listedTables, count: mismatchedTables.length };
}

function identityOf({ identity, keys }: TableWithIdentity): ReplicaIdentity {
  if (identity === "f") return "full";
  const key = keys.find((each) => (identity === "d" ? each.isPrimary : identity === "i" && each.isChosen));
  return key?.columns ?? null;
}

/**
 * Returns a function that gives the column list and row filter with which a table is published, or null if
 * the table is not published. A partition gets an ancestor's column list and row filter only with `viaRoot`
 * (`publish_via_partition_root`).
 */
function publishedTableFinder({ allTables, schemas, tables, viaRoot }: PublicationWithoutFilterTexts) {
  const entries = new Map<string, Map<string, PublicationEntry>>();
  for (const each of tables)
    entries.set(each.schema, (entries.get(each.schema) ?? new Map()).set(each.table, each));
  const entryOf = ({ schema, table }: TableName) => entries.get(schema)?.get(table);
  const wholeSchemas = new Set(schemas);
  const isListed = (name: TableName) => entryOf(name) !== undefined || wholeSchemas.has(name.schema);
  return (table: TableWithIdentity): PublicationEntry | null => {
    const topmost = table.ancestors.findLast(isListed) ?? (isListed(table) ? table : undefined);
    // In a publication of all tables, the listed tables are the exceptions (`EXCEPT`, since PostgreSQL 19).
    if (allTables ? topmost !== undefined : topmost === undefined) return null;
    const name = viaRoot ? (topmost ?? table) : table;
    return entryOf(name) ?? { schema: name.schema, table: name.table, columns: null, filtered: null };
  };
}

function identityFlawOf(
  identity: ReplicaIdentity,
  { generated }: TableWithIdentity,
  { columns: columnList, filtered }: PublicationEntry,
  { sendsGenerated }: PublicationWithoutFilterTexts,
): Pick<IdentityMismatch, "flaw" | "columns"> | null {
  const flawIfAny = (flaw: IdentityMismatch["flaw"], columns: readonly string[]) =>
    columns.length === 0 ? null : { flaw, columns };
  const unpublishedGenerated = generated
    .filter(({ isVirtual }) => isVirtual || !sendsGenerated)
    .map(({ name }) => name);
  if (identity === null) return { flaw: "keyless", columns: [] };
  if (identity === "full")
    return columnList === null ? flawIfAny("generated", unpublishedGenerated) : { flaw: "full", columns: [] };
  return (
    flawIfAny("filter", without(filtered ?? [], identity)) ??
    (columnList === null
      ? flawIfAny(
          "generated",
          unpublishedGenerated.filter((name) => identity.includes(name)),
        )
      : flawIfAny("columns", without(identity, columnList)))
  );
}

function without<Item>(all: readonly Item[], others: readonly Item[]): readonly Item[] {
  return all.filter((each) => !others.includes(each));
}

/**
 * Predicts the effects of changes to a database's publications. A publication with a row filter that
 * PostgreSQL rejects is left unchanged, so it has no effects.
 */
export function publicationEffectsOf(
  database: string,
  changes: PublicationChanges,
  facts: PublicationFacts,
): PublicationEffects {
  const after = new Map(facts.publications.map((each) => [each.name, each]));
  const changedNames = new Set<string>();
  const widenings: PublicationWidening[] = [];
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
    changedNames.add(name);
    if (before !== undefined && facts.hasConsumers) widenings.push(...wideningOf(before, shape, facts));
  }
  const identities = { publications: [...after.values()], tables: facts.tables };
  return { ...findIdentityMismatches(database, identities, (name) => changedNames.has(name)), widenings };
}

/**
 * Returns what a changed publication newly publishes. There is no way to know whether a different row filter
 * passes more rows, so every changed filter is reported. So is a filter that cannot be compared because its
 * table is locked.
 */
function wideningOf(
  before: PublicationWithoutFilterTexts,
  after: Omit<PublicationWithoutFilterTexts, "tables"> & { readonly tables: readonly WantedTable[] },
  { tables, changed }: PublicationFacts,
): readonly PublicationWidening[] {
  const presentFilters = new Map(
    changed.present.get(before.name)?.tables.map((each) => [tableKey(each), each.where]),
  );
  const wantedFilters = new Map(after.tables.map((each) => [tableKey(each), [each.where, each.shown]]));
  const [oldEntryOf, newEntryOf] = [publishedTableFinder(before), publishedTableFinder(after)];
  const [rows, columns] = [new Set<string>(), new Set<string>()];
  for (const table of tables) {
    const [oldEntry, newEntry] = [oldEntryOf(table), newEntryOf(table)];
    if (oldEntry === null || newEntry === null) continue;
    const name = `${oldEntry.schema}.${oldEntry.table}`;
    const isFilterUnchanged =
      wantedFilters.get(tableKey(newEntry))?.includes(presentFilters.get(tableKey(oldEntry)) ?? "") === true;
    // PostgreSQL ignores a table's row filter if the table's schema is published too.
    const wasFiltered = oldEntry.filtered !== null && !before.schemas.includes(oldEntry.schema);
    if (wasFiltered && (!isFilterUnchanged || after.schemas.includes(newEntry.schema))) rows.add(name);
    if (
      oldEntry.columns !== null &&
      (newEntry.columns === null || without(newEntry.columns, oldEntry.columns).length > 0)
    )
      columns.add(name);
  }
  const operations = without(after.operations, before.operations);
  return rows.size + columns.size + operations.length === 0
    ? []
    : [{ publication: before.name, rows: [...rows], columns: [...columns], operations }];
}
