/**
 * Reads and changes the publications, subscriptions and logical slots of one database, over a connection to
 * that database.
 */
import postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isSameSet } from "../../base/same-set.ts";
import { parsePublisherAccess } from "../../cluster/replication/leftover-slots.ts";
import {
  DEFAULT_PLUGIN,
  type SubscriptionSpec,
  type SubscriptionState,
  type TableDefinition,
  whyRowsCannotBeStored,
} from "../../cluster/replication/logical-replication.ts";
import type { PublicationStatement } from "../../cluster/replication/publications.ts";
import type {
  LeftoverSlot,
  ObservedPublisher,
  ObservedSubscription,
  ProgressFingerprints,
  RecordLeftoverSlot,
  SlotStatement,
  SubscriptionStatement,
} from "../../cluster/replication/subscriptions.ts";
import {
  commentWithRecord,
  replacedEntriesBetween,
  splitCommentAndRecord,
} from "../../cluster/replication/table-record.ts";
import type { LogicalStatement, ObservedLogicalReplication } from "../../cluster/roles/catalog.ts";
import type { DatabaseContentsRequest } from "../../cluster/roles/declared.ts";
import { isServerAnswer } from "../driver.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";
import {
  askPublisher,
  type LocalPublisher,
  type PublisherServer,
  readPublisherSlots,
} from "./ask-publisher.ts";
import { readIdentities } from "./identity-catalog.ts";
import {
  catalogEntriesOf,
  LEFTOVER_SLOT_QUERY,
  PUBLISHER_QUERY,
  type PublishedTablesRow,
  parseSubscriptionsAndSlotsRow,
  publishedTablesQuery,
  STORAGE_TABLES_QUERY,
  SUBSCRIPTIONS_AND_SLOTS_QUERY,
  SUBSCRIPTIONS_QUERY,
  type SubscriptionsAndSlotsRow,
  TABLE_SYNC_PROGRESS_QUERY,
  TABLES_QUERY,
} from "./logical-catalog-query.ts";
import { createLogicalSlotSql, dropSlotSql, renderLogicalStatement } from "./logical-sql.ts";
import { publicationSql, readPublications } from "./publication-catalog.ts";
import type { CheckRowFilters } from "./row-filter-check.ts";

/**
 * Reads the logical replication objects of the connected database, and queries the publisher of each declared
 * subscription. Rejects if the database cannot be read.
 */
export async function readLogicalReplication(
  sql: postgres.Sql,
  { publications = {}, subscriptions = {} }: NonNullable<DatabaseContentsRequest["logical"]>,
  major: number | null,
  clock: Clock,
  judge: CheckRowFilters,
): Promise<ObservedLogicalReplication> {
  const [row] = await sql.unsafe<SubscriptionsAndSlotsRow[]>(SUBSCRIPTIONS_AND_SLOTS_QUERY, [
    JSON.stringify(Object.keys(subscriptions)),
  ]);
  if (row === undefined) throw new Error("the query for logical replication answers with no row");
  const observed = parseSubscriptionsAndSlotsRow(row);
  const declaredSubscriptions = Object.entries(subscriptions).flatMap(([name, spec]) =>
    spec === null ? [] : [{ name, spec }],
  );
  const publishers = await Promise.all(
    declaredSubscriptions.map(
      async ({ name, spec }) =>
        [
          name,
          await describePublisher(
            sql,
            spec,
            observed.subscriptions.get(name),
            { ...observed.place, major },
            clock,
          ),
        ] as const,
    ),
  );
  return {
    ...observed,
    publications: await readPublications(sql, publications, judge),
    identities: await readIdentities(sql),
    publishers: new Map(publishers),
  };
}

async function describePublisher(
  sql: postgres.Sql,
  spec: SubscriptionSpec,
  existing: ObservedSubscription | undefined,
  localServer: LocalPublisher,
  clock: Clock,
): Promise<Result<ObservedPublisher, string>> {
  const formerPublications =
    existing === undefined || isSameSet(existing.publications, spec.publications)
      ? null
      : existing.publications;
  const facts = await askPublisher(spec, formerPublications, localServer, clock);
  if (!facts.ok) return err(facts.error);
  const { started, declared, former, ...server } = facts.value;
  const { tables, publications } = declared;
  type LocalTablesRow = Pick<PublisherServer, "system" | "started"> & {
    readonly tables: readonly TableDefinition[];
  };
  const [local] = await sql.unsafe<LocalTablesRow[]>(TABLES_QUERY, [
    JSON.stringify(tables.map(({ schema, table }) => [schema, table])),
  ]);
  const nameOf = ({ schema, table }: TableDefinition) => `${schema}.${table}`;
  const subscribedTables = new Set(existing?.tables);
  const filled: string[] = [];
  const isNew = (each: TableDefinition) => !subscribedTables.has(nameOf(each));
  const publishedColumns = new Map(tables.map((each) => [nameOf(each), each.columns]));
  const hasPublishedKey = (table: TableDefinition) =>
    table.keys?.some((key) =>
      key.every((column) => Object.hasOwn(publishedColumns.get(nameOf(table)) ?? {}, column)),
    );
  // A table that is about to be copied into must be empty, with one exception. A new subscription may add to
  // the rows from other publishers if the table has a key whose columns are published, because PostgreSQL
  // then refuses a duplicate row.
  for (const each of (local?.tables ?? []).filter(
    (table) => isNew(table) && (existing !== undefined || !hasPublishedKey(table)),
  ))
    if (await hasRows(sql, each)) filled.push(nameOf(each));
  return ok({
    ...server,
    isSelf: local?.system === server.system && local.started === started,
    publications,
    tables: catalogEntriesOf(declared, server.system),
    formerTables:
      former !== null && former.publications.length === formerPublications?.length
        ? catalogEntriesOf(former, server.system)
        : null,
    filled,
    hidden: tables.filter((each) => each.isHidden && isNew(each)).map(nameOf),
    obstacles: whyRowsCannotBeStored(tables, local?.tables ?? []),
  });
}

