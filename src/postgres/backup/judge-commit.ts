/** Says what a commit has done to users' tables. The WAL has only numbers, so the live catalog tells which of them are tables. Pure. */
import type { FoundChange } from "../../cluster/backup/look-back.ts";
import type { Commit } from "./read-commits.ts";

/** A row of the live `pg_class`. */
export interface Relation {
  readonly oid: number;
  readonly file: number;
  readonly name: string;
  /** It is a user's table whose rows a backup has: no index, catalog, TOAST table or unlogged table. */
  readonly isTable: boolean;
}

/** The relations of a database, by their OIDs and by their files. Both numbers come from one counter. */
type Catalog = ReadonlyMap<number, Relation>;
type Judged = Pick<FoundChange, "kind" | "isUncertain" | "relations" | "rows">;

/** Objects below it come from `initdb`. */
const FIRST_NORMAL_OID = 16_384;
const [PG_TYPE, PG_CLASS] = [1247, 1259];

/** The query for the relations that `changesOf` needs for these commits of one database. It locks no table. */
export function relationsQuery(commits: readonly Commit[]): string {
  const ids = commits.flatMap(({ of }) => [
    ...of("delete").keys(),
    ...of("update").keys(),
    ...of("lock").keys(),
  ]);
  const wanted = `ANY ('{${[...new Set([PG_TYPE, PG_CLASS, ...ids])]}}')`;
  return `
    SELECT oid::int8, file::int8, oid::regclass::text AS name,
      relkind = 'r' AND relpersistence = 'p' AND oid >= ${FIRST_NORMAL_OID} AS "isTable"
    FROM pg_class, coalesce(nullif(relfilenode, 0), pg_relation_filenode(oid), 0) AS file
    WHERE oid = ${wanted} OR file = ${wanted}`;
}

/** Whether `changesOf` may find anything, so that the catalog is not asked about ordinary transactions. */
export function mayMatter(commit: Commit, minRows: number): boolean {
  return commit.of("remove").size > 0 || changesOf(commit, new Map(), minRows).length > 0;
}

/** @param catalog is empty if the database cannot be asked. */
export function changesOf(commit: Commit, catalog: Catalog, minRows: number): Judged[] {
  if (commit.of("drop-database").size > 0)
    return [{ kind: "drop-database", isUncertain: false, relations: [], rows: null }];
  const rows = (["delete", "update"] as const).map((kind) => rowsIn(commit, catalog, kind));
  const files =
    commit.of("remove").size === 0 ? [] : [dropIn(commit, catalog), truncationIn(commit, catalog)];
  return [...files, ...rows].filter(
    ({ relations, rows }) => relations.length > 0 && (rows ?? minRows) >= minRows,
  );
}

/** VACUUM FULL, CLUSTER and ALTER TABLE fill a new table, whose file has the number of its OID, and drop it after swapping the files. */
function rewrites({ of }: Commit): boolean {
  return !new Set(of("drop").keys()).isDisjointFrom(of("create"));
}

function dropIn(commit: Commit, catalog: Catalog): Judged {
  const [created, deleted] = [commit.of("create"), commit.of("delete")];
  const gone = new Set(commit.of("drop").keys()).difference(created);
  // A table has a row type, and an index or a sequence has none. Nothing shows that if the catalogs' files have changed since.
  const [hasType, isKnown] = [PG_TYPE, PG_CLASS].map(
    (oid) => deleted.has(oid) || deleted.has(catalog.get(oid)?.file ?? 0),
  );
  // A temporary table may have been dropped beside a TRUNCATE, and a rewrite drops the old TOAST table.
  const losesFile = created.size === 0 || !gone.isDisjointFrom(commit.of("remove"));
  const isUncertain = !hasType || !losesFile || rewrites(commit);
  return { kind: "drop", isUncertain, relations: hasType || !isKnown ? [...gone] : [], rows: null };
}

/** REINDEX replaces files too, and locks only indexes exclusively. A move to another tablespace replaces none. */
function truncationIn(commit: Commit, catalog: Catalog): Judged {
  const { of } = commit;
  const [created, kind] = [of("create"), rewrites(commit) ? "rewrite" : "truncate"] as const;
  const oldest = created.keys().reduce((one, other) => Math.min(one, other), Infinity);
  const locked =
    of("replace").size === 0
      ? []
      : [...new Set(of("lock").keys()).difference(created).difference(of("drop"))];
  // A table whose file is older than the transaction was only locked by it.
  const tables = locked
    .flatMap((oid) => catalog.get(oid) ?? [])
    .filter(({ isTable, file }) => isTable && file >= oldest);
  const relations =
    tables.length > 0 ? tables.map(({ oid }) => oid) : locked.filter((oid) => !catalog.has(oid));
  const isUncertain =
    kind === "rewrite" || tables.length === 0 || tables.some(({ file }) => !created.has(file));
  return { kind, isUncertain, relations, rows: null };
}

/** A file that no relation has any more may have been a TOAST table's, whose rows are pieces of values. */
function rowsIn({ of }: Commit, catalog: Catalog, kind: "delete" | "update"): Judged {
  const counted = [...of(kind)].filter(([file]) => catalog.get(file)?.isTable ?? file >= FIRST_NORMAL_OID);
  const relations = counted.map(([file]) => catalog.get(file)?.oid ?? file);
  const rows = counted.reduce((sum, [, count]) => sum + count, 0);
  return { kind, isUncertain: relations.some((id) => !catalog.has(id)), relations, rows };
}
