/**
 * Builds connection strings that name all hosts of the cluster.
 *
 * Each driver has its own format, because no timeout parameter is understood by all of them. asyncpg, pgx and
 * postgres.js pass an unknown parameter to the server, which refuses the session or applies it as a server
 * setting. So the generic formats `uri` and `keywords` contain no timeouts.
 */

import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { PGBOUNCER_NAME_PATTERN, READ_SUFFIX } from "../../cluster/pooler/pooler.ts";
import type { PoolMode } from "../../cluster/pooler/pooler-spec.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { TlsChoice } from "./dsn-tls.ts";
import { djangoSettings, railsSettings } from "./framework-settings.ts";

export const FORMATS = [
  "uri",
  "keywords",
  "libpq",
  "pdo",
  "dbd-pg",
  "psycopg",
  "asyncpg",
  "jdbc",
  "pgx",
  "npgsql",
  "postgres.js",
  "node-postgres",
  "rails",
  "django",
] as const;
export const TARGET_ROLES = ["primary", "standby", "any"] as const;

type DriverParameters = Readonly<Record<string, string | number | undefined>>;

export interface ConnectionRequest {
  readonly user?: string | undefined;
  readonly database?: string | undefined;
  /** The role of the server that the client should find. */
  readonly role: (typeof TARGET_ROLES)[number];
  readonly format: (typeof FORMATS)[number];
  /**
   * The names of the members that are configured as delayed standbys. The cluster's status does not show the
   * delay of a member that is down.
   */
  readonly delayed?: readonly string[];
  /** The addresses of the poolers, which are used instead of the servers' addresses. */
  readonly poolers?: readonly string[];
  /** The pool mode that the poolers use for `user`. */
  readonly mode?: PoolMode;
  /** The address of a load balancer, which chooses the server. It is ignored if `poolers` is set. */
  readonly address?: string | undefined;
  /** What the `pg_hba.conf` rules allow this client. If it is absent, the string requires TLS. */
  readonly tls?: TlsChoice;
  /** The path, on the client's host, of the CA certificates against which the client verifies the server. */
  readonly caFile?: string | undefined;
  /** Additional parameters for the driver. */
  readonly more?: DriverParameters;
}

/**
 * The connect timeout for each host, including TLS and the login. It allows for a lost SYN, which is sent
 * again after 1 and after 3 seconds.
 */
const CONNECT_TIMEOUT_SECONDS = 5;
/**
 * The connect timeout for a single pooler. A login waits while the pooler is paused, which can take this
 * long.
 */
const POOLED_CONNECT_TIMEOUT_SECONDS = 60;

/**
 * Returns the connect timeout. With a single pooler address it is long, because there is no other host to
 * try.
 */
function connectTimeoutSeconds({ poolers }: ConnectionRequest): number {
  return poolers?.length === 1 ? POOLED_CONNECT_TIMEOUT_SECONDS : CONNECT_TIMEOUT_SECONDS;
}
/**
 * The TCP keepalive settings. A running host answers keepalive probes however long a query takes, so they
 * close only connections to a dead host. A network outage may start just before the first probe, so a
 * connection is only sure to survive the time from the first probe to the last: 7 s.
 */
const KEEPALIVE = { idleSeconds: 2, intervalSeconds: 1, count: 8 } as const;
/**
 * The value of `tcp_user_timeout`. TCP sends no keepalive probes while data is unacknowledged, so that case
 * needs its own timeout.
 */
const TCP_USER_TIMEOUT_MS = 10_000;
const LIBPQ_KEEPALIVE_PARAMETERS = {
  keepalives_idle: KEEPALIVE.idleSeconds,
  keepalives_interval: KEEPALIVE.intervalSeconds,
  keepalives_count: KEEPALIVE.count,
  tcp_user_timeout: TCP_USER_TIMEOUT_MS,
} as const;
/**
 * How long pgJDBC and Npgsql may cache each host's role. Their default of 10 s is longer than a failover
 * takes.
 */
const HOST_RECHECK_SECONDS = 1;
/**
 * How long postgres.js waits before it replaces a connection. By default each connection that a failover
 * resets triples that time for the whole pool, up to 20 s.
 */
const POSTGRES_JS_BACKOFF_SECONDS = 0.25;

/**
 * The value of `target_session_attrs` for each role. Writers use `read-write` instead of `primary`, because a
 * primary that is cut off is read-only, and may have been replaced.
 */
