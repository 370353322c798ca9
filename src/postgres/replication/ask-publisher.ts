/**
 * Connects to the publisher of a subscription, to read its state and publications or to drop leftover slots.
 */
import { readFile } from "node:fs/promises";
import postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { within } from "../../base/within.ts";
import {
  type LocalSocket,
  PUBLISHER_LOCKED,
  type SubscriptionSpec,
  splitHost,
} from "../../cluster/replication/logical-replication.ts";
import type { ObservedPublisher, PublisherAccess } from "../../cluster/replication/subscriptions.ts";
import { openPool } from "../driver.ts";
import { GUACAMOLE_APPLICATION_NAME } from "../local-session.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import { FOREIGN_SERVER_PREAMBLE, superuserSessionSettings } from "../session-settings.ts";
import { PUBLISHER_QUERY, type PublishedTablesRow, publishedTablesQuery } from "./logical-catalog-query.ts";
import { type PublisherAddress, PublisherConnection } from "./publisher-connection.ts";

/** What a publisher reports about its server and its replication slots. */
export interface PublisherServer
  extends Pick<ObservedPublisher, "isStandby" | "major" | "system" | "slots" | "lsn"> {
  /**
   * When the server started, in seconds since 1970. Together with `system` it identifies one running server.
   */
  readonly started: number;
}

/** What a publisher reports about its server, together with the contents of a subscription's publications. */
export interface PublisherFacts extends PublisherServer {
  readonly declared: PublishedTablesRow;
  /** The contents of the subscription's former publications. Null if they were not requested. */
  readonly former: PublishedTablesRow | null;
}

/** The PostgreSQL on this host, which is the publisher of a subscription that has no `hosts`. */
export interface LocalPublisher extends LocalSocket {
  /** The major version. Null if it is unknown. */
  readonly major: number | null;
}

const DEADLINE_MS = 4_000;
/**
 * The shorter deadline for reading only the slots, because a user may be waiting for the list of
 * subscriptions.
 */
const SLOTS_DEADLINE_MS = 2_000;
/**
 * The extra time allowed for each table on the publisher, which is ten times what a table adds to listing a
 * publication. Other declarations wait for that list, so the publisher's table count is trusted only up to
 * `COUNTED_TABLES_MAX`.
 */
const EXTRA_DEADLINE_PER_TABLE_MS = 1;
const COUNTED_TABLES_MAX = 300_000;
const TABLE_COUNT_QUERY = "SELECT count(*)::int AS tables FROM pg_class WHERE relkind IN ('r', 'p')";

/**
 * Returns SQL that sets timeouts on the server, because a session that is waiting does not notice that its
 * client has given up.
 */
const timeoutsSqlOf = (deadlineMs: number) =>
  `SELECT set_config('lock_timeout', '1s', true), set_config('statement_timeout', '${deadlineMs}', true);`;

type Query = <Row>(text: string, deadlineMs?: number) => Promise<Row>;

/**
 * Queries the publisher of a subscription, with the same connection settings that the subscription uses. An
 * error says why the publisher does not answer.
 */
export function askPublisher(
  spec: SubscriptionSpec,
  formerPublications: readonly string[] | null,
  localServer: LocalPublisher,
  clock: Clock,
): Promise<Result<PublisherFacts, string>> {
  return queryPublisherHosts(spec, localServer, { clock, deadlineMs: DEADLINE_MS }, async (query) => {
    const server = await query<PublisherServer>(PUBLISHER_QUERY);
    const { tables } = await query<{ tables: number }>(TABLE_COUNT_QUERY);
    const listDeadlineMs = DEADLINE_MS + EXTRA_DEADLINE_PER_TABLE_MS * Math.min(tables, COUNTED_TABLES_MAX);
    const queryPublications = (names: readonly string[]) =>
      query<PublishedTablesRow>(publishedTablesQuery(names, server.major), listDeadlineMs);
    const [declared, former] = [
      await queryPublications(spec.publications),
      formerPublications === null ? null : await queryPublications(formerPublications),
    ];
    // The server's state is read again last, so that the publications' contents are older than the returned
    // WAL position.
    return { ...(await query<PublisherServer>(PUBLISHER_QUERY)), declared, former };
  });
}

/** Queries a publisher's state and slots, without the tables of its publications. */
export function readPublisherSlots(
  spec: SubscriptionSpec,
  localServer: LocalPublisher,
  clock: Clock,
): Promise<Result<PublisherServer, string>> {
  return queryPublisherHosts(spec, localServer, { clock, deadlineMs: SLOTS_DEADLINE_MS }, (query) =>
    query<PublisherServer>(PUBLISHER_QUERY),
  );
}

