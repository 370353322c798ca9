/**
 * Renders the files of a host's PgBouncer: `pgbouncer.ini`, the HBA file, the password file, and the pooler's
 * key and certificates.
 *
 * A database's name is routed to the primary, and `NAME_ro` to a standby. A client of `NAME_ro` is called a
 * reader, and any other client a writer.
 */
import { join } from "node:path";
import { hashJson } from "../../base/json-hash.ts";
import {
  PGBOUNCER_NAME_PATTERN,
  type Pool,
  type PooledDatabase,
  type PooledServer,
  type PoolerSettings,
  READ_SUFFIX,
} from "../../cluster/pooler/pooler.ts";
import { POOLER_DATABASE, POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { keepsPreparedStatements, queryWaitTimeoutOf } from "../../cluster/pooler/pooler-spec.ts";
import { hostFields } from "../conninfo.ts";
import { authQuery } from "./login-function.ts";
import {
  normalTimeouts,
  poolSizeInFile,
  RESERVE_POOL_OPEN,
  reservePoolSizeOf,
  UNLIMITED,
} from "./pool-limits.ts";
import { admitsPlainText, renderPoolerHba } from "./render-pooler-hba.ts";
import { userLines } from "./render-pooler-users.ts";

/**
 * A custom parameter that identifies the server connections of readers. Once it has been set, a session knows
 * the parameter's name for ever, even after `RESET ALL`.
 */
const READER_PARAMETER = "guacamole.pooled_reader";

/**
 * Returns the query that resets a server connection between two clients. It lists the parts of `DISCARD ALL`,
 * because that statement cannot share a message with the statement that makes a reader read-only again.
 * Cached plans are not discarded, as no client can see them. PgBouncer ignores an error in this query, so the
 * `COMMIT` keeps a refused function call from undoing the rest. PgBouncer sends at most 506 bytes of query.
 *
 * `application_name` and `TimeZone` survive the reset: the `SET LOCAL` puts each at its default, so `RESET
 * ALL` skips it, and the `COMMIT` then undoes the `SET LOCAL`. Drivers send both settings, and PgBouncer sets
 * them for each client whose values differ from the connection's. Clearing them would add that round trip to
 * every transaction.
 */
function resetQuery(keepsPrepared: boolean): string {
  return [
    // A standby refuses most statements in a session that a client has made serializable.
    "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
    ...["SET LOCAL application_name TO DEFAULT", "SET LOCAL TimeZone TO DEFAULT"],
    ...["RESET ALL", "SET SESSION AUTHORIZATION DEFAULT", "CLOSE ALL", "UNLISTEN *", "DISCARD TEMP"],
    ...["DISCARD SEQUENCES", ...(keepsPrepared ? [] : ["DEALLOCATE ALL"]), "BEGIN", "COMMIT"],
    `SELECT pg_catalog.pg_advisory_unlock_all(), CASE WHEN pg_catalog.current_setting('${READER_PARAMETER}', true) IS NOT NULL THEN pg_catalog.set_config('default_transaction_read_only', 'on', false) END`,
  ].join("; ");
}

export const INI_FILE = "pgbouncer.ini";
/**
 * The database names that PgBouncer has for the supervisor. Through `primary` and `standby` the pooler's own
 * role reaches the two servers, and through `watch` it keeps a session on the primary. `mark` is routed to no
 * server, and carries the fingerprint of the files.
 */
export const INTERNAL_NAMES = {
  primary: "guacamole_primary",
  standby: "guacamole_standby",
  watch: "guacamole_watch",
  mark: "guacamole_mark",
} as const;
/** The database names that no client may use. */
const RESERVED_NAMES: readonly string[] = ["pgbouncer", POOLER_DATABASE, ...Object.values(INTERNAL_NAMES)];
const FILES = {
  users: "users.txt",
  hba: "hba.conf",
  key: "pooler.key",
  certificate: "pooler.crt",
  ca: "servers-ca.crt",
};

/** The paths that PgBouncer's configuration refers to. */
export interface PoolerPaths {
  readonly poolerDirectory: string;
  /**
   * The certificate, key and CA files are those of PostgreSQL, so that a client sees the same certificate on
   * both ports.
   */
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

/**
 * Maps each name that is routed to the standby (`NAME_ro`) to its database. If a real database is called
 * `NAME_ro`, the name belongs to that database and is left out.
 */
export function readerNamesFor(databases: readonly string[]): ReadonlyMap<string, string> {
  const databaseNames = new Set(databases);
  const names = databases
    .filter(isValidDatabaseEntryName)
    .map((database) => [`${database}${READ_SUFFIX}`, database] as const);
  return new Map(names.filter(([name]) => !databaseNames.has(name) && isValidDatabaseEntryName(name)));
}

/** A name that has a line in the section `[databases]`, and the database that the name is routed to. */
export interface DatabaseEntry {
  readonly name: string;
  readonly database: PooledDatabase;
}

/**
 * Returns the names for the databases that allow connections: first the names that are routed to the primary,
 * then the readers' names.
 */
export function databaseEntriesOf(databases: readonly PooledDatabase[]): readonly DatabaseEntry[] {
  const openDatabases = new Map(databases.filter(({ isOpen }) => isOpen).map((each) => [each.name, each]));
  const writerNames = [...openDatabases.keys()]
    .filter(isValidDatabaseEntryName)
    .map((name) => [name, name] as const);
  return [...writerNames, ...readerNamesFor(databases.map(({ name }) => name))].flatMap(
    ([name, databaseName]) => {
      const database = openDatabases.get(databaseName);
      return database === undefined ? [] : [{ name, database }];
    },
  );
}

/** Maps each of the readers' names (`NAME_ro`) among `names` to the name of its database. */
export function readersOf(names: readonly DatabaseEntry[]): ReadonlyMap<string, string> {
  const readers = names.filter(({ name, database }) => name !== database.name);
  return new Map(readers.map(({ name, database }) => [name, database.name]));
}

/** Marks the pools of real databases whose names look like readers' names. */
export function withRealNamesMarked(
  pools: readonly Pool[],
  names: readonly DatabaseEntry[],
): readonly Pool[] {
  const realNames = new Set(names.map(({ database }) => database.name));
  const isRealName = (name: string) => name.endsWith(READ_SUFFIX) && realNames.has(name);
  return pools.map((pool) => (isRealName(pool.database) ? { ...pool, isRealName: true } : pool));
}

/**
 * Checks whether a name can have a line in `[databases]`. PgBouncer 1.24 has no syntax for names that do not
 * match `PGBOUNCER_NAME_PATTERN`.
 */
function isValidDatabaseEntryName(name: string): boolean {
  return new RegExp(PGBOUNCER_NAME_PATTERN).test(name) && !RESERVED_NAMES.includes(name);
}

export interface RenderedPoolerFiles {
  /** The text of each file, by its name in the pooler's directory. */
  readonly files: ReadonlyMap<string, string>;
  /**
   * The fingerprint of the files, which is written into the last line of `pgbouncer.ini`. A PgBouncer that
   * shows this fingerprint has read all the other lines.
   */
  readonly mark: string;
}

interface RenderSettings extends PoolerSettings {
  /**
   * If true, logins for the primary get no answer: they wait on an internal database name that the supervisor
   * has paused (see `WriterHold`).
   */
  readonly holdsWriters?: boolean;
  /**
   * The primary's `Budget.connections`. A standby has at least as many. Absent if the primary's connections
   * have not been counted.
   */
  readonly budget?: number | undefined;
}

/**
 * Renders the files, which PgBouncer reads at its start and at each reload. See `userLines` for
 * `formerRoles`.
 */
export function renderPooler(
  settings: RenderSettings,
  allNames: readonly DatabaseEntry[],
  paths: PoolerPaths,
  formerRoles: readonly string[] = [],
): RenderedPoolerFiles {
  const { access } = settings;
  const withheldNames = new Set(omitsReaderNames(settings) ? readersOf(allNames).keys() : []);
  const names = allNames.filter(({ name }) => !withheldNames.has(name));
  const users = userLines(settings, formerRoles);
  const ini = [
    "; Written by guacamole, which replaces every change.",
    "[peers]",
    ...(settings.peers?.others ?? []).map(
      (peer) => `${peer.id} = ${connectString(peer, { pool_size: "20" })}`,
    ),
    ...(users.length === 0 ? [] : ["[users]", ...users]),
    "[pgbouncer]",
    ...Object.entries({ ...settingsOf(settings), ...accessSettingsOf(settings, paths) }).map(
      ([name, value]) => `${name} = ${value}`,
    ),
    `peer_id = ${settings.peers?.ownId ?? 0}`,
    "[databases]",
    ...databaseLines(settings, names),
  ];
  const caPem = access.caPem ?? access.namelessCaPem;
  const otherFiles = [
    [FILES.users, `"${POOLER_ROLE}" "${access.password}"\n`],
    [FILES.hba, renderPoolerHba(access, readersOf(names), [...RESERVED_NAMES, ...withheldNames])],
    [FILES.key, access.privateKeyPem],
    [FILES.certificate, access.certificatePem],
    // PgBouncer reads the CA file at each connection. So when the new settings have no CA, the old file is
    // not touched: the running PgBouncer may still verify servers with it.
    ...(caPem === undefined ? [] : [[FILES.ca, caPem] as const]),
  ] as const;
  const fingerprint = hashJson([ini, otherFiles, access.shownId]).slice(0, 16);
  const fingerprintLine = `${INTERNAL_NAMES.mark} = host=/nonexistent dbname=${fingerprint}`;
  return {
    files: new Map([...otherFiles, [INI_FILE, `${[...ini, fingerprintLine].join("\n")}\n`]]),
    mark: fingerprint,
  };
}

/**
 * Checks whether the read-only database names (`NAME_ro`) are omitted, because no standby can serve their
 * clients and those must not fall back to the primary. PgBouncer disconnects the clients of a name that is
 * removed.
 */
export function omitsReaderNames({ spec, primary, standby, isReadOnly }: PoolerSettings): boolean {
  return spec.readFallback === "none" && standby.member === primary.member && isReadOnly !== true;
}

/** Returns the environment with which `psql` logs in directly to a server as the pooler's role. */
export function loginEnvironment(
  { access }: PoolerSettings,
  server: PooledServer,
  directory: string,
): Record<string, string> {
  const { host, hostaddr } = hostFields(server);
  return {
    PGHOST: host,
    ...(hostaddr === undefined ? {} : { PGHOSTADDR: hostaddr }),
    PGPORT: String(server.port),
    PGUSER: POOLER_ROLE,
    PGPASSWORD: access.password,
    PGDATABASE: POOLER_DATABASE,
    PGSSLCERT: join(directory, FILES.certificate),
    PGSSLKEY: join(directory, FILES.key),
    PGGSSENCMODE: "disable",
    // These are the TLS options that members use, too (`conninfo.ts`).
    ...(access.caPem === null
      ? { PGSSLMODE: "require", PGSSLROOTCERT: "/dev/null/none", PGCHANNELBINDING: "require" }
      : { PGSSLMODE: "verify-full", PGSSLROOTCERT: join(directory, FILES.ca) }),
  };
}

function databaseLines(settings: RenderSettings, names: readonly DatabaseEntry[]): string[] {
  const { spec, holdsWriters, avoidsNames, budget = UNLIMITED } = settings;
  // PgBouncer rotates through a list of hosts in the same way as through the addresses of a host name.
  const addressOf = ({ host, port, addresses = [host] }: PooledServer) => ({
    host: avoidsNames === true ? addresses.join() : host,
    port,
  });
  const [primary, standby] = [addressOf(settings.primary), addressOf(settings.standby)];
  const writerOptions = { auth_dbname: holdsWriters === true ? INTERNAL_NAMES.mark : INTERNAL_NAMES.primary };
  // The budget does not limit the pooler's own pools, so that a login can get a new connection while others
  // hang on a dead server.
  const exemptLimits = { pool_size: "20", server_lifetime: "3600", max_db_connections: String(UNLIMITED) };
  const internalOptions = { dbname: POOLER_DATABASE, pool_mode: "transaction", ...exemptLimits };
  // The supervisor adjusts the global limits to the primary's budget. Readers on a standby have fixed limits,
  // so that neither server limits the other.
  const poolSize = String(Math.max(1, Math.min(poolSizeInFile(spec), budget)));
  const hasSeparateStandby = settings.standby.member !== settings.primary.member;
  const fixedLimits = hasSeparateStandby
    ? { pool_size: poolSize, max_db_connections: String(UNLIMITED) }
    : {};
  return [
    `${INTERNAL_NAMES.primary} = ${connectString(primary, internalOptions)}`,
    `${INTERNAL_NAMES.watch} = ${connectString(primary, { ...internalOptions, pool_mode: "session" })}`,
    `${INTERNAL_NAMES.standby} = ${connectString(standby, internalOptions)}`,
    ...names.map(({ name, database: { name: dbname, oid } }) => {
      // The login function learns which database a client asks for only through an `auth_query` on that
      // database's own line.
      const auth = { auth_query: authQuery(dbname) };
      if (name === dbname) return `${name} = ${connectString(primary, { ...writerOptions, ...auth })}`;
      const readerOptions = {
        auth_dbname: INTERNAL_NAMES.standby,
        connect_query: readerConnectQuery(oid),
      };
      return `${name} = ${connectString(standby, { dbname, ...readerOptions, ...fixedLimits, ...auth })}`;
    }),
    `* = ${connectString(primary, writerOptions)}`,
  ];
}

function connectString(
  { host, port }: Pick<PooledServer, "host" | "port">,
  options: Readonly<Record<string, string>>,
): string {
  return Object.entries({ host, port: String(port), ...options })
    .map(([name, value]) => `${name}='${value.replaceAll("'", "''")}'`)
    .join(" ");
}

function settingsOf({ host, spec, resets, patienceMs = 0 }: PoolerSettings) {
  const heartbeatTimeoutSeconds = Math.ceil(patienceMs / 1000);
  // Linux refuses more than 127 keepalive probes, so a long heartbeat timeout needs a longer interval.
  const probeIntervalSeconds = Math.max(2, Math.ceil(heartbeatTimeoutSeconds / 120));
  return {
    listen_addr: host.listen.host,
    listen_port: host.listen.port,
    // The backlog is large because clients all connect at once after a failover. Those that connect during a
    // pause wait in PgBouncer.
    listen_backlog: 4096,
    // The socket lies in PgBouncer's working directory, which only PostgreSQL's system user may enter. The
    // absolute path may be too long for a socket.
    unix_socket_dir: ".",
    unix_socket_mode: "0700",
    pool_mode: spec.mode,
    // These limits apply while no supervisor runs. A supervisor lowers them to fit the budget.
    default_pool_size: poolSizeInFile(spec),
    reserve_pool_size: reservePoolSizeOf(spec.mode),
    max_db_connections: 0,
    max_user_connections: 0,
    ...RESERVE_POOL_OPEN,
    ...normalTimeouts(resets === true),
    query_wait_timeout: queryWaitTimeoutOf(spec),
    // The supervisor has up to six sessions of its own.
    max_client_conn: spec.maxClients + 6,
    server_reset_query: resetQuery(keepsPreparedStatements(spec)),
    // With session pooling, PgBouncer runs the reset query regardless of this setting.
    server_reset_query_always: resets === true ? 1 : 0,
    max_prepared_statements: 200,
    // After a failed server login, a pool refuses queries until another login has succeeded. These two
    // settings make the pool retry soon, and without waiting for a client's query.
    min_pool_size: 1,
    server_login_retry: 0.05,
    // The timeout is more than twice the heartbeat timeout, because a failed server login disconnects the
    // clients that wait for it, and TCP retries at doubling intervals. A change of the primary aborts the
    // attempt at once.
    server_connect_timeout: Math.max(5, 2 * heartbeatTimeoutSeconds + 2),
    // Keepalives detect a host without power, which rejects no packet. An outage may start just before the
    // first probe, so the probes last longer than the heartbeat timeout.
    tcp_keepidle: 5,
    tcp_keepintvl: probeIntervalSeconds,
    tcp_keepcnt: Math.max(3, Math.floor(heartbeatTimeoutSeconds / probeIntervalSeconds) + 2),
    // pgJDBC sends this parameter. Any other startup parameter that PgBouncer cannot track for each client is
    // refused, not dropped.
    ignore_startup_parameters: "extra_float_digits",
    log_stats: 0,
  };
}

function accessSettingsOf({ access, avoidsNames }: PoolerSettings, paths: PoolerPaths) {
  const pathOf = (name: string) => join(paths.poolerDirectory, name);
  const sslModeWithoutNames = access.namelessCaPem === undefined ? "require" : "verify-ca";
  const sslModeWithNames = avoidsNames === true ? "verify-ca" : "verify-full";
  const sslMode = access.caPem === null ? sslModeWithoutNames : sslModeWithNames;
  return {
    auth_type: "hba",
    auth_hba_file: pathOf(FILES.hba),
    auth_file: pathOf(FILES.users),
    auth_user: POOLER_ROLE,
    auth_query: authQuery(null),
    // The HBA rules decide which clients need TLS. If all do, `require` makes PgBouncer tell a client "SSL
    // required" instead of "login rejected".
    client_tls_sslmode: [access.primaryRules, access.standbyRules].some(admitsPlainText)
      ? "prefer"
      : "require",
    client_tls_protocols: access.needsTls13 === true ? "tlsv1.3" : "secure",
    client_tls_cert_file: paths.certificateFile,
    client_tls_key_file: paths.keyFile,
    // PgBouncer refuses a client that presents a certificate without being asked, unless the certificate's CA
    // is known.
    client_tls_ca_file: paths.caFile,
    server_tls_sslmode: sslMode,
    server_tls_ca_file: sslMode === "require" ? "" : pathOf(FILES.ca),
    server_tls_cert_file: pathOf(FILES.certificate),
    server_tls_key_file: pathOf(FILES.key),
  };
}

/**
 * Returns the `connect_query` for readers, which makes a new server connection read-only by default, also on
 * the primary.
 *
 * Renaming a database terminates no session on a standby, and the rename reaches the standby late. So a
 * connection that finds another database than `oid` under that name terminates itself.
 */
function readerConnectQuery(oid: number): string {
  const otherDatabase = `pg_catalog.pg_database WHERE datname = pg_catalog.current_database() AND oid <> ${oid}`;
  const terminateSelf = "pg_catalog.pg_terminate_backend(pg_catalog.pg_backend_pid())";
  return `BEGIN; SET default_transaction_read_only = on; SET ${READER_PARAMETER} = on; COMMIT; SELECT ${terminateSelf} FROM ${otherDatabase}`;
}
