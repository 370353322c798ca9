/** Publications, subscriptions and logical slots of one database, read and changed over a connection to it. */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { LogicalStatement, ObservedLogical } from "../cluster/catalog.ts";
import type { InsideQuestion } from "../cluster/declared.ts";
import {
  DEFAULT_PLUGIN,
  type SubscriptionSpec,
  type SubscriptionState,
  type TableForm,
  whyNotStored,
} from "../cluster/logical-replication.ts";
import type { ObservedPublisher, ObservedSubscription } from "../cluster/subscriptions.ts";
import { askPublisher, askSlots, type OwnServer, type PublisherServer } from "./ask-publisher.ts";
import {
  LOGICAL_QUERY,
  type LogicalRow,
  parseLogicalRow,
  SUBSCRIPTIONS_QUERY,
  TABLES_QUERY,
} from "./logical-catalog-query.ts";
import { renderLogicalStatement, slotCreation, slotRemoval } from "./logical-sql.ts";
import { readPublications } from "./publication-catalog.ts";
import { identifier } from "./quote-sql.ts";
import type { JudgeFilters } from "./row-filter-trial.ts";

/** Rejects if it cannot be read. */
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
  const facts = await askPublisher(spec, own, clock);
  if (!facts.ok) return err(facts.error);
  const { started, tables, ...server } = facts.value;
  type Here = Pick<PublisherServer, "system" | "started"> & { readonly tables: readonly TableForm[] };
  const [here] = await sql.unsafe<Here[]>(TABLES_QUERY, [
    JSON.stringify(tables.map(({ schema, table }) => [schema, table])),
  ]);
  const nameOf = ({ schema, table }: TableForm) => `${schema}.${table}`;
  const subscribed = new Set(present?.tables);
  const filled: string[] = [];
  for (const each of here?.tables ?? []) {
    const isBack = !subscribed.has(nameOf(each)) && present?.record?.tables[nameOf(each)] !== undefined;
    if (isBack && (await hasRows(sql, each))) filled.push(nameOf(each));
  }
  return ok({
    ...server,
    isSelf: here?.system === server.system && here.started === started,
    tables: Object.fromEntries(tables.map((each) => [nameOf(each), each.entries])),
    filled,
    obstacles: whyNotStored(tables, here?.tables ?? []),
  });
}

/** A table that is locked may have some. */
async function hasRows(sql: postgres.Sql, { schema, table }: TableForm): Promise<boolean> {
  try {
    return (await sql.unsafe(`SELECT FROM ${identifier(schema)}.${identifier(table)} LIMIT 1`)).length > 0;
  } catch (error) {
    if (error instanceof postgres.PostgresError) return true;
    throw error;
  }
}

/** The subscriptions of the connected database now. Only a publisher knows how far one is behind. */
export async function readSubscriptionStates(
  sql: postgres.Sql,
  declared: Readonly<Record<string, SubscriptionSpec | null>>,
  own: OwnServer,
  clock: Clock,
): Promise<readonly SubscriptionState[]> {
  const rows = await sql.unsafe<Omit<SubscriptionState, "behindBytes">[]>(SUBSCRIPTIONS_QUERY);
  const withLag = async (row: (typeof rows)[number]) => {
    const spec = Object.hasOwn(declared, row.name) ? (declared[row.name] ?? null) : null;
    const asked = spec === null ? null : await askSlots(spec, own, clock);
    const slot = asked?.ok === true ? asked.value.slots.find(({ name }) => name === row.slot) : undefined;
    return { ...row, behindBytes: slot?.behindBytes ?? null };
  };
  return Promise.all(rows.map(withLag));
}

/** Prepared, the protocol takes a single statement. */
const ALONE = { prepare: true, simple: false };
const PUBLISHER_DEADLINE = "10s";

/** Rejects with PostgreSQL's message. */
export async function carryOutLogical(
  sql: postgres.Sql,
  statement: LogicalStatement,
  major: number,
): Promise<void> {
  if (statement.kind !== "drop-subscription") return carryOut(sql, statement, major);
  try {
    await sql.unsafe(`SET statement_timeout = '${PUBLISHER_DEADLINE}'`);
    await carryOut(sql, statement, major);
  } catch (error) {
    const isSilent = error instanceof postgres.PostgresError && /^(?:08|57014)/.test(error.code);
    if (!isSilent) throw error;
    await carryOut(sql, { ...statement, isDetached: true }, major);
  }
}

async function carryOut(sql: postgres.Sql, statement: LogicalStatement, major: number): Promise<void> {
  const { texts, isTransaction } = renderLogicalStatement(statement, major);
  const run = async (session: postgres.Sql) => {
    for (const text of texts) await session.unsafe(text, [], ALONE);
  };
  if (isTransaction === true) await sql.begin((transaction) => run(transaction as unknown as postgres.Sql));
  else await run(sql);
}

/** Creates the slot of a subscription to another database of this server, over a connection to that. It stays only if `subscribe` succeeds. */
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
    // Without PostgreSQL's answer the subscription may exist.
    if (error instanceof postgres.PostgresError) await source.unsafe(slotRemoval(slot));
    throw error;
  }
}
