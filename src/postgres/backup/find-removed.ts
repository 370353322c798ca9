/** Finds out in a temporary copy what can be brought back exactly, and what a person must look at. */
import { quoteSqlLiteral } from "../quote-sql.ts";
import type { QueriedDatabase } from "./ask-catalog.ts";
import {
  type Definitions,
  type Entry,
  PG_CLASS,
  PG_DATABASE,
  PG_NAMESPACE,
  type SchemaDump,
  withDependencies,
} from "./dropped-definitions.ts";
import { isRewrite } from "./judge-commit.ts";
import { LOAD_SCHEMA, ROWS_SCHEMA } from "./load-procedures.ts";
import type { Commit } from "./read-commits.ts";
import {
  type Address,
  ALTERED_COLUMNS_QUERY,
  CHANGED,
  DROP_ALL_SCRIPT,
  DROPPED,
  DROPPED_OBJECTS_QUERY,
  DROPPED_SCHEMAS_QUERY,
  type DroppedObject,
  type DroppedSchema,
  type OldTable,
  readRowsScript,
  tablesQuery,
  UNKNOWN_FILE_QUERY,
  unloggedChildrenQuery,
} from "./removed-queries.ts";

export interface Survey {
  readonly copy: QueriedDatabase;
  readonly live: QueriedDatabase;
  readonly dump: SchemaDump;
  /** The OIDs of the relations that were asked for. Null for all. */
  readonly named: ReadonlySet<number> | null;
}

/** A table, and the tables of the copy from which its rows are read. */
export interface TableRows extends OldTable {
  readonly sources: readonly string[];
  readonly isTruncated?: boolean;
}

/** What comes back exactly. */
export interface Load {
  readonly tables: readonly TableRows[];
  /** The names of what comes back, without the parts of tables. */
  readonly contents: readonly string[];
  /** The statements that create the dropped schemas. */
  readonly schemas: readonly string[];
  readonly definitions: readonly Definitions[];
  /** The names that must be free. */
  readonly addresses: readonly Address[];
  /** The statements that list the rows which the dropped foreign keys would refuse. */
  readonly listings: readonly string[];
  /** The same for the foreign keys that dropped partitions inherit from a table which still exists. */
  readonly inheritedListings: readonly string[];
  /** The OIDs of the tables at both ends of the dropped foreign keys. */
  readonly linked: readonly number[];
  /** The OIDs of the dropped relations that do not come back. */
  readonly leftOut: readonly number[];
}

export interface Removed {
  /** Null if nothing can be brought back exactly. */
  readonly load: Load | null;
  /** The old rows for side tables. */
  readonly oldRows: readonly TableRows[];
  /** Why the transaction's rows cannot be brought back exactly. */
  readonly doubt?: string | undefined;
  /** What the load does not bring back. */
  readonly omissions: readonly string[];
}

type SetAside = ReadonlyMap<OldTable, { readonly source: string; readonly count: number }>;

const keyOf = ({ catalog, oid }: Pick<Entry, "catalog" | "oid">) => `${catalog} ${oid}`;
const allRowsOf = (table: OldTable): TableRows => ({ ...table, sources: [table.name] });
const isSchema = ({ catalog }: DroppedObject) => catalog === PG_NAMESPACE;
const isNamedIn = ({ named }: Survey, { oid }: { readonly oid: number }) => named?.has(oid) ?? true;