const TARGET_SESSION_ATTRS = { primary: "read-write", standby: "prefer-standby", any: "any" } as const;
/** The value of pgJDBC's `targetServerType` for each role. */
const JDBC_SERVER_TYPES = { primary: "primary", standby: "preferSecondary", any: "any" } as const;
/**
 * The value of `target_session_attrs` for postgres.js, whose version 3 accepts a standby as `read-write`, and
 * rejects the value `any`.
 */
const POSTGRES_JS_ATTRIBUTES = { primary: "primary", standby: "prefer-standby", any: undefined } as const;

/** The value of Npgsql's `SSL Mode` for each `sslmode`. */
const NPGSQL_SSL_MODES = { disable: "Disable", require: "Require", "verify-full": "VerifyFull" } as const;
/**
 * The drivers that cannot find out by themselves whether the rules want TLS. postgres.js and node-postgres never
 * try both, and pgx 4 gives up all hosts if a rule refuses its second try of a standby.
 */
const FORMATS_WITHOUT_FALLBACK: readonly ConnectionRequest["format"][] = [
  "pgx",
  "postgres.js",
  "node-postgres",
];

type DriverFormatter = (addresses: readonly string[], request: ConnectionRequest) => string;

const FORMATTERS_BY_DRIVER: Readonly<Record<ConnectionRequest["format"], DriverFormatter>> = {
  uri: (addresses, request) => uri(addresses, request, addresses.length > 1 ? {} : roleParameterOf(request)),
  keywords: (addresses, request) => keywords(addresses, request, roleParameterOf(request)),
  libpq,
  // `connect_timeout` is left out, because PDO overrides it with its own option.
  pdo: (addresses, request) => `pgsql:${unquotedKeywords(addresses, request, LIBPQ_KEEPALIVE_PARAMETERS)}`,
  "dbd-pg": (addresses, request) => {
    const attributes = request.mode === "transaction" ? "(pg_server_prepare=>0)" : "";
    const limits = { connect_timeout: connectTimeoutSeconds(request), ...LIBPQ_KEEPALIVE_PARAMETERS };
    return `dbi:Pg${attributes}:${unquotedKeywords(addresses, request, limits)}`;
  },
  psycopg: libpq,
  asyncpg,
  jdbc,
  // The keyword format has a port for each host, and needs no brackets for IPv6.
  pgx: (addresses, request) =>
    keywords(addresses, request, { connect_timeout: connectTimeoutSeconds(request) }),
  npgsql,
  "postgres.js": postgresJs,
  "node-postgres": nodePostgres,
  // Ruby's pg 1.4 and 1.5 give up all hosts when `connect_timeout` expires for the first. Without it,
  // `tcp_user_timeout` ends the attempt, and libpq goes on to the next host.
  rails: (addresses, request) =>
    railsSettings(
      keywordValues(addresses, request, {
        connect_timeout: addresses.length > 1 ? undefined : connectTimeoutSeconds(request),
        ...LIBPQ_KEEPALIVE_PARAMETERS,
      }),
      request.mode === "transaction",
    ),
  django: (addresses, request) =>
    djangoSettings(
      keywordValues(addresses, request, {
        connect_timeout: connectTimeoutSeconds(request),
        ...LIBPQ_KEEPALIVE_PARAMETERS,
      }),
      request.mode === "transaction",
    ),
};

/**
 * Builds the connection string in the requested format.
 * @throws {CliError} if no member has PostgreSQL, if the driver cannot read the addresses or names, or if the
 * rules would refuse a client that verifies the server.
 */
export function connectionString({ members }: ClusterDocument, request: ConnectionRequest): string {
  if (request.caFile !== undefined && request.tls?.mode === "disable")
    throw new CliError(
      EXIT.refused,
      `The pg_hba.conf rules admit this client only without TLS (rule ${request.tls.rule}), so it cannot verify the server.`,
      "Add a hostssl rule for it with 'guacamole hba add', or leave out --ca-file.",
    );
  if (request.poolers !== undefined)
    return FORMATTERS_BY_DRIVER[request.format](request.poolers, adaptRequestToPooler(request));
  if (request.address !== undefined)
    return FORMATTERS_BY_DRIVER[request.format]([request.address], { ...request, role: "any" });
  const addresses = members
    .filter(({ kind }) => kind !== "witness")
    // Readers would get old rows from a delayed standby. Writers skip it anyway, and will need its address if
    // it becomes an ordinary standby again.
    .filter(
      ({ name, state }) =>
        request.role === "primary" || !(state === "delayed" || request.delayed?.includes(name)),
    )
    .map(({ postgresAddress }) => postgresAddress);
  if (addresses.length === 0)
    throw new CliError(
      EXIT.refused,
      "No member has PostgreSQL yet.",
      "'guacamole status' says what to do first.",
    );
  return FORMATTERS_BY_DRIVER[request.format](addresses, request);
}

