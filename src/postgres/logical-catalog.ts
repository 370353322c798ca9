/** Publications, subscriptions and logical slots of one database, read and changed over a connection to it. */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { LogicalStatement, ObservedLogical, ObservedPublisher } from "../cluster/catalog.ts";
import type { InsideQuestion } from "../cluster/declared.ts";
import { type SubscriptionSpec, type TableForm, whyNotStored } from "../cluster/logical-replication.ts";
import { askPublisher, type OwnServer } from "./ask-publisher.ts";
import { LOGICAL_QUERY, type LogicalRow, parseLogicalRow, TABLES_QUERY } from "./logical-catalog-query.ts";
import { renderLogicalStatement } from "./logical-sql.ts";
import { readPublications } from "./publication-catalog.ts";

/** Rejects if it cannot be read. */
export async function readLogical(
  sql: postgres.Sql,
  { publications = {}, subscriptions = {}, logicalSlots = {} }: NonNullable<InsideQuestion["logical"]>,
  major: number | null,
  clock: Clock,
): Promise<ObservedLogical> {
  const names = [subscriptions, logicalSlots].map((each) => JSON.stringify(Object.keys(each)));
  const [row] = await sql.unsafe<LogicalRow[]>(LOGICAL_QUERY, names);
  if (row === undefined) throw new Error("the query for logical replication answers with no row");
  const own = parseLogicalRow(row);
  const wanted = Object.entries(subscriptions).flatMap(([name, spec]) =>
    spec === null ? [] : [{ name, spec }],
  );
  const publishers = await Promise.all(
    wanted.map(
      async ({ name, spec }) =>
        [name, await describePublisher(sql, spec, { ...own.place, major }, clock)] as const,
    ),
  );
  return { ...own, publications: await readPublications(sql, publications), publishers: new Map(publishers) };
}

async function describePublisher(
  sql: postgres.Sql,
  spec: SubscriptionSpec,
  own: OwnServer,
  clock: Clock,
): Promise<Result<ObservedPublisher, string>> {
  const facts = await askPublisher(spec, own, clock);
  if (!facts.ok) return err(facts.error);
  const { major, system, publications, tables } = facts.value;
  const [row] = await sql.unsafe<{ tables: readonly TableForm[]; system: string }[]>(TABLES_QUERY, [
    JSON.stringify(tables.map(({ schema, table }) => [schema, table])),
  ]);
  return ok({
    major,
    isSelf: row?.system === system,
    publications,
    tables: tables.map(({ schema, table }) => `${schema}.${table}`),
    obstacles: whyNotStored(tables, row?.tables ?? []),
  });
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

/** For a subscription to another database of the same server: PostgreSQL would wait for ever if it had to create the slot by itself. */
export async function createOwnSlot(sql: postgres.Sql, slot: string, major: number): Promise<void> {
  const isKept = major >= 17 ? ", false, false, true" : "";
  await sql.unsafe(
    `SELECT pg_create_logical_replication_slot($1, 'pgoutput'${isKept})
      WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1)`,
    [slot],
  );
}
