import postgres from "postgres";
import { inBatches } from "../../base/in-batches.ts";
import { messageOf } from "../../base/message-of.ts";
import { OLDEST_MAJOR } from "../../cluster/members/tested-majors.ts";
import { type LogFormat, type Message, parseServerLog } from "../../cluster/monitoring/server-messages.ts";
import { parsePublisherAccess } from "../../cluster/replication/leftover-slots.ts";
import type { ReplicationReport } from "../../cluster/replication/logical-replication.ts";
import type { RestorePause, SubscriptionRef } from "../../cluster/replication/paused-subscriptions.ts";
import type { PublicationChanges, PublicationFacts } from "../../cluster/replication/replica-identity.ts";
import type {
  PublisherAccess,
  RecordLeftoverSlot,
  SubscriptionSample,
} from "../../cluster/replication/subscriptions.ts";
import {
  type CatalogFailure,
  type CatalogFingerprint,
  type CatalogStatement,
  isLogicalStatement,
  type LogicalStatement,
  type ObjectNames,
  type ObservedCatalog,
  type ObservedDatabaseContents,
} from "../../cluster/roles/catalog.ts";
import type { OpenDatabase } from "../../cluster/roles/database-access.ts";
import type { DatabaseContentsRequest, DatabaseSpec } from "../../cluster/roles/declared.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { isServerAnswer } from "../driver.ts";
import { mayStayConnected, openAsSuperuser, type SuperuserAccess } from "../local-session.ts";
import { IDLE_POOLED_SESSIONS, TERMINATE_IDLE_POOLED_QUERY } from "../pooler/login-function.ts";
import { dropSlots } from "../replication/ask-publisher.ts";
import {
  readSuperuserCodeTablesAtSource,
  readSuperuserCodeTablesAtSubscriber,
} from "../replication/exposed-tables.ts";
import { readPublicationFacts } from "../replication/identity-catalog.ts";
import { pauseAndListSubscriptions } from "../replication/keep-paused.ts";
import {
  executeLogicalStatement,
  readLogicalReplication,
  readSubscriptionProgress,
  readSubscriptionStates,
  withLocalSlot,
} from "../replication/logical-catalog.ts";
import {
  DATABASES_QUERY,
  LOG_TAIL_QUERY,
  MAKE_SUBSCRIPTIONS_SYNCHRONOUS,
  SUBSCRIPTION_SAMPLES_QUERY,
} from "../replication/logical-catalog-query.ts";
import { RowFilterChecker } from "../replication/row-filter-check.ts";
import { enableEventTriggersStatement } from "../session-settings.ts";
import {
  CATALOG_QUERY,
  type CatalogRow,
  DATABASE_CONTENTS_QUERY,
  type DatabaseContentsRow,
  FINGERPRINT_QUERY,
  NAMES_QUERY,
  parseCatalogRow,
  parseDatabaseContentsRow,
} from "./catalog-query.ts";
import { renderCatalogStatement } from "./catalog-sql.ts";
import { changeExtension } from "./change-extension.ts";
import { OPEN_DATABASES_QUERY } from "./open-databases-query.ts";
import { SlowStatements } from "./slow-statements.ts";

/**
 * The settings of the sessions in this file, in addition to those of every guacamole session. Commits wait
 * for no standby, because they would wait for ever while a synchronous standby is missing. If a failover
 * loses such a commit, the new primary's member finds the change missing and repeats it.
 *
 * A statement may wait only briefly for a lock, but has no other time limit. Its work grows with the tables
 * or with the size of a template, and a cancelled statement would start again from nothing. A slow statement
 * continues in the background while other declarations are applied (`slow-statements.ts`).
 */
const SESSION_SETTINGS: Readonly<Record<string, string>> = {
  synchronous_commit: "local",
  lock_timeout: "2s",
  idle_in_transaction_session_timeout: "60s",
};