/**
 * Returns the options that the driver needs but cannot read from a connection string, written in the driver's
 * programming language. Null if it needs none.
 *
 * In transaction pooling these options turn off cached prepared statements, as the connection string does for
 * other drivers. PDO and psycopg free prepared statements with SQL's `DEALLOCATE`, which fails in that mode
 * and aborts the transaction. asyncpg and pgx cache a statement's types, but after a schema migration
 * PgBouncer prepares the statement again with other types.
 */
export function driverOptions(request: ConnectionRequest): string | null {
  const { format, mode } = request;
  if (format === "pdo") {
    const disablePrepares = mode === "transaction" ? ", PDO::PGSQL_ATTR_DISABLE_PREPARES => true" : "";
    return `[PDO::ATTR_TIMEOUT => ${connectTimeoutSeconds(request)}${disablePrepares}]`;
  }
  if (format === "asyncpg")
    return `timeout=${connectTimeoutSeconds(request)}${mode === "transaction" ? ", statement_cache_size=0" : ""}`;
  if (format === "node-postgres") {
    const ssl = sslModeOf(request) === "require" ? "ssl: { ca }, " : "";
    return `{ ${ssl}connectionTimeoutMillis: ${connectTimeoutSeconds(request) * 1_000}, keepAlive: true, keepAliveInitialDelayMillis: ${KEEPALIVE.idleSeconds * 1_000} }`;
  }
  if (format === "pgx" && mode === "transaction")
    return "config.DefaultQueryExecMode = pgx.QueryExecModeExec (version 4: config.PreferSimpleProtocol = true)";
  return format === "psycopg" && mode === "transaction" ? "prepare_threshold=None" : null;
}

/**
 * Adapts the request to a connection through a pooler. There the database name chooses the server, so any
 * pooler will do. The driver must not check the server's role, because the read-only flag that a pooler sends
 * at login is only what some server once reported.
 */
function adaptRequestToPooler(request: ConnectionRequest): ConnectionRequest {
  const { database = "", role, format, mode } = request;
  // Npgsql's session reset is useless in transaction pooling, where each transaction may get another server
  // session.
  const more = {
    ...(format === "npgsql" && mode === "transaction" && { "No Reset On Close": "true" }),
    // postgres.js also caches a statement's types (see `driverOptions`).
    ...(format === "postgres.js" && mode === "transaction" && { prepare: "false" }),
    ...request.more,
  };
  if (role !== "standby") return { ...request, role: "any", more };
  const name = `${database}${READ_SUFFIX}`;
  if (database === "" || !new RegExp(PGBOUNCER_NAME_PATTERN).test(name))
    throw new CliError(
      EXIT.usage,
      `Through a pooler, readers connect to NAME${READ_SUFFIX}. That needs --database, with a name of at most 60 letters, digits, '_', '.' and '-'.`,
      "Without --pooler, readers reach the standbys of any database.",
    );
  return { ...request, role: "any", database: name, more };
}

