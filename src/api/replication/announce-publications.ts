/** Describes how a change of publications affects writers and subscribers, before the change is made. */

import { formatFirstNames } from "../../base/first-names.ts";
import { isSameJson } from "../../base/json-hash.ts";
import { sqlName } from "../../base/sql-name.ts";
import type { Change } from "../../cluster/command.ts";
import { PREDICT_PUBLICATION_EFFECTS } from "../../cluster/replication/calls.ts";
import type {
  IdentityMismatch,
  IdentityMismatches,
  PublicationChanges,
  PublicationWidening,
} from "../../cluster/replication/replica-identity.ts";
import { databaseSpecOf } from "../../cluster/roles/declared.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";

const NAMES_LISTED_MAX = 10;
/**
 * The most sentences in a notice. The notice is sent in an HTTP header, and a spec may change hundreds of
 * databases.
 */
const SENTENCES_MAX = 4;

/**
 * Returns the sentences that warn about a change of publications. The primary is asked only if the change
 * creates or alters a publication.
 */
export async function announcePublications(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  change: Change | null,
): Promise<readonly string[]> {
  const { reign } = snapshot.state;
  const changes = publicationChangesByDatabase(snapshot.state, change);
  if (reign === null || Object.keys(changes).length === 0) return [];
  const answer = isUnreachable(snapshot, reign.primaryId)
    ? null
    : await ports.ask(reign.primaryId, PREDICT_PUBLICATION_EFFECTS, changes);
  if (answer?.ok !== true)
    return [
      `It is not known whether published tables will refuse UPDATE and DELETE, or subscribers lack rows: ${answer?.error ?? "the primary cannot be reached"}.`,
    ];
  const sentences = [
    ...answer.value
      .filter(({ count }) => count > 0)
      .map(
        (each) =>
          `After this change ${describeTablesRefusingUpdates(each)} ${describeReplicaIdentityRemedies(each)}`,
      ),
    ...answer.value.flatMap(({ database, widenings }) =>
      widenings.map((each) => describeNewlyPublishedData(database, each)),
    ),
  ];
  const omittedCount = sentences.length - SENTENCES_MAX;
  return omittedCount > 0
    ? [
        ...sentences.slice(0, SENTENCES_MAX),
        `The same applies to ${omittedCount} more databases or publications.`,
      ]
    : sentences;
}

/**
 * Returns the changes of publications by database, for the databases in which a publication is created or
 * altered.
 */
function publicationChangesByDatabase(
  { spec }: ClusterState,
  change: Change | null,
): Readonly<Record<string, PublicationChanges>> {
  if (change?.kind !== "declare" && change?.kind !== "change-spec") return {};
  const { databases = {} } = (change.kind === "declare" ? change.changes : change.declares) ?? {};
  // A spec file repeats all publications, so they are compared by value. A `declare` request reuses the
  // stored objects for the publications that it does not name, so they are compared by identity, and every
  // named publication is checked.
  const isUnchanged = change.kind === "declare" ? Object.is : isSameJson;
  const changed = Object.entries(databases).flatMap(([database, each]) => {
    const before = new Map(Object.entries(databaseSpecOf(spec.declared, database)?.publications ?? {}));
    const changedEntries = Object.entries(each?.publications ?? {}).filter(
      ([name, declaration]) => !isUnchanged(before.get(name) ?? null, declaration),
    );
    return changedEntries.some(([, declaration]) => declaration !== null)
      ? [[database, Object.fromEntries(changedEntries)] as const]
      : [];
  });
  return Object.fromEntries(changed);
}

/** Describes the tables on which UPDATE or DELETE is refused, in a sentence that starts with "PostgreSQL". */
export function describeTablesRefusingUpdates({ database, tables, count }: IdentityMismatches): string {
  const refused = new Set(tables.flatMap(({ operations }) => operations.map((each) => each.toUpperCase())));
  const tableTexts = tables.map((each) => `${each.schema}.${each.table} (${whyTableRefusesUpdates(each)})`);
  const moreSuffix = count > tables.length ? `, and of ${count - tables.length} more tables` : "";
  return `PostgreSQL REFUSES each ${[...refused].join(" and ")} of ${tableTexts.join(", ")}${moreSuffix} in ${database}.`;
}

function whyTableRefusesUpdates({ publication, flaw, columns }: IdentityMismatch): string {
  const names = columns.join(", ");
  return {
    keyless: `it is in the publication ${publication}, and has no replica identity`,
    filter: `its replica identity lacks ${names}, which the row filter of ${publication} reads`,
    columns: `the list of columns in ${publication} lacks ${names} of its replica identity`,
    full: `its replica identity is FULL, which allows no list of columns in ${publication}`,
    generated: `its replica identity has the generated ${names}, which ${publication} does not publish`,
  }[flaw];
}

/** Describes the remedies for tables on which UPDATE or DELETE is refused, in complete sentences. */
export function describeReplicaIdentityRemedies({ database, tables }: IdentityMismatches): string {
  const statements = tables.flatMap(({ schema, table, cure }) => {
    if (cure === null) return [];
    const identity = typeof cure === "string" ? cure : `USING INDEX ${sqlName(cure.index)}`;
    return [`ALTER TABLE ${sqlName(schema)}.${sqlName(table)} REPLICA IDENTITY ${identity};`];
  });
  const otherRemedies = tables.flatMap(({ schema, table, flaw, columns, cure }) => {
    if (cure !== null) return [];
    return flaw === "columns"
      ? `Add ${columns.join(", ")} to the list of columns of ${schema}.${table}.`
      : `Give ${schema}.${table} a unique index of published NOT NULL columns, with all that its row filters read, and choose that with REPLICA IDENTITY USING INDEX.`;
  });
  return [
    ...(statements.length === 0 ? [] : [`Run in ${database}: ${statements.join(" ")}`]),
    ...otherRemedies,
    "Or publish no updates and deletes: --operations insert,truncate.",
  ].join(" ");
}

function describeNewlyPublishedData(
  database: string,
  { publication, rows, columns, operations }: PublicationWidening,
): string {
  const describeAddition = (prefix: string, names: readonly string[]) =>
    names.length === 0 ? [] : [`${prefix} ${formatFirstNames(names, NAMES_LISTED_MAX)}`];
  const additions = [
    ...describeAddition("other rows of", rows),
    ...describeAddition("more columns of", columns),
    ...describeAddition("also", operations),
  ];
  return `The publication ${publication} in ${database} will send ${additions.join("; ")}. That applies only to later changes: its subscribers do NOT get the existing data that it left out. To copy that, drop the subscription, truncate its tables, and create it again.`;
}