/** Matches a SCRAM verifier, so that it can be masked wherever the server has put it in an error. */
const VERIFIER_PATTERN = /SCRAM-SHA-256\$[^\s'"]*/g;

/**
 * Finds the background workers of extensions that are connected to a database. PostgreSQL's error counts them
 * as sessions, which people then search for in vain.
 */
const EXTENSION_WORKERS_QUERY = `SELECT backend_type AS name FROM pg_stat_activity WHERE datname = $1
  AND backend_type !~ '^(client backend|autovacuum worker|parallel worker|walsender|logical replication .*)$'`;

/**
 * Finds a database's sessions that have lasted longer than the five seconds for which `DROP DATABASE` waits. The
 * statement is not sent while there is one. It would hold up all other databases, and could not be called back if
 * the drop were cancelled meanwhile.
 */
const LASTING_SESSIONS_QUERY = `SELECT pid FROM pg_stat_activity WHERE datname = $1 AND backend_type = 'client backend'
  AND backend_start < now() - interval '5 s' AND pid NOT IN (SELECT pid FROM ${IDLE_POOLED_SESSIONS})`;

/**
 * The SQLSTATE classes and codes of transient errors, which do not mean that the statement itself is wrong.
 */
const TRANSIENT_SQLSTATE = /^(?:08|53|57|40|58)|^25006$|^55P03$|^55006$|^XX000$/;

/** The maximum number of statements in one transaction. */
const BATCH_STATEMENTS_MAX = 200;

/**
 * How many batches of `CREATE ROLE` and `ALTER ROLE` run at the same time. PostgreSQL derives a key for each
 * verifier that it gets, to check that the password is not empty. That takes milliseconds, and is nearly the
 * whole cost of a role.
 */
const ROLE_BATCH_CONCURRENCY = 4;
/** How many databases query the publishers of their subscriptions at the same time. */
const PUBLISHER_CONCURRENCY = 8;

/** Reads and changes the catalogs of roles and databases, as the superuser over the Unix socket. */
export class Catalog {
  readonly #options: SuperuserAccess;
  readonly #rowFilterChecker: RowFilterChecker;
  readonly #slowStatements: SlowStatements;
  /** The short-lived sessions that `#inDatabase` has open now. */
  readonly #databaseSessions = new Set<postgres.Sql>();
  /** The idle session of the last statement inside a database, which the next statement there can use. */
  #keptSession: { readonly database: string; readonly sql: postgres.Sql } | null = null;
  #sql: postgres.Sql | null = null;
  #closeCount = 0;

  constructor(options: SuperuserAccess) {
    this.#options = options;
    this.#rowFilterChecker = new RowFilterChecker(
      (database) => this.#connect(database, SESSION_SETTINGS, 1),
      options.clock,
    );
    this.#slowStatements = new SlowStatements(options.clock);
  }

  runningStatements(): readonly CatalogStatement[] {
    return this.#slowStatements.running;
  }

  /**
   * Returns a fingerprint that changes when any role, membership, setting or database is added, changed or
   * removed. Rejects if PostgreSQL does not answer.
   */
  async readFingerprint(): Promise<CatalogFingerprint> {
    const [row] = await this.#withPool((sql) =>
      sql.unsafe<CatalogFingerprint[]>(FINGERPRINT_QUERY, [], { prepare: true }),
    );
    if (row === undefined) throw new Error("the query for catalog changes returned no row");
    return row;
  }

  /**
   * Reads all roles and databases, and the contents of the requested databases. Rejects if the catalogs
   * cannot be read.
   *
   * @param inside for each database, the parts of its contents to read.
   */
  async read(
    inside: ReadonlyMap<string, DatabaseContentsRequest> = new Map(),
    onRead?: () => void,
  ): Promise<ObservedCatalog> {
    await this.#closeKeptSession();
    const [row] = await this.#withPool((sql) => sql.unsafe<CatalogRow[]>(CATALOG_QUERY));
    if (row === undefined) throw new Error("the catalog query returned no row");
    const catalog = parseCatalogRow(row);
    const databases = new Map(catalog.databases);
    const readContents = async ([name, question]: readonly [string, DatabaseContentsRequest]) => {
      const database = databases.get(name);
      if (database !== undefined)
        databases.set(name, { ...database, inside: await this.#readContents(name, question) });
      onRead?.();
    };
    // A publisher may not answer. So the databases with subscriptions are read concurrently, and their
    // timeouts overlap.
    const { subscribing = [], others = [] } = Object.groupBy(inside, ([, { logical }]) =>
      logical?.subscriptions === undefined ? "others" : "subscribing",
    );
    await mapConcurrently(subscribing, PUBLISHER_CONCURRENCY, readContents);
    await mapConcurrently(others, 1, readContents);
    return { ...catalog, databases };
  }

  /**
   * Returns the names of roles, databases and available extensions, and the schemas and extensions of
   * `database` if it exists. Leaves no session open. Rejects if the names cannot be read.
   */
  async names(database: string | null): Promise<ObjectNames> {
    const read = async (sql: postgres.Sql) => (await sql.unsafe<ObjectNames[]>(NAMES_QUERY))[0] ?? {};
    const { schema, extension, publication, subscription, ...shared } = await this.#inDatabase(
      this.#options.home().database,
      SESSION_SETTINGS,
      read,
    );
    return database !== null && shared.database?.includes(database)
      ? this.#inDatabase(database, SESSION_SETTINGS, read)
      : shared;
  }

  /** Returns the databases that every role can enter. Leaves no session open. Rejects if they cannot be read. */
  openDatabases(withUsers: boolean): Promise<readonly OpenDatabase[]> {
    return this.#inDatabase(this.#options.home().database, SESSION_SETTINGS, async (sql) => [
      ...(await sql.unsafe<OpenDatabase[]>(OPEN_DATABASES_QUERY, [withUsers])),
    ]);
  }

  /**
   * Returns the present state of logical replication. Subscriptions are read only in databases that declare
   * some. Rejects if the state cannot be read.
   */
  async replication(declared: Readonly<Record<string, DatabaseSpec>>): Promise<ReplicationReport> {
    const [row] = await this.#withPool((sql) =>
      sql.unsafe<Pick<ReplicationReport, "databases">[]>(DATABASES_QUERY),
    );
    const databases = row?.databases ?? [];
    const { socketDirectory, port, home, clock } = this.#options;
    const localServer = { socketDirectory, port, major: home().major };
    const subscribingDatabases = Object.entries(declared).filter(
      ([name, spec]) => databases.includes(name) && spec.subscriptions !== undefined,
    );
    const states = await mapConcurrently(
      subscribingDatabases,
      PUBLISHER_CONCURRENCY,
      ([database, { subscriptions = {} }]) =>
        this.#inDatabase(database, SESSION_SETTINGS, (sql) =>
          readSubscriptionStates(sql, subscriptions, localServer, clock),
        ),
    );
    return { databases, subscriptions: states.flat() };
  }

  /**
   * Reads what is needed to predict the effects of these changes of publications. Returns null if the
   * database does not exist. Rejects if the facts cannot be read.
   */
  async publicationFacts(database: string, changes: PublicationChanges): Promise<PublicationFacts | null> {
    try {
      return await this.#inDatabase(database, SESSION_SETTINGS, (sql) =>
        readPublicationFacts(sql, changes, this.#rowFilterChecker.checkerFor(database, sql, false)),
      );
    } catch (error) {
      if (error instanceof postgres.PostgresError && error.code === "3D000") return null;
      throw error;
    }
  }

  /** Makes all subscriptions wait for the synchronous standbys, and returns those that it has changed. */
  async makeSubscriptionsSynchronous(): Promise<readonly SubscriptionRef[]> {
    const changed = await this.#withPool((sql) =>
      sql.unsafe<SubscriptionRef[]>(MAKE_SUBSCRIPTIONS_SYNCHRONOUS, [], { prepare: true }),
    );
    return [...changed];
  }

  /**
   * Returns a sample of every subscription on the server. With `declared` the check is thorough: it also
   * queries each database and its publishers (see `SubscriptionWatchOptions`).
   */
  async sampleSubscriptions(
    declared: Readonly<Record<string, DatabaseSpec>> | null,
  ): Promise<readonly SubscriptionSample[]> {
    const samples = await this.#withPool((sql) =>
      sql.unsafe<SubscriptionSample[]>(SUBSCRIPTION_SAMPLES_QUERY),
    );
    if (declared === null) return samples;
    const { socketDirectory, port, home, clock } = this.#options;
    const localServer = { socketDirectory, port, major: home().major };
    const activeDatabases = new Set(samples.flatMap(({ database, pid }) => (pid === null ? [] : [database])));
    const progressByDatabase = await mapConcurrently(
      [...activeDatabases],
      PUBLISHER_CONCURRENCY,
      (database) => {
        const { subscriptions = {} } = Object.hasOwn(declared, database) ? (declared[database] ?? {}) : {};
        return this.#inDatabase(database, SESSION_SETTINGS, (sql) =>
          readSubscriptionProgress(sql, subscriptions, localServer, clock),
        );
      },
    );
    const progressById = new Map(progressByDatabase.flat());
    return mapConcurrently(samples, 1, async (each) => ({
      ...each,
      marks: progressById.get(each.id) ?? { changes: null, copy: null },
      ...(await this.#readExposedTables(each, declared)),
    }));
  }

  /**
   * Finds the tables through which the subscription would run an ordinary role's code as the superuser.
   * Returns an empty object if a database accepts no connections or is locked, so that the previous finding
   * remains valid.
   */
  async #readExposedTables(
    { id, database, name, isEnabled }: SubscriptionSample,
    declared: Readonly<Record<string, DatabaseSpec>>,
  ): Promise<Pick<SubscriptionSample, "exposed">> {
    if (!isEnabled) return { exposed: { here: [], atSource: [] } };
    const { subscriptions = {} } = Object.hasOwn(declared, database) ? (declared[database] ?? {}) : {};
    const spec = Object.hasOwn(subscriptions, name) ? (subscriptions[name] ?? null) : null;
    try {
      const here = await this.#inDatabase(database, SESSION_SETTINGS, (sql) =>
        readSuperuserCodeTablesAtSubscriber(sql, id),
      );
      const atSource =
        spec === null || spec.source.hosts !== undefined
          ? []
          : await this.#inDatabase(spec.source.database, SESSION_SETTINGS, (sql) =>
              readSuperuserCodeTablesAtSource(sql, spec.publications),
            );
      return { exposed: { here, atSource } };
    } catch (error) {
      if (
        error instanceof postgres.PostgresError &&
        (error.severity === "FATAL" || TRANSIENT_SQLSTATE.test(error.code))
      )
        return {};
      throw error;
    }
  }

  /** Returns the publishers of this server's subscriptions that use a slot of this name. */
  async slotHolders(slot: string): Promise<readonly PublisherAccess[]> {
    const rows = await this.#withPool((sql) =>
      sql.unsafe<{ conninfo: string }[]>(
        "SELECT coalesce(subconninfo, '') AS conninfo FROM pg_subscription WHERE subslotname = $1",
        [slot],
      ),
    );
    return rows.map(({ conninfo }) => parsePublisherAccess(conninfo));
  }

  /**
   * Drops the slots on a publisher that `choose` selects. The imported function of the same name has the
   * details.
   */
  dropSlots(access: PublisherAccess, choose: Parameters<typeof dropSlots>[3]): ReturnType<typeof dropSlots> {
    const { socketDirectory, port, home, clock } = this.#options;
    return dropSlots(access, { socketDirectory, port, major: home().major }, clock, choose);
  }

  /**
   * Returns the last messages of the server's log. The list is empty if the server logs to another
   * destination.
   */
  async logTail(): Promise<readonly Message[]> {
    const [row] = await this.#withPool((sql) =>
      sql.unsafe<{ tail: Buffer | null; format: LogFormat }[]>(LOG_TAIL_QUERY),
    );
    return parseServerLog(row?.tail?.toString() ?? "", row?.format ?? "stderr");
  }

  /**
   * Pauses all subscriptions once after a restore, and returns the subscriptions that are still paused (see
   * `keep-paused.ts`).
   */
  keepPaused(pause: RestorePause | null): Promise<readonly SubscriptionRef[]> {
    const { database } = this.#options.home();
    return this.#inDatabase(database, SESSION_SETTINGS, (sql) => pauseAndListSubscriptions(sql, pause));
  }

  /**
   * Reads the contents of one database. Returns null if PostgreSQL answers with an error, for example because
   * the database accepts no connections.
   */
  async #readContents(
    database: string,
    { extensions, objects, creators, logical }: DatabaseContentsRequest,
  ): Promise<ObservedDatabaseContents | null> {
    const parameters = [extensions, objects, creators].map((names) => JSON.stringify(names));
    try {
      return await this.#inDatabase(database, SESSION_SETTINGS, async (sql) => {
        const [row] = await sql.unsafe<DatabaseContentsRow[]>(DATABASE_CONTENTS_QUERY, parameters);
        if (row === undefined) return null;
        const inside = parseDatabaseContentsRow(row);
        if (logical === undefined) return inside;
        const { home, clock } = this.#options;
        const judge = this.#rowFilterChecker.checkerFor(database, sql);
        return { ...inside, logical: await readLogicalReplication(sql, logical, home().major, clock, judge) };
      });
    } catch (error) {
      if (isServerAnswer(error)) return null;
      throw error;
    }
  }

  /**
   * Runs `work` in a new session, and closes the session afterwards: an open connection would prevent
   * dropping the database.
   */
  async #inDatabase<T>(
    database: string,
    session: Readonly<Record<string, string>>,
    work: (sql: postgres.Sql) => Promise<T>,
  ): Promise<T> {
    const sql = this.#connect(database, session, 1);
    this.#databaseSessions.add(sql);
    try {
      await sql.unsafe(enableEventTriggersStatement(this.#options.home().major));
      return await work(sql);
    } finally {
      this.#databaseSessions.delete(sql);
      await sql.end({ timeout: 0 }).catch(() => undefined);
    }
  }

  /**
   * Runs a statement inside its database, and keeps the session if it succeeds, because a new session costs
   * several times as much as a grant. A statement elsewhere or a reading of the catalogs closes the session,
   * and so does its idle timeout.
   */
  async #runInside(database: string, text: string): Promise<CatalogFailure | null> {
    const sql =
      this.#keptSession?.database === database
        ? this.#keptSession.sql
        : this.#connect(database, SESSION_SETTINGS, 1);
    if (sql === this.#keptSession?.sql) this.#keptSession = null;
    this.#databaseSessions.add(sql);
    try {
      // An event trigger may have changed the settings, and after the idle timeout the connection is a new one.
      await sql.unsafe("DISCARD ALL");
      await sql.unsafe(enableEventTriggersStatement(this.#options.home().major));
      const failure = await failureOf(() => sql.unsafe(text).simple());
      if (failure === null) this.#keptSession ??= { database, sql };
      return failure;
    } finally {
      this.#databaseSessions.delete(sql);
      if (sql !== this.#keptSession?.sql) await sql.end({ timeout: 0 }).catch(() => undefined);
    }
  }

  async #closeKeptSession(): Promise<void> {
    const sql = this.#keptSession?.sql;
    this.#keptSession = null;
    await sql?.end({ timeout: 0 }).catch(() => undefined);
  }

  /**
   * Runs the statements in their order, many in one transaction. Only consecutive `CREATE ROLE` and `ALTER
   * ROLE` statements may run concurrently. A failed statement does not prevent the others.
   *
   * @returns for each statement why it failed, or null. Rejects if the connection was lost, in which case
   * some statements may have been applied.
   */
  async run(
    statements: readonly CatalogStatement[],
    recordLeftoverSlot?: RecordLeftoverSlot,
  ): Promise<readonly (CatalogFailure | null)[]> {
    const closeCount = this.#closeCount;
    const results: (CatalogFailure | null)[] = [];
    for (let first = statements[0]; first !== undefined; first = statements[results.length]) {
      if (!("inside" in first) || first.inside !== this.#keptSession?.database)
        await this.#closeKeptSession();
      const databaseBusy = this.#slowStatements.whyDatabaseBusy(first);
      const mode = executionModeOf(first);
      if (databaseBusy !== null || mode === "alone")
        results.push(databaseBusy ?? (await this.#runInSeparateSession(first, recordLeftoverSlot)));
      else {
        const rest = statements.slice(results.length);
        const end = rest.findIndex(
          (each) => executionModeOf(each) !== mode || this.#slowStatements.whyDatabaseBusy(each) !== null,
        );
        const group = end === -1 ? rest : rest.slice(0, end);
        results.push(...(await this.#runGroup(group, mode === "apart" ? ROLE_BATCH_CONCURRENCY : 1)));
      }
      if (closeCount !== this.#closeCount) throw new Error("the sessions were closed");
    }
    return results;
  }

  /**
   * Runs a statement in a separate session. `CREATE DATABASE` and `DROP DATABASE` cannot be part of a
   * transaction, a change inside a database needs a connection to it, and an extension runs a whole script.
   */
  #runInSeparateSession(
    statement: CatalogStatement,
    recordLeftoverSlot: RecordLeftoverSlot | undefined,
  ): Promise<CatalogFailure | null> {
    const database = "inside" in statement ? statement.inside : this.#options.home().database;
    if (isLogicalStatement(statement))
      return this.#slowStatements.run(statement, () =>
        failureOf(() => this.#runLogical(database, statement, recordLeftoverSlot)),
      );
    if ("extension" in statement) {
      // The driver omits an empty setting, so with an empty `path` the session gets the database's
      // `search_path`.
      const change = () =>
        changeExtension(statement, (path, work) =>
          this.#inDatabase(database, { ...SESSION_SETTINGS, search_path: path }, work),
        );
      return this.#slowStatements.run(statement, () => failureOf(change));
    }
    if ("inside" in statement)
      return this.#slowStatements.run(statement, () =>
        this.#runInside(database, renderCatalogStatement(statement)),
      );
    const work = async (sql: postgres.Sql) => {
      if (statement.kind === "drop-database") {
        const { length } = await sql.unsafe(LASTING_SESSIONS_QUERY, [statement.database]);
        const message = `database "${statement.database}" is being accessed by other users. The drop waits until they have disconnected (sessions: ${length}).`;
        if (length > 0) return { isPassing: true, message };
      }
      const exclusiveDatabase = exclusiveDatabaseOf(statement);
      if (exclusiveDatabase !== null) await sql.unsafe(TERMINATE_IDLE_POOLED_QUERY, [exclusiveDatabase]);
      const failure = await failureOf(async () => {
        await sql.unsafe(renderCatalogStatement(statement)).simple();
        // The next plan would finish the database too, but only if it is still declared then.
        if (statement.kind === "create-database")
          await sql.unsafe(renderCatalogStatement({ ...statement, kind: "finish-database" })).simple();
      });
      if (exclusiveDatabase === null || failure?.isPassing !== true) return failure;
      const [worker] = await sql.unsafe<{ name: string }[]>(EXTENSION_WORKERS_QUERY, [exclusiveDatabase]);
      if (worker === undefined) return failure;
      const message = `The background worker '${worker.name}' is connected to ${exclusiveDatabase}, and may never disconnect: give its extension another database, or take it out of shared_preload_libraries. ${failure.message}`;
      return { ...failure, message };
    };
    return this.#slowStatements.run(statement, () => this.#inDatabase(database, SESSION_SETTINGS, work));
  }

  #runLogical(
    database: string,
    statement: LogicalStatement,
    recordLeftoverSlot: RecordLeftoverSlot | undefined,
  ): Promise<void> {
    const major = this.#options.home().major ?? OLDEST_MAJOR;
    const carryOut = () =>
      this.#inDatabase(database, SESSION_SETTINGS, (sql) =>
        executeLogicalStatement(sql, statement, major, recordLeftoverSlot),
      );
    const { ownSource = null, slot = "" } = statement.kind === "create-subscription" ? statement : {};
    return ownSource === null
      ? carryOut()
      : this.#inDatabase(ownSource, SESSION_SETTINGS, (source) =>
          withLocalSlot(source, slot, major, carryOut),
        );
  }

  async #runGroup(
    group: readonly CatalogStatement[],
    concurrency: number,
  ): Promise<readonly (CatalogFailure | null)[]> {
    return (
      await mapConcurrently(inBatches(group, BATCH_STATEMENTS_MAX), concurrency, (batch) =>
        this.#runBatch(batch),
      )
    ).flat();
  }

  /**
   * Closes all sessions. The calls of statements that are still running reject, and PostgreSQL rolls those
   * statements back.
   */
  async close(): Promise<void> {
    const open = [this.#sql, ...this.#databaseSessions];
    this.#sql = null;
    this.#closeCount += 1;
    await Promise.all([this.#closeKeptSession(), ...open.map((sql) => sql?.end({ timeout: 0 }))]);
  }

  async #runBatch(batch: readonly CatalogStatement[]): Promise<readonly (CatalogFailure | null)[]> {
    const texts = batch.flatMap((each) => (isLogicalStatement(each) ? [] : [renderCatalogStatement(each)]));
    if (texts.length > 1) {
      // PostgreSQL runs several statements in one message as one transaction.
      const failure = await this.#trySql(texts.join(";\n"));
      if (failure === null) return texts.map(() => null);
    }
    const results: (CatalogFailure | null)[] = [];
    for (const text of texts) results.push(await this.#trySql(text));
    return results;
  }

  #trySql(text: string): Promise<CatalogFailure | null> {
    return failureOf(() => this.#withPool((sql) => sql.unsafe(text).simple()));
  }

  /**
   * Runs `work` on the shared connection pool, which is opened at the first use and discarded after a
   * connection error.
   */
  async #withPool<T>(work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    this.#sql ??= this.#connect(this.#options.home().database, SESSION_SETTINGS, ROLE_BATCH_CONCURRENCY);
    const sql = this.#sql;
    try {
      return await work(sql);
    } catch (error) {
      // A refused login is `FATAL`. The pool is discarded then too, because its settings may be those for
      // another major version.
      const isUsable = error instanceof postgres.PostgresError && error.severity !== "FATAL";
      if (!isUsable && this.#sql === sql) {
        this.#sql = null;
        sql.end({ timeout: 0 }).catch(() => undefined);
      }
      // The driver attaches the statement to its errors, and the statement may contain a verifier. So only
      // the masked message is passed on.
      throw isServerAnswer(error) ? error : new Error(messageOf(error).replace(VERIFIER_PATTERN, "***"));
    }
  }

  #connect(database: string, session: Readonly<Record<string, string>>, connections: number): postgres.Sql {
    const options = { connections, idleTimeout: mayStayConnected(database) ? 30 : 1, settings: session };
    return openAsSuperuser(this.#options, { ...this.#options.home(), database }, options);
  }
}

/**
 * Runs `work` for each item, with at most `concurrency` calls at a time. The results are in the order of the
 * items.
 */
async function mapConcurrently<Item, Done>(
  items: readonly Item[],
  concurrency: number,
  work: (item: Item) => Promise<Done>,
): Promise<Done[]> {
  const results: Done[] = [];
  const waiting = items.entries();
  const worker = async () => {
    for (const [at, item] of waiting) results[at] = await work(item);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  return results;
}

/**
 * Returns the database to which nobody may be connected while the statement runs, or null if there is none.
 */
function exclusiveDatabaseOf(statement: CatalogStatement): string | null {
  if (statement.kind === "create-database") return statement.template ?? "template1";
  return statement.kind === "drop-database" ? statement.database : null;
}

/**
 * Returns how a statement is run: `alone` in a separate session, `apart` in batches that run concurrently, or
 * `together` in batches that run in order.
 */
function executionModeOf(statement: CatalogStatement): "alone" | "apart" | "together" {
  if ("inside" in statement) return "alone";
  switch (statement.kind) {
    case "create-role":
    case "alter-role":
      // Each of these statements concerns one role, so their order does not matter.
      return "apart";
    case "create-database":
    case "drop-database":
      return "alone";
    default:
      return "together";
  }
}

/**
 * Runs `work`, and returns PostgreSQL's error, or null if there was none. Rejects if the connection was lost.
 */
async function failureOf(work: () => Promise<unknown>): Promise<CatalogFailure | null> {
  try {
    await work();
    return null;
  } catch (error) {
    if (!isServerAnswer(error)) throw error;
    const { code, message, detail, hint } = error;
    const fullMessage = [message, detail, hint]
      .filter((each) => each !== undefined && each !== "")
      .join(". ");
    // If a subscription cannot connect, PostgreSQL may quote its connection string, which can contain a
    // password.
    const maskedMessage = maskedText(fullMessage.replace(VERIFIER_PATTERN, "***"));
    return { isPassing: TRANSIENT_SQLSTATE.test(code), message: maskedMessage.slice(0, 1_000) };
  }
}