/** Puts a text in single quotes, so that a shell reads it as one word. */
export function quoteForShell(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/**
 * Returns `target_session_attrs`, or leaves it out if any server will do. Go's lib/pq, and asyncpg before 0.29,
 * pass it to the server, which refuses the session.
 */
function roleParameterOf({ role }: ConnectionRequest): DriverParameters {
  return { target_session_attrs: role === "any" ? undefined : TARGET_SESSION_ATTRS[role] };
}

/** Returns the string's `sslmode`, or undefined if it leaves the driver to try with and without TLS. */
export function sslModeOf({
  tls,
  caFile,
  format,
}: ConnectionRequest): keyof typeof NPGSQL_SSL_MODES | undefined {
  if (caFile !== undefined) return "verify-full";
  if (tls?.mode !== "depends") return tls?.mode ?? "require";
  return FORMATS_WITHOUT_FALLBACK.includes(format) ? "require" : undefined;
}

function tlsParametersOf(request: ConnectionRequest): DriverParameters {
  return { sslmode: sslModeOf(request), sslrootcert: request.caFile };
}

function uri(
  addresses: readonly string[],
  request: ConnectionRequest,
  formatParameters: DriverParameters,
): string {
  const { user, database = "", role, more } = request;
  const userPrefix = user === undefined ? "" : `${encodeURIComponent(user)}@`;
  const query = renderQuery({
    target_session_attrs: TARGET_SESSION_ATTRS[role],
    ...formatParameters,
    ...tlsParametersOf(request),
    ...more,
  });
  return `postgresql://${userPrefix}${addresses.join(",")}/${encodeURIComponent(database)}${query && `?${query}`}`;
}

function libpq(addresses: readonly string[], request: ConnectionRequest): string {
  return uri(addresses, request, {
    connect_timeout: connectTimeoutSeconds(request),
    ...LIBPQ_KEEPALIVE_PARAMETERS,
  });
}

function keywordValues(
  addresses: readonly string[],
  request: ConnectionRequest,
  formatParameters: DriverParameters,
): DriverParameters {
  const { user, database, role, more } = request;
  const endpoints = addresses.map(splitHostPort);
  return {
    host: endpoints.map(({ host }) => host).join(","),
    port: endpoints.map(({ port }) => port).join(","),
    user,
    dbname: database,
    target_session_attrs: TARGET_SESSION_ATTRS[role],
    ...formatParameters,
    ...tlsParametersOf(request),
    ...more,
  };
}

function keywords(
  addresses: readonly string[],
  request: ConnectionRequest,
  formatParameters: DriverParameters,
): string {
  return joinParameters(keywordValues(addresses, request, formatParameters), " ", (value) =>
    /^[^\s'\\]+$/.test(value) ? value : `'${value.replaceAll(/['\\]/g, "\\$&")}'`,
  );
}

/**
 * Renders keywords for PDO and DBD::Pg, which replace semicolons with spaces and pass the string to libpq.
 * Values are escaped with backslashes instead of quoted, because DBD::Pg also rewrites `db=`, and rewrites
 * all double quotes if the database name is quoted.
 */
function unquotedKeywords(
  addresses: readonly string[],
  request: ConnectionRequest,
  formatParameters: DriverParameters,
): string {
  if (`${request.user}${request.database}`.includes(";"))
    throw new CliError(
      EXIT.refused,
      "PDO and DBD::Pg cannot read a name with ';' in a connection string.",
      "Leave the name out, and give it to the application as PGUSER or PGDATABASE.",
    );
  if (request.caFile?.includes(";"))
    throw new CliError(
      EXIT.refused,
      "PDO and DBD::Pg cannot read a path with ';' in a connection string.",
      "Save the CA certificates under another path.",
    );
  return joinParameters(keywordValues(addresses, request, formatParameters), " ", (value) =>
    value === "" ? "''" : value.replaceAll(/[\s\\'"=]/g, "\\$&"),
  );
}

function asyncpg(addresses: readonly string[], request: ConnectionRequest): string {
  // Python cannot parse an IPv6 address in a list of hosts before the path, so such a list goes into the
  // query.
  const areHostsInQuery = addresses.length > 1 && addresses.some((address) => address.startsWith("["));
  return uri(areHostsInQuery ? [] : addresses, request, {
    ...roleParameterOf(request),
    host: areHostsInQuery ? addresses.join(",") : undefined,
  });
}

/**
 * Renders the URL for pgJDBC. It sets no `socketTimeout`, because that would also abort a query that is
 * merely slow.
 */
function jdbc(addresses: readonly string[], request: ConnectionRequest): string {
  const { user, database = "", role, more } = request;
  const query = renderQuery({
    user,
    targetServerType: JDBC_SERVER_TYPES[role],
    connectTimeout: connectTimeoutSeconds(request),
    hostRecheckSeconds: HOST_RECHECK_SECONDS,
    tcpKeepAlive: "true",
    // After a failed COPY, PgBouncer up to 1.25.2 forwards the replies to statements that it has prepared
    // again by itself, and pgJDBC loses track of the protocol.
    prepareThreshold: request.mode === "transaction" ? 0 : undefined,
    ...tlsParametersOf(request),
    ...more,
  });
  return `jdbc:postgresql://${addresses.join(",")}/${encodeURIComponent(database)}?${query}`;
}

function npgsql(addresses: readonly string[], request: ConnectionRequest): string {
  const { user, database, role, caFile, more } = request;
  const sslMode = sslModeOf(request);
  const values = {
    Host: addresses.join(","),
    Username: user,
    Database: database,
    // Npgsql rejects this parameter if there is only one host.
    "Target Session Attributes":
      addresses.length > 1 && role !== "any" ? TARGET_SESSION_ATTRS[role] : undefined,
    Timeout: connectTimeoutSeconds(request),
    "Host Recheck Seconds": HOST_RECHECK_SECONDS,
    "TCP Keepalive Time": KEEPALIVE.idleSeconds,
    "TCP Keepalive Interval": KEEPALIVE.intervalSeconds,
    "SSL Mode": sslMode && NPGSQL_SSL_MODES[sslMode],
    "Root Certificate": caFile,
    ...more,
  };
  return joinParameters(values, ";", (value) =>
    /^[^\s;='"]+$/.test(value) ? value : `"${value.replaceAll('"', '""')}"`,
  );
}

function postgresJs(addresses: readonly string[], request: ConnectionRequest): string {
  const unreadable = addresses.find((address) => splitHostPort(address).host.includes(":"));
  if (unreadable !== undefined)
    throw new CliError(
      EXIT.refused,
      `postgres.js 3 cannot read the IPv6 address ${unreadable} in a connection string.`,
      "Give it the hosts and ports of 'guacamole dsn --format keywords' as arrays, in its options host and port.",
    );
  const { database = "", role } = request;
  // postgres.js 3 does not URL-decode the path. So a name that needs encoding goes into the parameter
  // `database`, which postgres.js sends to the server instead of the path.
  const isPathSafe = encodeURIComponent(database) === database && !/^\.\.?$/.test(database);
  return uri(
    addresses,
    { ...request, database: isPathSafe ? database : "" },
    {
      // A single host gets no role, because with `prefer-standby` postgres.js 3 would never accept that
      // host while it is the primary.
      target_session_attrs: addresses.length > 1 ? POSTGRES_JS_ATTRIBUTES[role] : undefined,
      database: isPathSafe ? undefined : database,
      connect_timeout: connectTimeoutSeconds(request),
      keep_alive: KEEPALIVE.idleSeconds,
      backoff: POSTGRES_JS_BACKOFF_SECONDS,
    },
  );
}

/**
 * Renders the URI for node-postgres. It never has `sslmode=require`, because that would override the driver's
 * option `ssl`, which holds the CA.
 */
function nodePostgres([address]: readonly string[], request: ConnectionRequest): string {
  const { user, database = "" } = request;
  if (request.poolers === undefined && request.address === undefined)
    throw new CliError(
      EXIT.usage,
      "node-postgres takes one host, and cannot find the primary.",
      "Run HAProxy on the application's host ('guacamole haproxy'), and add --address 127.0.0.1:5000, or 5001 for standbys.",
    );
  // node-postgres decodes the path with `decodeURI`, which leaves `?` and `#` encoded.
  if (/[?#]/.test(database))
    throw new CliError(
      EXIT.refused,
      "node-postgres cannot read a database's name with '?' or '#' in a connection string.",
      "Give it the values of --format keywords as options.",
    );
  const query = sslModeOf(request) === "require" ? "" : `?${renderQuery(tlsParametersOf(request))}`;
  return `postgresql://${user === undefined ? "" : `${encodeURIComponent(user)}@`}${address}/${encodeURI(database)}${query}`;
}

export interface HostPort {
  readonly host: string;
  readonly port: string;
}

/** Splits `host:port`, and removes the brackets of an IPv6 address. */
export function splitHostPort(address: string): HostPort {
  const colonIndex = address.lastIndexOf(":");
  return {
    host: address.slice(0, colonIndex).replace(/^\[(.*)\]$/, "$1"),
    port: address.slice(colonIndex + 1),
  };
}

/**
 * Renders a URI's query. `URLSearchParams` is not used, because it encodes a space as a plus sign, which
 * libpq does not decode.
 */
function renderQuery(values: DriverParameters): string {
  return joinParameters(values, "&", encodeURIComponent);
}

function joinParameters(
  values: DriverParameters,
  separator: string,
  quote: (value: string) => string,
): string {
  return Object.entries(values)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${quote(String(value))}`))
    .join(separator);
}
