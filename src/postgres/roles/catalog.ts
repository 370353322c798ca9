import postgres from "postgres";
import { inBatches } from "../../base/in-batches.ts";
import { messageOf } from "../../base/message-of.ts";
import { OLDEST_MAJOR } from "../../cluster/members/tested-majors.ts";
import { type LogFormat, type Message, messagesIn } from "../../cluster/monitoring/server-messages.ts";
import { accessIn } from "../../cluster/replication/left-slots.ts";
import type { ReplicationReport } from "../../cluster/replication/logical-replication.ts";
import type { RestorePause, SubscriptionPlace } from "../../cluster/replication/paused-subscriptions.ts";
import type { PublicationChanges, PublicationFacts } from "../../cluster/replication/replica-identity.ts";
import type {
  NoteLeftSlot,
  PublisherAccess,
  SubscriptionSample,
} from "../../cluster/replication/subscriptions.ts";
import {
  type CatalogFailure,
  type CatalogGlance,
  type CatalogStatement,
  isLogicalStatement,
  type LogicalStatement,
  type ObjectNames,
  type ObservedCatalog,
  type ObservedInside,
} from "../../cluster/roles/catalog.ts";
import type { DatabaseSpec, InsideQuestion } from "../../cluster/roles/declared.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { mayStand, openAsSuperuser, type SuperuserAccess } from "../own-session.ts";
import { END_POOLED_QUERY } from "../pooler/login-function.ts";
import { dropSlots } from "../replication/ask-publisher.ts";
import { readExposedAtSource, readExposedHere } from "../replication/exposed-tables.ts";
import { readPublicationFacts } from "../replication/identity-catalog.ts";
import { keepPaused } from "../replication/keep-paused.ts";
import {
  carryOutLogical,
  readLogical,
  readProgressMarks,
  readSubscriptionStates,
  withOwnSlot,
} from "../replication/logical-catalog.ts";
import { DATABASES_QUERY, LOG_TAIL_QUERY, SAMPLES_QUERY } from "../replication/logical-catalog-query.ts";
import { RowFilterTrials } from "../replication/row-filter-trial.ts";
import { eventsSeen } from "../session-settings.ts";
import {
  CATALOG_QUERY,
  type CatalogRow,
  GLANCE_QUERY,
  INSIDE_QUERY,
  type InsideRow,
  NAMES_QUERY,
  parseCatalogRow,
  parseInsideRow,
} from "./catalog-query.ts";
import { renderCatalogStatement } from "./catalog-sql.ts";
import { changeExtension } from "./change-extension.ts";
import { SlowStatements } from "./slow-statements.ts";

/**
 * Beyond what each session of ours has: commits wait for no standby. While one that must acknowledge is missing they would wait for
 * ever. What a failover loses of them the next primary's member finds missing, and does again.
 *
 * Only the wait for a lock has a limit. The work grows with the tables, or with a template's bytes, and a statement that is given up begins
 * again from nothing. It goes on beside other declarations (`slow-statements.ts`).
 */
const SESSION: Readonly<Record<string, string>> = {
  synchronous_commit: "local",
  lock_timeout: "2s",
  idle_in_transaction_session_timeout: "60s",
};

