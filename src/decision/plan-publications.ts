/** The steps for the publications of a database. Pure. */
import { isSameSet } from "../base/same-set.ts";
import { PUBLISHED_OPERATIONS, type PublicationSpec } from "../cluster/logical-replication.ts";
import type {
  ObservedPublication,
  ObservedPublications,
  PublicationStatement,
} from "../cluster/publications.ts";
import { plainCondition } from "../cluster/row-filter.ts";
import type { LogicalPlan } from "./catalog-step.ts";

/** @param inside the database. */
export function planPublications(
  inside: string,
  declared: Readonly<Record<string, PublicationSpec | null>>,
  observed: ObservedPublications,
): LogicalPlan {
  const steps = Object.entries(declared).flatMap(([publication, spec]) => {
    const kind = publicationStep(spec, observed.get(publication));
    if (kind === null) return [];
    const statement: PublicationStatement =
      kind === "drop-publication" || spec === null
        ? { kind: "drop-publication", inside, publication }
        : { kind, inside, publication, spec };
    return [{ statement, what: `publication ${publication}` }];
  });
  return { steps, unmet: [] };
}

type PublicationKind = PublicationStatement["kind"];

function publicationStep(
  spec: PublicationSpec | null,
  present: ObservedPublication | undefined,
): PublicationKind | null {
  if (spec === null) return present === undefined ? null : "drop-publication";
  if (present === undefined) return "create-publication";
  const { allTables = false, schemas = [], viaRoot = false, operations = PUBLISHED_OPERATIONS } = spec;
  const named = Object.entries(spec.tables ?? {}).flatMap(([schema, each]) =>
    Object.entries(each).map(([table, form]) => ({ schema, table, ...form })),
  );
  const isEmpty = named.length + schemas.length === 0;
  const wasEmpty = present.tables.length + present.schemas.length === 0;
  // PostgreSQL cannot change these.
  if (allTables !== present.allTables || (isEmpty && !wasEmpty)) return "replace-publication";
  const isSame =
    viaRoot === present.viaRoot &&
    isSameSet(operations, present.operations) &&
    isSameSet(schemas, present.schemas) &&
    named.length === present.tables.length &&
    named.every(({ schema, table, columns, where }) => {
      const own = present.tables.find((each) => each.schema === schema && each.table === table);
      if (own === undefined) return false;
      const hasColumns = columns === undefined ? own.columns === null : isSameSet(columns, own.columns ?? []);
      const hasRows =
        where === undefined || own.where === null
          ? where === undefined && own.where === null
          : plainCondition(where) === plainCondition(own.where);
      return hasColumns && hasRows;
    });
  return isSame ? null : "set-publication";
}
