/**
 * Reads and changes the publications, subscriptions and logical slots of one database, over a connection to
 * that database.
 */
import postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isSameSet } from "../../base/same-set.ts";
import { accessIn } from "../../cluster/replication/left-slots.ts";
import {
  DEFAULT_PLUGIN,
  type SubscriptionSpec,
  type SubscriptionState,
  type TableForm,
  whyNotStored,
} from "../../cluster/replication/logical-replication.ts";
import type { PublicationStatement } from "../../cluster/replication/publications.ts";
import type {
  LeftSlot,
  NoteLeftSlot,
  ObservedPublisher,
  ObservedSubscription,
  ProgressMarks,
  SlotStatement,
  SubscriptionStatement,
} from "../../cluster/replication/subscriptions.ts";
import { commentWith, readComment, replacedBetween } from "../../cluster/replication/table-record.ts";
import type { LogicalStatement, ObservedLogical } from "../../cluster/roles/catalog.ts";
import type { InsideQuestion } from "../../cluster/roles/declared.ts";
import { identifier, literal } from "../quote-sql.ts";
import { askPublisher, askSlots, type OwnServer, type PublisherServer } from "./ask-publisher.ts";
import { readIdentities } from "./identity-catalog.ts";
import {
  COPIES_QUERY,
  entriesOf,
  LEAVING_QUERY,
  LOGICAL_QUERY,
  type LogicalRow,
  PARTS_QUERY,
  PUBLISHER_QUERY,
  type Published,
  parseLogicalRow,
  publishedQuery,
  SUBSCRIPTIONS_QUERY,
  TABLES_QUERY,
} from "./logical-catalog-query.ts";
import { renderLogicalStatement, slotCreation, slotRemoval } from "./logical-sql.ts";
import { publicationSql, readPublications } from "./publication-catalog.ts";
import type { JudgeFilters } from "./row-filter-trial.ts";

/**
 * Reads the logical replication objects of the connected database, and queries the publisher of each declared
 * subscription. Rejects if the database cannot be read.
 */
export async function readLogical(
  sql: postgres.Sql,
  { publications = {}, subscriptions = {} }: NonNullable<InsideQuestion["logical"]>,
  major: number | null,
  clock: Clock,
  judge: JudgeFilters,
): Promise<ObservedLogical> {
  const [row] = await sql.unsafe<LogicalRow[]>(LOGICAL_QUERY, [JSON.stringify(Object.keys(subscriptions))]);
  if (row === undefined) throw new Error("the query for logical replication answers with no row");
  const own = parseLogicalRow(row);
  const wanted = Object.entries(subscriptions).flatMap(([name, spec]) =>
    spec === null ? [] : [{ name, spec }],
  );
  const publishers = await Promise.all(
    wanted.map(
      async ({ name, spec }) =>
        [
          name,
          await describePublisher(sql, spec, own.subscriptions.get(name), { ...own.place, major }, clock),
        ] as const,
    ),
  );
  return {
    ...own,
    publications: await readPublications(sql, publications, judge),
    identities: await readIdentities(sql),
    publishers: new Map(publishers),
  };
}

async function describePublisher(
  sql: postgres.Sql,
  spec: SubscriptionSpec,
  present: ObservedSubscription | undefined,
  own: OwnServer,
  clock: Clock,
): Promise<Result<ObservedPublisher, string>> {
  const others =
    present === undefined || isSameSet(present.publications, spec.publications) ? null : present.publications;
  const facts = await askPublisher(spec, others, own, clock);
  if (!facts.ok) return err(facts.error);
  const { started, declared, former, ...server } = facts.value;
  const { tables, publications } = declared;
  type Here = Pick<PublisherServer, "system" | "started"> & { readonly tables: readonly TableForm[] };
  const [here] = await sql.unsafe<Here[]>(TABLES_QUERY, [
    JSON.stringify(tables.map(({ schema, table }) => [schema, table])),
  ]);
  const nameOf = ({ schema, table }: TableForm) => `${schema}.${table}`;
  const subscribed = new Set(present?.tables);
  const filled: string[] = [];
  const isNew = (each: TableForm) => !subscribed.has(nameOf(each));
  const sent = new Map(tables.map((each) => [nameOf(each), each.columns]));
  const hasSentKey = (table: TableForm) =>
    table.keys?.some((key) => key.every((column) => Object.hasOwn(sent.get(nameOf(table)) ?? {}, column)));
  // A table that is about to be copied into must be empty, with one exception. A new subscription may add to
  // the rows from other publishers if the table has a key whose columns are published, because PostgreSQL
  // then refuses a duplicate row.
  for (const each of (here?.tables ?? []).filter(
    (table) => isNew(table) && (present !== undefined || !hasSentKey(table)),
  ))
    if (await hasRows(sql, each)) filled.push(nameOf(each));
  return ok({
    ...server,
    isSelf: here?.system === server.system && here.started === started,
    publications,
    tables: entriesOf(declared, server.system),
    formerTables:
      former !== null && former.publications.length === others?.length
        ? entriesOf(former, server.system)
        : null,
    filled,
    hidden: tables.filter((each) => each.isHidden && isNew(each)).map(nameOf),
    obstacles: whyNotStored(tables, here?.tables ?? []),
  });
}