/**
 * Checks whether a table has rows, without running a query on it. A query would make the planner run
 * functions of the table's owner as the superuser: those in indexes, statistics and partition keys. `COPY` of
 * a table plans nothing, and refuses a view. A `COPY` to `/dev/full` fails at the first rows, and succeeds if
 * there are none. Any other error from PostgreSQL, as for a locked table, also returns true, because the
 * table may have rows.
 */
async function hasRows(sql: postgres.Sql, { schema, table }: TableDefinition): Promise<boolean> {
  try {
    const storageTables = await sql.unsafe<{ name: string }[]>(STORAGE_TABLES_QUERY, [
      `${quoteSqlIdentifier(schema)}.${quoteSqlIdentifier(table)}`,
    ]);
    for (const { name } of storageTables) await sql.unsafe(`COPY ${name} TO '/dev/full'`);
    return false;
  } catch (error) {
    if (isServerAnswer(error)) return true;
    throw error;
  }
}

/**
 * Returns the current state of each subscription of the connected database. The publishers are queried too,
 * because only a publisher knows how far its subscription lags.
 */
export async function readSubscriptionStates(
  sql: postgres.Sql,
  declared: Readonly<Record<string, SubscriptionSpec | null>>,
  localServer: LocalPublisher,
  clock: Clock,
): Promise<readonly SubscriptionState[]> {
  const rows = await sql.unsafe<Omit<SubscriptionState, "behindBytes">[]>(SUBSCRIPTIONS_QUERY);
  return Promise.all(
    rows.map(async (row) => ({
      ...row,
      behindBytes: (await readSubscriptionLag(row, declared, localServer, clock))?.behindBytes ?? null,
    })),
  );
}

/**
 * Returns the progress indicators of each subscription of the connected database, by the subscription's OID.
 */
export async function readSubscriptionProgress(
  sql: postgres.Sql,
  declared: Readonly<Record<string, SubscriptionSpec | null>>,
  localServer: LocalPublisher,
  clock: Clock,
): Promise<readonly (readonly [id: number, marks: ProgressFingerprints])[]> {
  const rows =
    await sql.unsafe<{ id: number; name: string; slot: string | null; copy: string | null }[]>(
      TABLE_SYNC_PROGRESS_QUERY,
    );
  const progressOf = async (row: (typeof rows)[number]) => {
    const lag = await readSubscriptionLag(row, declared, localServer, clock);
    const changes = lag !== null && lag.behindBytes > IGNORED_LAG_BYTES_MAX ? String(lag.confirmedLsn) : null;
    return [row.id, { changes, copy: row.copy }] as const;
  };
  return Promise.all(rows.map(progressOf));
}

/**
 * A lag of up to this size is treated as none, because the WAL of an idle publisher may end inside a record.
 */
const IGNORED_LAG_BYTES_MAX = 16_384;

/**
 * Queries a subscription's publisher for the subscription's lag. Returns null if the subscription is not
 * declared, or its publisher does not answer or does not have its slot.
 */
async function readSubscriptionLag(
  { name, slot }: Pick<SubscriptionState, "name" | "slot">,
  declared: Readonly<Record<string, SubscriptionSpec | null>>,
  localServer: LocalPublisher,
  clock: Clock,
): Promise<{ readonly confirmedLsn: number; readonly behindBytes: number } | null> {
  const spec = Object.hasOwn(declared, name) ? (declared[name] ?? null) : null;
  const answer = spec === null ? null : await readPublisherSlots(spec, localServer, clock);
  if (answer?.ok !== true) return null;
  const confirmedLsn = answer.value.slots.find((each) => each.name === slot)?.confirmedLsn ?? null;
  return confirmedLsn === null
    ? null
    : { confirmedLsn, behindBytes: Math.max(0, answer.value.lsn - confirmedLsn) };
}