/** Returns what the transaction has removed, or null if it has touched none of the named tables. */
export async function removedByTransaction(
  survey: Survey,
  commit: Commit,
  rowsFile: string,
): Promise<Removed | null> {
  const { copy, named } = survey;
  await copy.run(readRowsScript(rowsFile));
  const lostColumns = await droppedColumnsOf(survey);
  const narrowed = new Set(lostColumns.map(({ attrelid }) => attrelid));
  const [removedFiles, replacedFiles] = [commit.of("remove"), commit.of("replace")];
  const touched = await copy.rows<OldTable>(tablesQuery([...narrowed], [...removedFiles.keys()]));
  const tables = touched.filter((table) => isNamedIn(survey, table));
  if (named !== null && tables.length === 0) return null;
  const isTruncated = (table: OldTable) => !table.isDropped && replacedFiles.has(table.file);
  const isGone = (table: OldTable) => table.isDropped || isTruncated(table);
  const [thinned, updated] = [
    tables.filter((table) => !isGone(table) && table.deleted > 0),
    tables.filter((table) => !isGone(table) && table.updated > 0),
  ];
  const rowsWith = (condition: string) => (table: OldTable) =>
    `WHERE ctid IN (SELECT tid FROM ${CHANGED} WHERE file = ${table.file} AND ${condition})`;
  let deletedRows: SetAside, updatedRows: SetAside;
  try {
    deletedRows = await setAside(copy, "deleted", thinned, rowsWith("is_deleted"));
    updatedRows = await setAside(copy, "updated", updated, rowsWith("NOT is_deleted"));
  } catch (error) {
    const doubt = `its rows cannot be selected, so the side tables get all rows: ${(error as Error).message}`;
    return { load: null, oldRows: tables.map(allRowsOf), doubt, omissions: [] };
  }
  const oldRows = tables.map((table) => {
    const sources = [deletedRows, updatedRows].flatMap((each) => each.get(table)?.source ?? []);
    return removedFiles.has(table.file) || narrowed.has(table.oid) ? allRowsOf(table) : { ...table, sources };
  });
  const unseen = thinned.find((table) => deletedRows.get(table)?.count !== table.deleted)?.name;
  const doubt = [
    isRewrite(commit) && tables.some(isTruncated) && "it has rewritten a table, which hides what it removed",
    unseen !== undefined && `it has deleted rows of ${unseen} that the copy does not see`,
    (await copy.rows(UNKNOWN_FILE_QUERY)).length > 0 && "it has deleted rows that the copy does not see",
  ].find((each) => each !== false);
  if (doubt !== undefined) return { load: null, oldRows, doubt, omissions: [] };
  const existing = [
    ...tables.filter(isTruncated).map((table) => ({ ...allRowsOf(table), isTruncated: true })),
    ...[...deletedRows].map(([table, { source }]) => ({ ...table, sources: [source] })),
  ];
  const dropped = await withDroppedObjects(survey, existing, touched).catch((error: Error) => error);
  if (dropped instanceof Error) return { load: null, oldRows, doubt: dropped.message, omissions: [] };
  const { load, omissions } = dropped;
  const unlogged = await copy.rows<{ name: string }>(unloggedChildrenQuery(thinned.map(({ oid }) => oid)));
  const covered = new Set([...tables, ...(load?.tables ?? [])].map(({ oid }) => oid));
  const otherOmissions = [
    ...updated.map(({ name, updated }) => `the former values of ${updated} updated rows of ${name}`),
    ...lostColumns.map(({ name }) => `the column ${name}`),
    ...unlogged.map(({ name }) => `the rows of the unlogged table ${name}`),
    ...touched.flatMap((each) => (covered.has(each.oid) ? [] : `rows of ${each.name}`)),
  ];
  return { load, oldRows, omissions: [...otherOmissions, ...omissions] };
}

/** Returns the named tables as they were at the target. Only one that no longer exists can be loaded. */
export async function removedSinceTarget(survey: Survey): Promise<Removed> {
  const { copy, live, dump, named } = survey;
  const missingOf = <Each extends Pick<Entry, "catalog" | "oid">>(objects: readonly Each[]) =>
    live.rows<Each>(`
      SELECT catalog, oid FROM unnest('{${objects.map(({ catalog }) => catalog)}}'::int8[], '{${objects.map(({ oid }) => oid)}}'::int8[]) AS old (catalog, oid)
      WHERE pg_describe_object(catalog::oid, oid::oid, 0) IS NULL`);
  const oids = [...(named ?? [])];
  await copy.run(`TRUNCATE ${CHANGED}, ${DROPPED}`);
  const isAnyDropped = (await missingOf(oids.map((oid) => ({ catalog: PG_CLASS, oid })))).length > 0;
  const entries = isAnyDropped ? await dump.take() : [];
  await markDropped(copy, await missingOf(entries.filter(({ catalog }) => catalog !== 0)));
  const tables = await copy.rows<OldTable>(tablesQuery(oids, []));
  const oldRows = tables.filter((each) => isNamedIn(survey, each)).map(allRowsOf);
  return { ...(await withDroppedObjects(survey, [], tables, entries)), oldRows };
}

