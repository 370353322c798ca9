/** Plans the steps that bring a database's publications to their declared state, with pure functions. */
import { err, ok, type Result } from "../../base/result.ts";
import { isSameSet } from "../../base/same-set.ts";
import { PUBLISHED_OPERATIONS, type PublicationSpec } from "../../cluster/replication/logical-replication.ts";
import {
  type CheckedPublicationTable,
  type ObservedPublication,
  type ObservedPublications,
  type PublicationStatement,
  type PublishedTable,
  tableKey,
} from "../../cluster/replication/publications.ts";
import type { PublicationEntry } from "../../cluster/replication/replica-identity.ts";
import type { LogicalPlan } from "../roles/catalog-step.ts";

/**
 * Plans at most one statement for each declared publication. A publication with a row filter that PostgreSQL
 * rejects is left unchanged.
 *
 * @param inside the name of the database.
 */
export function planPublications(
  inside: string,
  declared: Readonly<Record<string, PublicationSpec | null>>,
  observed: ObservedPublications,
): LogicalPlan {
  const plans = Object.entries(declared).map(([publication, spec]): LogicalPlan => {
    const what = `publication ${publication}`;
    if (observed.locked.includes(publication))
      return {
        steps: [],
        unmet: [{ what, state: "pending", reason: `The ${what} waits for a lock on one of its tables.` }],
      };
    const tables = wantedTables(observed.declared.get(publication) ?? []);
    if (!tables.ok)
      return { steps: [], unmet: [{ what, reason: `The publication ${publication}: ${tables.error}.` }] };
    const present = observed.present.get(publication);
    const statement = statementFor({ inside, publication }, spec, tables.value, present);
    return { steps: statement === null ? [] : [{ statement, what }], unmet: [] };
  });
  return { steps: plans.flatMap(({ steps }) => steps), unmet: plans.flatMap(({ unmet }) => unmet) };
}

export interface WantedTable extends PublishedTable, PublicationEntry {
  /** The row filter as PostgreSQL prints it after it was set to `where`. */
  readonly shown: string | null;
}

/**
 * Returns the tables that a publication should contain. As with `TABLE t` in SQL, a table that inherits from
 * a listed table gets that table's columns and row filter, unless it is listed itself.
 */
export function wantedTables(
  checkedTables: readonly CheckedPublicationTable[],
): Result<readonly WantedTable[], string> {
  const listedKeys = new Set(checkedTables.map(tableKey));
  const wanted = new Map<string, WantedTable>();
  for (const { schema, table, columns, filter, heirs } of checkedTables) {
    if (filter?.ok === false) return err(`the row filter of ${schema}.${table}: ${filter.error}`);
    const { written: where = null, rewritten: shown = null, filtered = null } = filter?.value ?? {};
    const columnsAndFilter = { columns, where, shown, filtered };
    for (const name of [
      { schema, table },
      ...heirs.filter((descendant) => !listedKeys.has(tableKey(descendant))),
    ]) {
      const each = { ...name, ...columnsAndFilter };
      const other = wanted.get(tableKey(name));
      if (other !== undefined && !isAsWanted(other, each))
        return err(
          `${name.schema}.${name.table} inherits from tables with different columns or row filters: list it explicitly in the publication`,
        );
      wanted.set(tableKey(name), each);
    }
  }
  return ok([...wanted.values()]);
}

function statementFor(
  target: Pick<PublicationStatement, "inside" | "publication">,
  spec: PublicationSpec | null,
  tables: readonly WantedTable[],
  present: ObservedPublication | undefined,
): PublicationStatement | null {
  if (spec === null) return present === undefined ? null : { kind: "drop-publication", ...target };
  const { allTables = false, schemas = [], viaRoot = false, operations = PUBLISHED_OPERATIONS } = spec;
  const wanted = { allTables, schemas, tables, viaRoot, operations };
  if (present === undefined) return { kind: "create-publication", ...target, wanted };
  // ALTER PUBLICATION cannot change whether a publication covers all tables.
  if (allTables !== present.allTables) return { kind: "replace-publication", ...target, wanted };
  const presentTables = new Map(present.tables.map((each) => [tableKey(each), each]));
  const unchangedKeys = new Set(
    tables.filter((each) => isAsWanted(presentTables.get(tableKey(each)), each)).map(tableKey),
  );
  const dropped = {
    schemas: [...new Set(present.schemas).difference(new Set(schemas))],
    tables: present.tables.filter((each) => !unchangedKeys.has(tableKey(each))),
  };
  const added = {
    schemas: [...new Set(schemas).difference(new Set(present.schemas))],
    tables: tables.filter((each) => !unchangedKeys.has(tableKey(each))),
  };
  const isSame =
    viaRoot === present.viaRoot &&
    isSameSet(operations, present.operations) &&
    [dropped, added].every((each) => each.schemas.length + each.tables.length === 0);
  if (isSame) return null;
  return { kind: "set-publication", ...target, dropped, options: { viaRoot, operations }, added };
}

/**
 * Checks whether a published table has the wanted columns and row filter. A filter that was set from the
 * declared text itself, as by hand, is printed as `where` instead of in its reprinted form, so both are
 * accepted.
 */
function isAsWanted(
  presentTable: PublishedTable | undefined,
  { columns, where, shown }: WantedTable,
): boolean {
  if (presentTable === undefined) return false;
  const hasSameColumns =
    columns === null ? presentTable.columns === null : isSameSet(columns, presentTable.columns ?? []);
  return hasSameColumns && (presentTable.where === where || presentTable.where === shown);
}
