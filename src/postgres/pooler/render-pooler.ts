/** The files of a host's PgBouncer. */
import { join } from "node:path";
import { hashJson } from "../../base/json-hash.ts";
import {
  type PooledDatabase,
  type PooledServer,
  type PoolerSettings,
  READ_SUFFIX,
  WRITABLE_NAME,
} from "../../cluster/pooler/pooler.ts";
import { POOLER_DATABASE, POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { hostFields } from "../conninfo.ts";
import { authQuery } from "./login-function.ts";
import { beyondSize, GATE_OPEN, sizeInFile, UNLIMITED, unhurried } from "./pool-limits.ts";
import { renderPoolerHba } from "./render-pooler-hba.ts";
import { userLines } from "./render-pooler-users.ts";

/** Once it was set, a session knows this name for good, also after `RESET ALL`. So it tells the connections of readers. */
const READER = "guacamole.pooled_reader";

/**
 * The parts of `DISCARD ALL`, which itself can share no message with the statement that makes a reader read-only again. Plans stay, as
 * no client can see them. PgBouncer ignores an error, so the `COMMIT` keeps a refused function from undoing the rest.
 *
 * Two settings outlast the reset: `RESET ALL` skips one that is at its default, and the `COMMIT` ends the `SET LOCAL`. Drivers send both,
 * and PgBouncer sets them for each client whose values differ from the connection's. Clearing them would add that round trip to every transaction.
 */
const RESET_QUERY = [
  // A standby refuses most statements in a session that a client has made serializable.
  "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
  ...["SET LOCAL application_name TO DEFAULT", "SET LOCAL TimeZone TO DEFAULT"],
  ...["RESET ALL", "SET SESSION AUTHORIZATION DEFAULT", "CLOSE ALL", "UNLISTEN *", "DISCARD TEMP"],
  ...["DISCARD SEQUENCES", "DEALLOCATE ALL", "BEGIN", "COMMIT"],
  `SELECT pg_catalog.pg_advisory_unlock_all(), CASE WHEN pg_catalog.current_setting('${READER}', true) IS NOT NULL THEN pg_catalog.set_config('default_transaction_read_only', 'on', false) END`,
].join("; ");

export const INI_FILE = "pgbouncer.ini";
/** Under these names the pooler's own role reaches the two servers, and keeps a session on the primary. `mark` leads nowhere. */
export const OWN_NAMES = {
  primary: "guacamole_primary",
  standby: "guacamole_standby",
  watch: "guacamole_watch",
  mark: "guacamole_mark",
} as const;
/** Clients get in under none of these. */
const RESERVED: readonly string[] = ["pgbouncer", POOLER_DATABASE, ...Object.values(OWN_NAMES)];
const FILES = {
  users: "users.txt",
  hba: "hba.conf",
  key: "pooler.key",
  certificate: "pooler.crt",
  ca: "servers-ca.crt",
};

export interface PoolerPlaces {
  readonly poolerDirectory: string;
  /** PostgreSQL's own, so that a client sees the same on both ports. */
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

/** The names that lead to the standby, each with its database. A database that is itself called so keeps its name. */
export function readNames(databases: readonly string[]): ReadonlyMap<string, string> {
  const taken = new Set(databases);
  const names = databases
    .filter(canBeNamed)
    .map((database) => [`${database}${READ_SUFFIX}`, database] as const);
  return new Map(names.filter(([name]) => !taken.has(name) && canBeNamed(name)));
}

/** A name that has a line, and its database. */
export interface PooledName {
  readonly name: string;
  readonly database: PooledDatabase;
}

/** First those that lead to the primary, then those of readers. */
export function pooledNames(databases: readonly PooledDatabase[]): readonly PooledName[] {
  const open = new Map(databases.filter(({ isOpen }) => isOpen).map((each) => [each.name, each]));
  const own = [...open.keys()].filter(canBeNamed).map((name) => [name, name] as const);
  return [...own, ...readNames(databases.map(({ name }) => name))].flatMap(([name, target]) => {
    const database = open.get(target);
    return database === undefined ? [] : [{ name, database }];
  });
}

/** The names that lead to the standby now, each with the name of its database. */
export function readersOf(names: readonly PooledName[]): ReadonlyMap<string, string> {
  const readers = names.filter(({ name, database }) => name !== database.name);
  return new Map(readers.map(({ name, database }) => [name, database.name]));
}

/** PgBouncer's file has no way to write another name in 1.24. */
function canBeNamed(name: string): boolean {
  return new RegExp(WRITABLE_NAME).test(name) && !RESERVED.includes(name);
}

export interface PoolerFiles {
  /** By name in the pooler's directory. */
  readonly files: ReadonlyMap<string, string>;
  /** Stands in the last line. A PgBouncer that shows it has read all the others. */
  readonly mark: string;
}

interface Rendered extends PoolerSettings {
  /** Writers' logins wait for the name that leads nowhere, which the supervisor has paused. */
  readonly holdsWriters?: boolean;
  /** As `Budget.connections` of the primary. A standby has at least as many. Absent: it has not been counted. */
  readonly budget?: number | undefined;
}

/** PgBouncer reads them at its start and at each reload. `formerRoles`: see `userLines`. */
export function renderPooler(
  settings: Rendered,
  allNames: readonly PooledName[],
  places: PoolerPlaces,
  formerRoles: readonly string[] = [],
): PoolerFiles {
  const { access } = settings;
  const withheld = withholdsReaders(settings) ? [...readersOf(allNames).keys()] : [];
  const names = allNames.filter(({ name }) => !withheld.includes(name));
  const users = userLines(settings, formerRoles);
  const ini = [
    "; Written by guacamole, which replaces every change.",
    "[peers]",
    ...(settings.peers?.others ?? []).map((peer) => `${peer.id} = ${target(peer, { pool_size: "20" })}`),
    ...(users.length === 0 ? [] : ["[users]", ...users]),
    "[pgbouncer]",
    ...Object.entries({ ...settingsOf(settings), ...accessSettingsOf(settings, places) }).map(
      ([name, value]) => `${name} = ${value}`,
    ),
    `peer_id = ${settings.peers?.ownId ?? 0}`,
    "[databases]",
    ...databaseLines(settings, names),
  ];
  const caPem = access.caPem ?? access.namelessCaPem;
  const others = [
    [FILES.users, `"${POOLER_ROLE}" "${access.password}"\n`],
    [FILES.hba, renderPoolerHba(access, readersOf(names), [...RESERVED, ...withheld])],
    [FILES.key, access.privateKeyPem],
    [FILES.certificate, access.certificatePem],
    // PgBouncer reads it at each connection, so it stays while the running one may still verify by it.
    ...(caPem === undefined ? [] : [[FILES.ca, caPem] as const]),
  ] as const;
  const mark = hashJson([ini, others, access.shownId]).slice(0, 16);
  const last = `${OWN_NAMES.mark} = host=/nonexistent dbname=${mark}`;
  return { files: new Map([...others, [INI_FILE, `${[...ini, last].join("\n")}\n`]]), mark };
}

/** No standby serves, and readers are not to reach the primary. PgBouncer cuts off the clients of a name that it loses. */
export function withholdsReaders({ spec, primary, standby, isReadOnly }: PoolerSettings): boolean {
  return spec.readFallback === "none" && standby.member === primary.member && isReadOnly !== true;
}

/** How `psql` logs in to a server as the pooler's role. */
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
    // As members do it (`conninfo.ts`).
    ...(access.caPem === null
      ? { PGSSLMODE: "require", PGSSLROOTCERT: "/dev/null/none", PGCHANNELBINDING: "require" }
      : { PGSSLMODE: "verify-full", PGSSLROOTCERT: join(directory, FILES.ca) }),
  };
}