/** Returns the named tables, or else those that the transaction is known to have changed, for side tables. */
export async function wholeTables(survey: Survey, doubt: string): Promise<Removed> {
  const tables = await survey.copy.rows<OldTable>(tablesQuery([...(survey.named ?? [])], []));
  const oldRows = tables.filter((each) => isNamedIn(survey, each)).map(allRowsOf);
  return { load: null, oldRows, doubt, omissions: [] };
}

/** Returns all that a dropped database had. */
export async function removedWithDatabase(survey: Survey, entries: readonly Entry[]) {
  const objects = entries.filter(({ catalog }) => catalog !== 0 && catalog !== PG_DATABASE);
  await markDropped(survey.copy, objects);
  await survey.copy.run(DROP_ALL_SCRIPT);
  return withDroppedObjects(survey, [], await survey.copy.rows<OldTable>(tablesQuery([], [])), entries, true);
}

function markDropped(copy: QueriedDatabase, objects: readonly Pick<Entry, "catalog" | "oid">[]) {
  const lines = [...new Set(objects.map(({ catalog, oid }) => `${catalog}\t${oid}\n`))];
  return copy.run(`COPY ${DROPPED} FROM STDIN;\n${lines.join("")}\\.`);
}

/**
 * Adds the dropped objects to the load. If neither a table nor a schema was dropped, they are only named,
 * because a migration drops indexes and views on purpose.
 * @param dumped the entries of the schema's dump, if it has been taken.
 */
async function withDroppedObjects(
  survey: Survey,
  existing: readonly TableRows[],
  candidates: readonly OldTable[],
  dumped?: readonly Entry[],
  isDatabase = false,
): Promise<Pick<Removed, "load" | "omissions">> {
  const { copy, dump, named } = survey;
  const objects = new Map((await copy.rows<DroppedObject>(DROPPED_OBJECTS_QUERY)).map((o) => [keyOf(o), o]));
  const asked = new Set(candidates.filter((table) => table.isDropped && isNamedIn(survey, table)));
  const isWanted = isDatabase || asked.size > 0 || (named === null && objects.values().some(isSchema));
  const entries = isWanted ? (dumped ?? (await dump.take())) : [];
  const dropped = entries.filter((entry) => objects.has(keyOf(entry)));
  const schemas = isWanted ? await copy.rows<DroppedSchema>(DROPPED_SCHEMAS_QUERY) : [];
  const wanted = dropped.filter(
    (each) => named === null || (each.catalog === PG_CLASS && named.has(each.oid)),
  );
  const chosen = isDatabase ? entries : withDependencies(entries, dropped, wanted, schemas);
  const [chosenKeys, dumpedKeys] = [new Set(chosen.map(keyOf)), new Set(dropped.map(keyOf))];
  const isBack = (each: DroppedObject) =>
    isWanted &&
    (isSchema(each) || chosenKeys.has(keyOf(each)) || (each.isPart && !dumpedKeys.has(keyOf(each))));
  const { back = [], leftOut = [] } = Object.groupBy(objects.values(), (o) =>
    isBack(o) ? "back" : "leftOut",
  );
  const chosenIds = new Set(chosen.map(({ id }) => id));
  const policy = dropped.find(
    ({ id, text, needs }) =>
      text.startsWith("POLICY ") && !chosenIds.has(id) && needs.some((need) => chosenIds.has(need)),
  );
  if (policy !== undefined)
    throw new Error(`the ${objects.get(keyOf(policy))?.name} needs objects that --table leaves out`);
  // A table that comes back because of another one, as by inheritance, gets its rows too.
  const tables = candidates.filter((each) => asked.has(each) || chosenKeys.has(`${PG_CLASS} ${each.oid}`));
  const ofExtensions = tables.filter(({ extensionFilter }) => extensionFilter !== null);
  const settings = await setAside(copy, "configured", ofExtensions, (table) => table.extensionFilter ?? "");
  const rows = [
    ...existing,
    ...tables.map((table) => ({ ...table, sources: [settings.get(table)?.source ?? table.name] })),
  ];
  const load = {
    tables: rows,
    contents: [
      ...existing.map(({ name }) => `rows of ${name}`),
      ...back.flatMap(({ name, isPart }) => (isPart ? [] : name)),
    ],
    schemas: schemas.map(({ sql }) => sql),
    definitions: await dump.definitionsOf(chosen, (entry) => objects.get(keyOf(entry))),
    addresses: chosen.flatMap((entry) => objects.get(keyOf(entry))?.addresses ?? []),
    listings: chosen.flatMap((entry) => objects.get(keyOf(entry))?.listing ?? []),
    inheritedListings: back.flatMap(({ isInheritedKey, listing, linked }) =>
      isInheritedKey && chosenKeys.has(`${PG_CLASS} ${linked?.[0]}`) ? (listing ?? []) : [],
    ),
    linked: back.flatMap(({ linked }) => linked ?? []),
    leftOut: leftOut.filter(({ catalog }) => catalog === PG_CLASS).map(({ oid }) => oid),
  };
  const namesOf = (kind: string) => back.map(({ name }) => name).filter((name) => name.startsWith(kind));
  const omissions = [
    ...leftOut.filter((each) => !each.isPart || dumpedKeys.has(keyOf(each))).map(({ name }) => name),
    ...namesOf("extension").flatMap((name) =>
      isDatabase ? [] : `the privileges in the ${name}: check them`,
    ),
    ...namesOf("materialized view").map((name) => `the rows of the ${name}`),
    ...rows
      .filter(({ isUnlogged }) => isUnlogged)
      .map(({ name }) => `the rows of the unlogged table ${name}`),
  ];
  return { load: rows.length > 0 || isWanted ? load : null, omissions };
}