/**
 * The driver's options for a prepared statement, for which the protocol accepts only a single SQL statement.
 */
const SINGLE_STATEMENT = { prepare: true, simple: false };
const PUBLISHER_DEADLINE = "10s";

/**
 * Executes one change of a publication, a subscription or a logical slot. If the publisher does not answer
 * when a subscription is dropped, the slot is recorded as leftover, and the subscription is dropped without
 * it. Rejects with PostgreSQL's message.
 */
export async function executeLogicalStatement(
  sql: postgres.Sql,
  statement: LogicalStatement,
  major: number,
  recordLeftoverSlot: RecordLeftoverSlot | undefined,
): Promise<void> {
  if ("publication" in statement) return changePublication(sql, statement, major);
  if (statement.kind !== "drop-subscription" || statement.isDetached === true)
    return executeStatement(sql, statement, major);
  const { inside: database, subscription } = statement;
  type LeftoverSlotRow = Pick<LeftoverSlot, "slot" | "copySlots" | "receivedLsn"> & {
    id: number;
    conninfo: string;
    comment: string;
  };
  // The slot's facts are read first, because even a `DROP SUBSCRIPTION` that fails stops the worker and loses
  // the position of the replication origin.
  const [slotRow] = await sql.unsafe<LeftoverSlotRow[]>(LEFTOVER_SLOT_QUERY, [subscription]);
  try {
    await sql.unsafe(`SET statement_timeout = '${PUBLISHER_DEADLINE}'`);
    await executeStatement(sql, statement, major);
  } catch (error) {
    const isPublisherUnreachable =
      error instanceof postgres.PostgresError && /^(?:08|57014)/.test(error.code);
    if (!isPublisherUnreachable) throw error;
    if (slotRow !== undefined) {
      const { id, conninfo, comment, ...facts } = slotRow;
      const system = splitCommentAndRecord(comment).record?.system ?? null;
      await recordLeftoverSlot?.(
        { database, subscription, ...parsePublisherAccess(conninfo), ...facts, system },
        id,
      );
    }
    await executeStatement(sql, { ...statement, isDetached: true }, major);
  }
}

/**
 * Changes a publication in one transaction, and records in its SQL comment which of the catalog rows that
 * publish its tables (such as rows of `pg_publication_rel`) were replaced. From that record, subscribers know
 * which tables have stayed in the publication although their catalog rows are new.
 */
async function changePublication(
  sql: postgres.Sql,
  statement: PublicationStatement,
  major: number,
): Promise<void> {
  const { kind, publication } = statement;
  await sql.begin(async (transaction) => {
    const read = async () =>
      (await transaction.unsafe<PublishedTablesRow[]>(publishedTablesQuery([publication], major)))[0];
    const before = kind === "set-publication" || kind === "replace-publication" ? await read() : undefined;
    for (const text of publicationSql(statement)) await transaction.unsafe(text, [], SINGLE_STATEMENT);
    if (before === undefined) return;
    const [after = before, [{ system = "" } = {}]] = [
      await read(),
      await transaction.unsafe<PublisherServer[]>(PUBLISHER_QUERY),
    ];
    const tables = replacedEntriesBetween(catalogEntriesOf(before, system), catalogEntriesOf(after, null));
    const { comment, record } = splitCommentAndRecord(before.comments[0] ?? "");
    if (record === null && Object.keys(tables).length === 0) return;
    await transaction.unsafe(
      `COMMENT ON PUBLICATION ${quoteSqlIdentifier(publication)} IS ${quoteSqlLiteral(commentWithRecord(comment, { system, tables }))}`,
    );
  });
}

async function executeStatement(
  sql: postgres.Sql,
  statement: SubscriptionStatement | SlotStatement,
  major: number,
): Promise<void> {
  const { texts, isTransaction } = renderLogicalStatement(statement, major);
  const run = async (session: postgres.Sql) => {
    for (const text of texts) await session.unsafe(text, [], SINGLE_STATEMENT);
  };
  if (isTransaction === true) await sql.begin((transaction) => run(transaction as unknown as postgres.Sql));
  else await run(sql);
}

/**
 * Creates the slot for a subscription to another database of this server, and then calls `subscribe`.
 * `source` is a connection to that other database. The slot is dropped again if PostgreSQL refuses the
 * subscription.
 */
export async function withLocalSlot(
  source: postgres.Sql,
  slot: string,
  major: number,
  subscribe: () => Promise<void>,
): Promise<void> {
  for (const text of createLogicalSlotSql(slot, DEFAULT_PLUGIN, major)) await source.unsafe(text);
  try {
    await subscribe();
  } catch (error) {
    // The slot stays if the error is not PostgreSQL's answer, because the subscription may then exist.
    if (isServerAnswer(error)) await source.unsafe(dropSlotSql(slot));
    throw error;
  }
}
