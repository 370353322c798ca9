/**
 * Determines what a committed transaction did to users' tables. The WAL has only OIDs and file numbers, so
 * the live catalog shows which of them are tables. The functions are pure.
 */
import type { FoundChange } from "../../cluster/backup/search-or-copy.ts";
import type { Commit } from "./read-commits.ts";

/** A row of the live `pg_class`. */
export interface Relation {
  readonly oid: number;
  readonly file: number;
  readonly name: string;
  /** For a partition, the name of the table at the top. */
  readonly root?: string | null;
  /**
   * Whether the relation is a user's table whose rows are in backups, and not an index, catalog, TOAST table
   * or unlogged table.
   */
  readonly isTable: boolean;
}

/**
 * The relations of a database, keyed both by OID and by relfilenode. One map can hold both, because both
 * numbers come from one counter.
 */
type Catalog = ReadonlyMap<number, Relation>;
type JudgedChange = Pick<FoundChange, "kind" | "isUncertain" | "relations" | "rows">;

/** Objects with a lower OID were created by `initdb`. */
const FIRST_NORMAL_OID = 16_384;
const [PG_TYPE, PG_CLASS] = [1247, 1259];

/**
 * Returns the query for the relations that `destructiveChangesOf` needs for these commits, which must all be
 * of one database. The query locks no user table.
 */
export function relationsQuery(commits: readonly Commit[]): string {
  const ids = commits.flatMap(({ of }) => [
    ...of("delete").keys(),
    ...of("update").keys(),
    ...of("lock").keys(),
  ]);
  const anyOfIds = `ANY ('{${[...new Set([PG_TYPE, PG_CLASS, ...ids])]}}')`;
  return `
    SELECT oid::int8, file::int8, oid::regclass::text AS name, pg_partition_root(oid)::text AS root,
      relkind = 'r' AND relpersistence = 'p' AND oid >= ${FIRST_NORMAL_OID} AS "isTable"
    FROM pg_class, coalesce(nullif(relfilenode, 0), pg_relation_filenode(oid), 0) AS file
    WHERE oid = ${anyOfIds} OR file = ${anyOfIds}`;
}

/**
 * Checks whether `destructiveChangesOf` may find anything in the commit, so that the catalog is not queried
 * for ordinary transactions.
 */
export function mayHaveDestructiveChanges(commit: Commit, minRows: number): boolean {
  return commit.of("remove").size > 0 || destructiveChangesOf(commit, new Map(), minRows).length > 0;
}

/**
 * Returns the drops, truncations, rewrites and large deletions or updates that the commit made.
 * @param catalog is empty if the database cannot be queried.
 */
export function destructiveChangesOf(commit: Commit, catalog: Catalog, minRows: number): JudgedChange[] {
  if (commit.of("drop-database").size > 0)
    return [{ kind: "drop-database", isUncertain: false, relations: [], rows: null }];
  const rows = (["delete", "update"] as const).map((kind) => rowChangeIn(commit, catalog, kind));
  const fileChanges =
    commit.of("remove").size === 0 ? [] : [droppedTablesIn(commit, catalog), truncationIn(commit, catalog)];
  const changes = [...fileChanges, ...rows].filter(({ relations }) => relations.length > 0);
  // The smaller changes are listed too, because they may be effects of the large one, as of ON DELETE SET NULL.
  return changes.some(({ rows }) => (rows ?? minRows) >= minRows) ? changes : [];
}

/**
 * Checks whether the transaction rewrote a table. VACUUM FULL, CLUSTER and ALTER TABLE fill a new table whose
 * relfilenode equals its OID, swap the files, and then drop the new table.
 */
export function isRewrite({ of }: Commit): boolean {
  return !new Set(of("drop").keys()).isDisjointFrom(of("create"));
}

function droppedTablesIn(commit: Commit, catalog: Catalog): JudgedChange {
  const [created, deleted] = [commit.of("create"), commit.of("delete")];
  const droppedOids = new Set(commit.of("drop").keys()).difference(created);
  // Dropping a table deletes its row type from `pg_type`, whereas an index or a sequence has no row type.
  // This evidence is unavailable if the catalogs have been moved to new files since the commit.
  const [hasDeletedRowType, isCatalogFileKnown] = [PG_TYPE, PG_CLASS].map(
    (oid) => deleted.has(oid) || deleted.has(catalog.get(oid)?.file ?? 0),
  );
  // The drop is uncertain if it may be a side effect: a temporary table may have been dropped together with a
  // TRUNCATE, and a rewrite drops the old TOAST table.
  const isDroppedFileRemoved = created.size === 0 || !droppedOids.isDisjointFrom(commit.of("remove"));
  const isUncertain = !hasDeletedRowType || !isDroppedFileRemoved || isRewrite(commit);
  return {
    kind: "drop",
    isUncertain,
    relations: hasDeletedRowType || !isCatalogFileKnown ? [...droppedOids] : [],
    rows: null,
  };
}

/**
 * Returns the tables that the commit truncated or rewrote. REINDEX also replaces files, but takes exclusive
 * locks only on indexes. A move to another tablespace does not qualify as replacing a file.
 */
function truncationIn(commit: Commit, catalog: Catalog): JudgedChange {
  const { of } = commit;
  const [created, kind] = [of("create"), isRewrite(commit) ? "rewrite" : "truncate"] as const;
  const oldestCreatedFile = created.keys().reduce((one, other) => Math.min(one, other), Infinity);
  const lockedOids =
    of("replace").size === 0
      ? []
      : [...new Set(of("lock").keys()).difference(created).difference(of("drop"))];
  // If a table's file is older than the transaction, the transaction only locked that table.
  const tables = lockedOids
    .flatMap((oid) => catalog.get(oid) ?? [])
    .filter(({ isTable, file }) => isTable && file >= oldestCreatedFile);
  const relations =
    tables.length > 0 ? tables.map(({ oid }) => oid) : lockedOids.filter((oid) => !catalog.has(oid));
  const isUncertain =
    kind === "rewrite" || tables.length === 0 || tables.some(({ file }) => !created.has(file));
  return { kind, isUncertain, relations, rows: null };
}

/**
 * Adds up the rows that the commit deleted or updated. The result is uncertain if a file no longer belongs to
 * any relation, because it may have been a TOAST table, whose rows are only chunks of values.
 */
function rowChangeIn({ of }: Commit, catalog: Catalog, kind: "delete" | "update"): JudgedChange {
  const rowCountsByFile = [...of(kind)].filter(
    ([file]) => catalog.get(file)?.isTable ?? file >= FIRST_NORMAL_OID,
  );
  const relations = rowCountsByFile.map(([file]) => catalog.get(file)?.oid ?? file);
  const rows = rowCountsByFile.reduce((sum, [, count]) => sum + count, 0);
  return { kind, isUncertain: relations.some((id) => !catalog.has(id)), relations, rows };
}