/** Returns the columns that the transaction has altered, and that the cluster no longer has. */
async function droppedColumnsOf({ copy, live }: Survey) {
  type Column = { readonly attrelid: number; readonly attnum: number; readonly name: string };
  const altered = await copy.rows<Column>(ALTERED_COLUMNS_QUERY);
  const dropped = await live.rows<Column>(
    `SELECT attrelid::int8, attnum FROM pg_attribute WHERE attisdropped AND attrelid = ANY ('{${altered.map(({ attrelid }) => attrelid)}}')`,
  );
  const keys = new Set(dropped.map(({ attrelid, attnum }) => `${attrelid} ${attnum}`));
  return altered.filter(({ attrelid, attnum }) => keys.has(`${attrelid} ${attnum}`));
}

/**
 * Copies some rows of each table into a new table of the copy, and counts them. The planner runs parts of a
 * table's expressions, so its owner selects the rows. The superuser only uses `COPY`, which plans nothing.
 */
async function setAside(
  copy: QueriedDatabase,
  prefix: string,
  tables: readonly OldTable[],
  filterOf: (table: OldTable) => string,
): Promise<SetAside> {
  const sourceOf = ({ oid }: OldTable) => `${ROWS_SCHEMA}.${prefix}_${oid}`;
  const steps = tables.map((table) => {
    const selection = `CREATE UNLOGGED TABLE ${sourceOf(table)} AS SELECT * FROM ONLY ${table.name} ${filterOf(table)}`;
    return `
      BEGIN;
      SELECT ${LOAD_SCHEMA}.prepare_tables('{${table.oid}}') AS undo \\gset
      CALL ${LOAD_SCHEMA}.run_as(${quoteSqlLiteral(table.owner)}, ${quoteSqlLiteral(selection)}, '{}', ${quoteSqlLiteral(table.schema)});
      SELECT ${LOAD_SCHEMA}.execute(:'undo') \\gset
      COMMIT;
      COPY ${sourceOf(table)} TO '/dev/null';
      \\echo :ROW_COUNT`;
  });
  const counts = tables.length === 0 ? [] : await copy.run(steps.join(""));
  return new Map(tables.map((table, at) => [table, { source: sourceOf(table), count: Number(counts[at]) }]));
}