/**
 * Drops the publisher's slots that `choose` returns, unless a slot is in use or has advanced in the meantime.
 * @returns the publisher's state afterwards.
 */
export function dropSlots(
  access: PublisherAccess,
  localServer: LocalPublisher,
  clock: Clock,
  choose: (server: PublisherServer) => readonly string[],
): Promise<Result<PublisherServer, string>> {
  return queryPublisherHosts(access, localServer, { clock, deadlineMs: DEADLINE_MS }, async (query) => {
    const server = await query<PublisherServer>(PUBLISHER_QUERY);
    const names = choose(server);
    for (const { name, confirmedLsn } of server.slots.filter((each) => names.includes(each.name)))
      await query(`SELECT count(pg_drop_replication_slot(slot_name)) FROM pg_replication_slots
        WHERE slot_name = ${quoteSqlLiteral(name)} AND NOT active AND confirmed_flush_lsn - '0/0'::pg_lsn = ${Number(confirmedLsn)}`);
    return names.length === 0 ? server : query<PublisherServer>(PUBLISHER_QUERY);
  });
}

interface QueryDeadline {
  readonly clock: Clock;
  /** The deadline of each query that does not specify its own. */
  readonly deadlineMs: number;
}

async function queryPublisherHosts<Facts extends PublisherServer>(
  spec: PublisherAccess,
  localServer: LocalPublisher,
  limit: QueryDeadline,
  work: (query: Query) => Promise<Facts>,
): Promise<Result<Facts, string>> {
  const addresses = spec.source.hosts?.map(splitHost) ?? [
    { host: localServer.socketDirectory, port: localServer.port },
  ];
  const settings = spec.source.hosts === undefined ? superuserSessionSettings(localServer.major) : {};
  const attempts = addresses.map((address) => queryPublisherHost(spec, address, settings, limit, work));
  // Of several servers, the one that accepts writes is the publisher. Once it has answered, the other servers
  // are not waited for.
  const isFromPublisher = (answer: Result<Facts, string>) =>
    answer.ok && (attempts.length === 1 || !answer.value.isStandby);
  const publisherAnswer = Promise.withResolvers<Result<Facts, string>>();
  const allAnswers = Promise.all(
    attempts.map((each) =>
      each.then((answer) => (isFromPublisher(answer) ? publisherAnswer.resolve(answer) : answer)),
    ),
  );
  const failure = allAnswers.then(
    (answers) => answers.find((each) => each?.ok === false) ?? err("none of its hosts accepts writes"),
  );
  return Promise.race([publisherAnswer.promise, failure]);
}

async function queryPublisherHost<Facts>(
  { source, password }: PublisherAccess,
  address: PublisherAddress,
  settings: Readonly<Record<string, string>>,
  { clock, deadlineMs }: QueryDeadline,
  work: (query: Query) => Promise<Facts>,
): Promise<Result<Facts, string>> {
  const { hosts, database, user = SUPERUSER, tls = "require", caFile } = source;
  const ca =
    caFile === undefined
      ? null
      : await readFile(caFile, "utf8").then(ok, (error: unknown) => err(messageOf(error)));
  if (ca?.ok === false) return err(`its CA cannot be read on the primary's host: ${ca.error}`);
  const connection = new PublisherConnection(
    address,
    hosts === undefined || tls === "disable"
      ? null
      : { rejectUnauthorized: tls !== "require", ...(ca === null ? {} : { ca: ca.value }) },
  );
  const sql = openPool({
    ...address,
    socket: () => connection.open(),
    user,
    database,
    password: () => connection.password(password ?? ""),
    max: 1,
    connect_timeout: 3,
    fetch_types: false,
    onnotice: () => undefined,
    connection: { application_name: GUACAMOLE_APPLICATION_NAME, ...settings },
  });
  try {
    const query = async <Row>(text: string, limitMs = deadlineMs): Promise<Row> => {
      const pendingQuery = sql
        .unsafe<Row[][]>(FOREIGN_SERVER_PREAMBLE + timeoutsSqlOf(limitMs) + text)
        .simple();
      const row = (await within(pendingQuery, limitMs, { clock, what: "the publisher" })).at(-1)?.[0];
      if (row === undefined) throw new Error("the publisher returned no row");
      return row;
    };
    return ok(await work(query));
  } catch (error) {
    return err(
      error instanceof postgres.PostgresError && error.code === "55P03" ? PUBLISHER_LOCKED : messageOf(error),
    );
  } finally {
    void sql
      .end({ timeout: 0 })
      .catch(() => undefined)
      .then(() => connection.close());
  }
}