/**
 * Checks whether a table has rows, without running a query on it. A query would make the planner run
 * functions of the table's owner as the superuser: those in indexes, statistics and partition keys. `COPY` of
 * a table plans nothing, and refuses a view. A `COPY` to `/dev/full` fails at the first rows, and succeeds if
 * there are none. Any other error from PostgreSQL, as for a locked table, also returns true, because the
 * table may have rows.
 */
async function hasRows(sql: postgres.Sql, { schema, table }: TableForm): Promise<boolean> {
  try {
    const parts = await sql.unsafe<{ name: string }[]>(PARTS_QUERY, [
      `${identifier(schema)}.${identifier(table)}`,
    ]);
    for (const { name } of parts) await sql.unsafe(`COPY ${name} TO '/dev/full'`);
    return false;
  } catch (error) {
    if (error instanceof postgres.PostgresError) return true;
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
  own: OwnServer,
  clock: Clock,
): Promise<readonly SubscriptionState[]> {
  const rows = await sql.unsafe<Omit<SubscriptionState, "behindBytes">[]>(SUBSCRIPTIONS_QUERY);
  return Promise.all(
    rows.map(async (row) => ({
      ...row,
      behindBytes: (await askLag(row, declared, own, clock))?.behindBytes ?? null,
    })),
  );
}

/**
 * Returns the progress indicators of each subscription of the connected database, by the subscription's OID.
 */
export async function readProgressMarks(
  sql: postgres.Sql,
  declared: Readonly<Record<string, SubscriptionSpec | null>>,
  own: OwnServer,
  clock: Clock,
): Promise<readonly (readonly [id: number, marks: ProgressMarks])[]> {
  const rows =
    await sql.unsafe<{ id: number; name: string; slot: string | null; copy: string | null }[]>(COPIES_QUERY);
  const marksOf = async (row: (typeof rows)[number]) => {
    const lag = await askLag(row, declared, own, clock);
    const changes = lag !== null && lag.behindBytes > UNFINISHED_BYTES ? String(lag.confirmedLsn) : null;
    return [row.id, { changes, copy: row.copy }] as const;
  };
  return Promise.all(rows.map(marksOf));
}

/**
 * A lag of up to this size is treated as none, because the WAL of an idle publisher may end inside a record.
 */
const UNFINISHED_BYTES = 16_384;

/**
 * Queries a subscription's publisher for the subscription's lag. Returns null if the subscription is not
 * declared, or its publisher does not answer or does not have its slot.
 */
async function askLag(
  { name, slot }: Pick<SubscriptionState, "name" | "slot">,
  declared: Readonly<Record<string, SubscriptionSpec | null>>,
  own: OwnServer,
  clock: Clock,
): Promise<{ readonly confirmedLsn: number; readonly behindBytes: number } | null> {
  const spec = Object.hasOwn(declared, name) ? (declared[name] ?? null) : null;
  const asked = spec === null ? null : await askSlots(spec, own, clock);
  if (asked?.ok !== true) return null;
  const confirmedLsn = asked.value.slots.find((each) => each.name === slot)?.confirmedLsn ?? null;
  return confirmedLsn === null
    ? null
    : { confirmedLsn, behindBytes: Math.max(0, asked.value.lsn - confirmedLsn) };
}

/**
 * The driver's options for a prepared statement, for which the protocol accepts only a single SQL statement.
 */
const ALONE = { prepare: true, simple: false };
const PUBLISHER_DEADLINE = "10s";

/**
 * Executes one change of a publication, a subscription or a logical slot. If the publisher does not answer
 * when a subscription is dropped, the slot is recorded as leftover, and the subscription is dropped without
 * it. Rejects with PostgreSQL's message.
 */
export async function carryOutLogical(
  sql: postgres.Sql,
  statement: LogicalStatement,
  major: number,
  noteLeft: NoteLeftSlot | undefined,
): Promise<void> {
  if ("publication" in statement) return changePublication(sql, statement, major);
  if (statement.kind !== "drop-subscription" || statement.isDetached === true)
    return carryOut(sql, statement, major);
  const { inside: database, subscription } = statement;
  type Leaving = Pick<LeftSlot, "slot" | "copySlots" | "receivedLsn"> & {
    id: number;
    conninfo: string;
    comment: string;
  };
  // The slot's facts are read first, because even a `DROP SUBSCRIPTION` that fails stops the worker and loses
  // the position of the replication origin.
  const [leaving] = await sql.unsafe<Leaving[]>(LEAVING_QUERY, [subscription]);
  try {
    await sql.unsafe(`SET statement_timeout = '${PUBLISHER_DEADLINE}'`);
    await carryOut(sql, statement, major);
  } catch (error) {
    const isSilent = error instanceof postgres.PostgresError && /^(?:08|57014)/.test(error.code);
    if (!isSilent) throw error;
    if (leaving !== undefined) {
      const { id, conninfo, comment, ...facts } = leaving;
      const system = readComment(comment).record?.system ?? null;
      await noteLeft?.({ database, subscription, ...accessIn(conninfo), ...facts, system }, id);
    }
    await carryOut(sql, { ...statement, isDetached: true }, major);
  }
}

/**
 * Changes a publication in one transaction, and records in its comment which catalog entries were replaced.
 * From that record, subscribers know which tables have stayed in the publication although their entries are
 * new.
 */
async function changePublication(
  sql: postgres.Sql,
  statement: PublicationStatement,
  major: number,
): Promise<void> {
  const { kind, publication } = statement;
  await sql.begin(async (transaction) => {
    const read = async () => (await transaction.unsafe<Published[]>(publishedQuery([publication], major)))[0];
    const before = kind === "set-publication" || kind === "replace-publication" ? await read() : undefined;
    for (const text of publicationSql(statement)) await transaction.unsafe(text, [], ALONE);
    if (before === undefined) return;
    const [after = before, [{ system = "" } = {}]] = [
      await read(),
      await transaction.unsafe<PublisherServer[]>(PUBLISHER_QUERY),
    ];
    const tables = replacedBetween(entriesOf(before, system), entriesOf(after, null));
    const { comment, record } = readComment(before.comments[0] ?? "");
    if (record === null && Object.keys(tables).length === 0) return;
    await transaction.unsafe(
      `COMMENT ON PUBLICATION ${identifier(publication)} IS ${literal(commentWith(comment, { system, tables }))}`,
    );
  });
}

async function carryOut(
  sql: postgres.Sql,
  statement: SubscriptionStatement | SlotStatement,
  major: number,
): Promise<void> {
  const { texts, isTransaction } = renderLogicalStatement(statement, major);
  const run = async (session: postgres.Sql) => {
    for (const text of texts) await session.unsafe(text, [], ALONE);
  };
  if (isTransaction === true) await sql.begin((transaction) => run(transaction as unknown as postgres.Sql));
  else await run(sql);
}

/**
 * Creates the slot for a subscription to another database of this server, and then calls `subscribe`.
 * `source` is a connection to that other database. The slot is dropped again if PostgreSQL refuses the
 * subscription.
 */
export async function withOwnSlot(
  source: postgres.Sql,
  slot: string,
  major: number,
  subscribe: () => Promise<void>,
): Promise<void> {
  for (const text of slotCreation(slot, DEFAULT_PLUGIN, major)) await source.unsafe(text);
  try {
    await subscribe();
  } catch (error) {
    // The slot stays if the error is not PostgreSQL's answer, because the subscription may then exist.
    if (error instanceof postgres.PostgresError) await source.unsafe(slotRemoval(slot));
    throw error;
  }
}