function databaseLines(settings: Rendered, names: readonly PooledName[]): string[] {
  const { spec, holdsWriters, avoidsNames, budget = UNLIMITED } = settings;
  // PgBouncer takes turns through a list of hosts, as it does through the addresses of a name.
  const placed = ({ host, port, addresses = [host] }: PooledServer) => ({
    host: avoidsNames === true ? addresses.join() : host,
    port,
  });
  const [primary, standby] = [placed(settings.primary), placed(settings.standby)];
  const writing = { auth_dbname: holdsWriters === true ? OWN_NAMES.mark : OWN_NAMES.primary };
  // The budget does not limit these, so that a login gets a new connection beside those that hang on a dead server.
  const spared = { pool_size: "20", server_lifetime: "3600", max_db_connections: String(UNLIMITED) };
  const own = { dbname: POOLER_DATABASE, pool_mode: "transaction", ...spared };
  // The supervisor steers the general limits by the primary. Readers on a standby have fixed ones, so neither server limits the other.
  const poolSize = String(Math.max(1, Math.min(sizeInFile(spec), budget)));
  const isApart = settings.standby.member !== settings.primary.member;
  const fixed = isApart ? { pool_size: poolSize, max_db_connections: String(UNLIMITED) } : {};
  return [
    `${OWN_NAMES.primary} = ${target(primary, own)}`,
    `${OWN_NAMES.watch} = ${target(primary, { ...own, pool_mode: "session" })}`,
    `${OWN_NAMES.standby} = ${target(standby, own)}`,
    ...names.map(({ name, database: { name: dbname, oid } }) => {
      // Only a line of its own can tell the function which database a client asks for.
      const auth = { auth_query: authQuery(dbname) };
      if (name === dbname) return `${name} = ${target(primary, { ...writing, ...auth })}`;
      const reading = {
        auth_dbname: OWN_NAMES.standby,
        connect_query: readerSetup(oid),
      };
      return `${name} = ${target(standby, { dbname, ...reading, ...fixed, ...auth })}`;
    }),
    `* = ${target(primary, writing)}`,
  ];
}