/** A verifier never leaves in what we say of an error, wherever the server put it. */
const VERIFIER = /SCRAM-SHA-256\$[^\s'"]*/g;

/** Those of extensions in a database. PostgreSQL's refusal counts them as sessions, which people then look for in vain. */
const WORKERS_QUERY = `SELECT backend_type AS name FROM pg_stat_activity WHERE datname = $1
  AND backend_type !~ '^(client backend|autovacuum worker|parallel worker|walsender|logical replication .*)$'`;

/** Classes and codes of SQLSTATE that say nothing of the statement itself. */
const PASSING = /^(?:08|53|57|40|58)|^25006$|^55P03$|^55006$|^XX000$/;

/** So many statements share a commit. */
const BATCH = 200;

/**
 * So many batches of single roles are under way at a time. PostgreSQL derives a key for each verifier that it is given, to see
 * that it is not that of an empty password: that takes milliseconds, and is nearly all that a role costs.
 */
const LANES = 4;
/** So many databases ask their publishers at a time. */
const PUBLISHER_LANES = 8;

/** The catalogs of roles and databases, read and written as the superuser over the Unix socket. */
export class Catalog {
  readonly #options: SuperuserAccess;
  readonly #filters: RowFilterTrials;
  readonly #slow: SlowStatements;
  /** The sessions of `#in`. */
  readonly #inside = new Set<postgres.Sql>();
  #sql: postgres.Sql | null = null;
  #closes = 0;

  constructor(options: SuperuserAccess) {
    this.#options = options;
    this.#filters = new RowFilterTrials((database) => this.#connect(database, SESSION, 1), options.clock);
    this.#slow = new SlowStatements(options.clock);
  }

  /** Whether any role, membership, setting or database was added, changed or taken out. Rejects if it cannot be asked. */
  async glance(): Promise<CatalogGlance> {
    const [row] = await this.#within((sql) =>
      sql.unsafe<CatalogGlance[]>(GLANCE_QUERY, [], { prepare: true }),
    );
    if (row === undefined) throw new Error("the query for catalog changes returned no row");
    return row;
  }

  /**
   * All of it, and what is in the databases that are named. Rejects if it cannot be read.
   *
   * @param inside by database, what has to be known of what is in it.
   */
  async read(inside: ReadonlyMap<string, InsideQuestion> = new Map()): Promise<ObservedCatalog> {
    const [row] = await this.#within((sql) => sql.unsafe<CatalogRow[]>(CATALOG_QUERY));
    if (row === undefined) throw new Error("the catalog query returned no row");
    const catalog = parseCatalogRow(row);
    const databases = new Map(catalog.databases);
    const look = async ([name, question]: readonly [string, InsideQuestion]) => {
      const database = databases.get(name);
      if (database !== undefined)
        databases.set(name, { ...database, inside: await this.#look(name, question) });
    };
    // A publisher may not answer: then all that ask one wait together.
    const { subscribing = [], others = [] } = Object.groupBy(inside, ([, { logical }]) =>
      logical?.subscriptions === undefined ? "others" : "subscribing",
    );
    await inLanes(subscribing, PUBLISHER_LANES, look);
    await inLanes(others, 1, look);
    return { ...catalog, databases };
  }

  /** Leaves no session open. Rejects if they cannot be read. */
  async names(database: string | null): Promise<ObjectNames> {
    const read = async (sql: postgres.Sql) => (await sql.unsafe<ObjectNames[]>(NAMES_QUERY))[0] ?? {};
    const { schema, extension, ...shared } = await this.#in(this.#options.home().database, SESSION, read);
    return database !== null && shared.database?.includes(database)
      ? this.#in(database, SESSION, read)
      : shared;
  }

  /** What logical replication does now; subscriptions only of databases that declare some. Rejects if it cannot be read. */
  async replication(declared: Readonly<Record<string, DatabaseSpec>>): Promise<ReplicationReport> {
    const [row] = await this.#within((sql) =>
      sql.unsafe<Pick<ReplicationReport, "databases">[]>(DATABASES_QUERY),
    );
    const databases = row?.databases ?? [];
    const { socketDirectory, port, home, clock } = this.#options;
    const own = { socketDirectory, port, major: home().major };
    const asked = Object.entries(declared).filter(
      ([name, spec]) => databases.includes(name) && spec.subscriptions !== undefined,
    );
    const states = await inLanes(asked, PUBLISHER_LANES, ([database, { subscriptions = {} }]) =>
      this.#in(database, SESSION, (sql) => readSubscriptionStates(sql, subscriptions, own, clock)),
    );
    return { databases, subscriptions: states.flat() };
  }

  /** Null: there is no such database. Rejects if they cannot be read. */
  async publicationFacts(database: string, changes: PublicationChanges): Promise<PublicationFacts | null> {
    try {
      return await this.#in(database, SESSION, (sql) =>
        readPublicationFacts(sql, changes, this.#filters.judgeIn(database, sql, false)),
      );
    } catch (error) {
      if (error instanceof postgres.PostgresError && error.code === "3D000") return null;
      throw error;
    }
  }

  /** As in `SubscriptionWatchOptions`. */
  async sampleSubscriptions(
    declared: Readonly<Record<string, DatabaseSpec>> | null,
  ): Promise<readonly SubscriptionSample[]> {
    const samples = await this.#within((sql) => sql.unsafe<SubscriptionSample[]>(SAMPLES_QUERY));
    if (declared === null) return samples;
    const { socketDirectory, port, home, clock } = this.#options;
    const own = { socketDirectory, port, major: home().major };
    const running = new Set(samples.flatMap(({ database, pid }) => (pid === null ? [] : [database])));
    const read = await inLanes([...running], PUBLISHER_LANES, (database) => {
      const { subscriptions = {} } = Object.hasOwn(declared, database) ? (declared[database] ?? {}) : {};
      return this.#in(database, SESSION, (sql) => readProgressMarks(sql, subscriptions, own, clock));
    });
    const marks = new Map(read.flat());
    return inLanes(samples, 1, async (each) => ({
      ...each,
      marks: marks.get(each.id) ?? { changes: null, copy: null },
      ...(await this.#exposedBy(each, declared)),
    }));
  }

  /** Empty: a database takes no connections or is locked, so what was found before still holds. */
  async #exposedBy(
    { id, database, name, isEnabled }: SubscriptionSample,
    declared: Readonly<Record<string, DatabaseSpec>>,
  ): Promise<Pick<SubscriptionSample, "exposed">> {
    if (!isEnabled) return { exposed: { here: [], atSource: [] } };
    const { subscriptions = {} } = Object.hasOwn(declared, database) ? (declared[database] ?? {}) : {};
    const spec = Object.hasOwn(subscriptions, name) ? (subscriptions[name] ?? null) : null;
    try {
      const here = await this.#in(database, SESSION, (sql) => readExposedHere(sql, id));
      const atSource =
        spec === null || spec.source.hosts !== undefined
          ? []
          : await this.#in(spec.source.database, SESSION, (sql) =>
              readExposedAtSource(sql, spec.publications),
            );
      return { exposed: { here, atSource } };
    } catch (error) {
      if (error instanceof postgres.PostgresError && (error.severity === "FATAL" || PASSING.test(error.code)))
        return {};
      throw error;
    }
  }

  /** As in `SubscriptionWatchOptions`. */
  async slotHolders(slot: string): Promise<readonly PublisherAccess[]> {
    const rows = await this.#within((sql) =>
      sql.unsafe<{ conninfo: string }[]>(
        "SELECT coalesce(subconninfo, '') AS conninfo FROM pg_subscription WHERE subslotname = $1",
        [slot],
      ),
    );
    return rows.map(({ conninfo }) => accessIn(conninfo));
  }

  /** As `dropSlots`. */
  dropSlots(access: PublisherAccess, choose: Parameters<typeof dropSlots>[3]): ReturnType<typeof dropSlots> {
    const { socketDirectory, port, home, clock } = this.#options;
    return dropSlots(access, { socketDirectory, port, major: home().major }, clock, choose);
  }

  /** Empty: the server logs elsewhere. */
  async logTail(): Promise<readonly Message[]> {
    const [row] = await this.#within((sql) =>
      sql.unsafe<{ tail: Buffer | null; format: LogFormat }[]>(LOG_TAIL_QUERY),
    );
    return messagesIn(row?.tail?.toString() ?? "", row?.format ?? "stderr");
  }

  /** As `keepPaused`. */
  keepPaused(pause: RestorePause | null): Promise<readonly SubscriptionPlace[]> {
    const { database } = this.#options.home();
    return this.#in(database, SESSION, (sql) => keepPaused(sql, pause));
  }

  /** Null: it takes no connections. */
  async #look(
    database: string,
    { extensions, schemas, creators, columnsIn, logical }: InsideQuestion,
  ): Promise<ObservedInside | null> {
    const asked = [extensions, schemas, creators, columnsIn].map((names) => JSON.stringify(names));
    try {
      return await this.#in(database, SESSION, async (sql) => {
        const [row] = await sql.unsafe<InsideRow[]>(INSIDE_QUERY, asked);
        if (row === undefined) return null;
        const inside = parseInsideRow(row);
        if (logical === undefined) return inside;
        const { home, clock } = this.#options;
        const judge = this.#filters.judgeIn(database, sql);
        return { ...inside, logical: await readLogical(sql, logical, home().major, clock, judge) };
      });
    } catch (error) {
      if (error instanceof postgres.PostgresError) return null;
      throw error;
    }
  }

  /** Over a connection that ends with it: an open one would keep the database from being dropped. */
  async #in<T>(
    database: string,
    session: Readonly<Record<string, string>>,
    work: (sql: postgres.Sql) => Promise<T>,
  ): Promise<T> {
    const sql = this.#connect(database, session, 1);
    this.#inside.add(sql);
    try {
      await sql.unsafe(eventsSeen(this.#options.home().major));
      return await work(sql);
    } finally {
      this.#inside.delete(sql);
      await sql.end({ timeout: 0 }).catch(() => undefined);
    }
  }

  /**
   * Carries statements out in their order, many to a commit; one that fails takes none of the others along.
   *
   * @returns for each why it failed, or null. Rejects if the connection was lost: some may have been carried out.
   */
  async run(
    statements: readonly CatalogStatement[],
    noteLeft?: NoteLeftSlot,
  ): Promise<readonly (CatalogFailure | null)[]> {
    const closes = this.#closes;
    const results: (CatalogFailure | null)[] = [];
    for (let first = statements[0]; first !== undefined; first = statements[results.length]) {
      const early = this.#slow.whyEarly(first);
      const way = wayOf(first);
      if (early !== null || way === "alone") results.push(early ?? (await this.#runAlone(first, noteLeft)));
      else {
        const rest = statements.slice(results.length);
        const end = rest.findIndex((each) => wayOf(each) !== way || this.#slow.whyEarly(each) !== null);
        const group = end === -1 ? rest : rest.slice(0, end);
        results.push(...(await this.#runGroup(group, way === "apart" ? LANES : 1)));
      }
      if (closes !== this.#closes) throw new Error("the sessions were closed");
    }
    return results;
  }

  /** In a session of its own: what makes or drops a database is no part of a transaction, and an extension is a script of its own. */
  #runAlone(statement: CatalogStatement, noteLeft: NoteLeftSlot | undefined): Promise<CatalogFailure | null> {
    const database = "inside" in statement ? statement.inside : this.#options.home().database;
    if (isLogicalStatement(statement))
      return this.#slow.run(statement, () => failureOf(() => this.#replicate(database, statement, noteLeft)));
    if ("extension" in statement) {
      // The driver leaves out what is empty.
      const change = () =>
        changeExtension(statement, (path, work) =>
          this.#in(database, { ...SESSION, search_path: path }, work),
        );
      return this.#slow.run(statement, () => failureOf(change));
    }
    const work = async (sql: postgres.Sql) => {
      const emptied = databaseToEmpty(statement);
      if (emptied !== null) await sql.unsafe(END_POOLED_QUERY, [emptied]);
      const failure = await failureOf(() => sql.unsafe(renderCatalogStatement(statement)).simple());
      if (emptied === null || failure?.isPassing !== true) return failure;
      const [worker] = await sql.unsafe<{ name: string }[]>(WORKERS_QUERY, [emptied]);
      if (worker === undefined) return failure;
      const message = `The background worker '${worker.name}' is connected to ${emptied}, and may never disconnect: give its extension another database, or take it out of shared_preload_libraries. ${failure.message}`;
      return { ...failure, message };
    };
    return this.#slow.run(statement, () => this.#in(database, SESSION, work));
  }

  #replicate(
    database: string,
    statement: LogicalStatement,
    noteLeft: NoteLeftSlot | undefined,
  ): Promise<void> {
    const major = this.#options.home().major ?? OLDEST_MAJOR;
    const carryOut = () =>
      this.#in(database, SESSION, (own) => carryOutLogical(own, statement, major, noteLeft));
    const { ownSource = null, slot = "" } = statement.kind === "create-subscription" ? statement : {};
    return ownSource === null
      ? carryOut()
      : this.#in(ownSource, SESSION, (source) => withOwnSlot(source, slot, major, carryOut));
  }

  async #runGroup(
    group: readonly CatalogStatement[],
    lanes: number,
  ): Promise<readonly (CatalogFailure | null)[]> {
    return (await inLanes(inBatches(group, BATCH), lanes, (batch) => this.#runBatch(batch))).flat();
  }

  /** Statements that still run are rejected, and PostgreSQL takes them back. */
  async close(): Promise<void> {
    const open = [this.#sql, ...this.#inside];
    this.#sql = null;
    this.#closes += 1;
    await Promise.all(open.map((sql) => sql?.end({ timeout: 0 })));
  }

  async #runBatch(batch: readonly CatalogStatement[]): Promise<readonly (CatalogFailure | null)[]> {
    const texts = batch.flatMap((each) => (isLogicalStatement(each) ? [] : [renderCatalogStatement(each)]));
    if (texts.length > 1) {
      // Several statements in one message are one transaction.
      const failure = await this.#attempt(texts.join(";\n"));
      if (failure === null) return texts.map(() => null);
    }
    const results: (CatalogFailure | null)[] = [];
    for (const text of texts) results.push(await this.#attempt(text));
    return results;
  }

  #attempt(text: string): Promise<CatalogFailure | null> {
    return failureOf(() => this.#within((sql) => sql.unsafe(text).simple()));
  }

  async #within<T>(work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    this.#sql ??= this.#connect(this.#options.home().database, SESSION, LANES);
    const sql = this.#sql;
    try {
      return await work(sql);
    } catch (error) {
      // A login that is refused may have the settings of another major.
      const isUsable = error instanceof postgres.PostgresError && error.severity !== "FATAL";
      if (!isUsable && this.#sql === sql) {
        this.#sql = null;
        sql.end({ timeout: 0 }).catch(() => undefined);
      }
      // What the driver hangs on to an error is the statement.
      throw error instanceof postgres.PostgresError
        ? error
        : new Error(messageOf(error).replace(VERIFIER, "***"));
    }
  }

  #connect(database: string, session: Readonly<Record<string, string>>, connections: number): postgres.Sql {
    const options = { connections, idleTimeout: mayStand(database) ? 30 : 1, settings: session };
    return openAsSuperuser(this.#options, { ...this.#options.home(), database }, options);
  }
}

/** So many at a time. The results are in the order of the items. */
async function inLanes<Item, Done>(
  items: readonly Item[],
  lanes: number,
  work: (item: Item) => Promise<Done>,
): Promise<Done[]> {
  const results: Done[] = [];
  const waiting = items.entries();
  const lane = async () => {
    for (const [at, item] of waiting) results[at] = await work(item);
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return results;
}

/** The database in which nobody may be connected. Null: there is none. */
function databaseToEmpty(statement: CatalogStatement): string | null {
  if (statement.kind === "create-database") return statement.template ?? "template1";
  return statement.kind === "drop-database" ? statement.database : null;
}

/** How a statement is carried out, and so with which others. */
function wayOf(statement: CatalogStatement): "alone" | "apart" | "together" {
  if ("inside" in statement) return "alone";
  switch (statement.kind) {
    case "create-role":
    case "alter-role":
      // Whatever order such statements come in, each does the same.
      return "apart";
    case "create-database":
    case "drop-database":
      return "alone";
    default:
      return "together";
  }
}

/** Null: it was carried out. Rejects if the connection was lost. */
async function failureOf(work: () => Promise<unknown>): Promise<CatalogFailure | null> {
  try {
    await work();
    return null;
  } catch (error) {
    if (!(error instanceof postgres.PostgresError)) throw error;
    const { code, message, detail, hint } = error;
    const said = [message, detail, hint].filter((each) => each !== undefined && each !== "").join(". ");
    // Of a subscription that cannot connect, PostgreSQL may quote the connection string.
    const told = maskedText(said.replace(VERIFIER, "***"));
    return { isPassing: PASSING.test(code), message: told.slice(0, 1_000) };
  }
}