function target(
  { host, port }: Pick<PooledServer, "host" | "port">,
  options: Readonly<Record<string, string>>,
): string {
  return Object.entries({ host, port: String(port), ...options })
    .map(([name, value]) => `${name}='${value.replaceAll("'", "''")}'`)
    .join(" ");
}

function settingsOf({ host, spec, resets, patienceMs = 0 }: PoolerSettings) {
  const patienceSeconds = Math.ceil(patienceMs / 1000);
  return {
    listen_addr: host.listen.host,
    listen_port: host.listen.port,
    // Clients that connect in a pause wait in PgBouncer, but come all at once after a failover.
    listen_backlog: 4096,
    // Its working directory, which only PostgreSQL's system user may enter. The whole path may be too long for a socket.
    unix_socket_dir: ".",
    unix_socket_mode: "0700",
    pool_mode: spec.mode,
    // These hold without a supervisor, which narrows them to the budget.
    default_pool_size: sizeInFile(spec),
    reserve_pool_size: beyondSize(spec.mode),
    max_db_connections: 0,
    max_user_connections: 0,
    ...GATE_OPEN,
    ...unhurried(resets === true),
    // The supervisor has up to six sessions.
    max_client_conn: spec.maxClients + 6,
    server_reset_query: RESET_QUERY,
    // After a session it runs in any case.
    server_reset_query_always: resets === true ? 1 : 0,
    max_prepared_statements: 200,
    // After a failed login a pool refuses queries until another has worked. This has it try without a client's query, and soon.
    min_pool_size: 1,
    server_login_retry: 0.05,
    // A login that fails ends the clients that wait for it, and TCP tries at doubling intervals. A new primary ends the attempt at once.
    server_connect_timeout: Math.max(5, 2 * patienceSeconds + 2),
    // A host without power refuses nothing. An outage may begin just before the first probe, so the last one comes after the patience.
    tcp_keepidle: 5,
    tcp_keepintvl: 2,
    tcp_keepcnt: Math.max(3, Math.floor(patienceSeconds / 2) + 2),
    // pgJDBC sends it. Any other parameter that PgBouncer cannot keep for each client is refused, not dropped.
    ignore_startup_parameters: "extra_float_digits",
    log_stats: 0,
  };
}

function accessSettingsOf({ access, avoidsNames }: PoolerSettings, places: PoolerPlaces) {
  const own = (name: string) => join(places.poolerDirectory, name);
  const withoutNames = access.namelessCaPem === undefined ? "require" : "verify-ca";
  const withNames = avoidsNames === true ? "verify-ca" : "verify-full";
  const sslMode = access.caPem === null ? withoutNames : withNames;
  return {
    auth_type: "hba",
    auth_hba_file: own(FILES.hba),
    auth_file: own(FILES.users),
    auth_user: POOLER_ROLE,
    auth_query: authQuery(null),
    // The rules say who needs TLS.
    client_tls_sslmode: "prefer",
    client_tls_protocols: access.needsTls13 === true ? "tlsv1.3" : "secure",
    client_tls_cert_file: places.certificateFile,
    client_tls_key_file: places.keyFile,
    // A client that shows a certificate unasked is refused unless its CA is known.
    client_tls_ca_file: places.caFile,
    server_tls_sslmode: sslMode,
    server_tls_ca_file: sslMode === "require" ? "" : own(FILES.ca),
    server_tls_cert_file: own(FILES.certificate),
    server_tls_key_file: own(FILES.key),
  };
}

// What a server connection of a pooler runs when it is new, and between two clients.

/**
 * Read-only by default, also on the primary. A rename ends no session on a standby, and reaches it late: so a connection that has come to
 * another database of that name ends itself.
 */
function readerSetup(oid: number): string {
  const other = `pg_catalog.pg_database WHERE datname = pg_catalog.current_database() AND oid <> ${oid}`;
  const end = "pg_catalog.pg_terminate_backend(pg_catalog.pg_backend_pid())";
  return `BEGIN; SET default_transaction_read_only = on; SET ${READER} = on; COMMIT; SELECT ${end} FROM ${other}`;
}
