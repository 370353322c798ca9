/**
 * Writes connection strings that name all hosts of the cluster.
 *
 * Each driver has a format of its own, because no time limit is understood by all: asyncpg, pgx and postgres.js send a parameter that they
 * do not know to the server, which refuses the session or takes it as its own setting. So `uri` and `keywords` have no limit.
 */

import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { READ_SUFFIX, WRITABLE_NAME } from "../../cluster/pooler/pooler.ts";
import type { PoolMode } from "../../cluster/pooler/pooler-spec.ts";
import { CliError, EXIT } from "../client/exit-code.ts";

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
] as const;
export const TARGETS = ["primary", "standby", "any"] as const;

type Values = Readonly<Record<string, string | number | undefined>>;

export interface Connecting {
  readonly user?: string | undefined;
  readonly database?: string | undefined;
  /** The role of the server that the client should find. */
  readonly role: (typeof TARGETS)[number];
  readonly format: (typeof FORMATS)[number];
  /** Members that are configured to replay with a delay. One that is down does not say so itself. */
  readonly delayed?: readonly string[];
  /** The addresses of poolers, in place of those of the servers. */
  readonly poolers?: readonly string[];
  /** How those poolers pool the role. */
  readonly mode?: PoolMode;
  /** Without poolers: the address of a load balancer, which chooses the server. */
  readonly address?: string | undefined;
  /** Other parameters of the driver. */
  readonly more?: Values;
}

/** For each host, with TLS and the login. A lost SYN is sent again after 1 and after 3 seconds. */
const CONNECT_SECONDS = 5;
/** A login waits through a pause of the pooler, which can last so long. */
const POOLED_CONNECT_SECONDS = 60;

/** With one address of a pooler there is no next host to try. */
function connectSeconds({ poolers }: Connecting): number {
  return poolers?.length === 1 ? POOLED_CONNECT_SECONDS : CONNECT_SECONDS;
}
/**
 * A host answers probes however long its query takes, so they end only a connection to one that is dead. An outage may begin just before
 * the first, so only the time from that to the last is borne: 7 s.
 */
const KEEPALIVE = { idleSeconds: 2, intervalSeconds: 1, count: 8 } as const;
/** No probe is sent while data waits for its acknowledgement: that has this limit. */
const UNACKNOWLEDGED_MS = 10_000;
const LIBPQ_LIMITS = {
  keepalives_idle: KEEPALIVE.idleSeconds,
  keepalives_interval: KEEPALIVE.intervalSeconds,
  keepalives_count: KEEPALIVE.count,
  tcp_user_timeout: UNACKNOWLEDGED_MS,
} as const;
/** pgJDBC and Npgsql remember each host's role, by default for 10 s: longer than a failover takes. */
const RECHECK_SECONDS = 1;

/** `read-write` and not `primary`: a primary that is cut off is read-only, and another one may have taken its place. */
const ATTRIBUTES = { primary: "read-write", standby: "prefer-standby", any: "any" } as const;
/** pgJDBC's names for the same roles. */
const SERVER_TYPES = { primary: "primary", standby: "preferSecondary", any: "any" } as const;
/** postgres.js takes a standby for `read-write`, and refuses `any`. */
const POSTGRES_JS_ATTRIBUTES = { primary: "primary", standby: "prefer-standby", any: undefined } as const;

type Writer = (addresses: readonly string[], asked: Connecting) => string;

const WRITERS: Readonly<Record<Connecting["format"], Writer>> = {
  uri,
  keywords,
  libpq,
  // PDO replaces `connect_timeout` with its own option.
  pdo: (addresses, asked) => `pgsql:${unquotedKeywords(addresses, asked, LIBPQ_LIMITS)}`,
  "dbd-pg": (addresses, asked) => {
    const attributes = asked.mode === "transaction" ? "(pg_server_prepare=>0)" : "";
    const limits = { connect_timeout: connectSeconds(asked), ...LIBPQ_LIMITS };
    return `dbi:Pg${attributes}:${unquotedKeywords(addresses, asked, limits)}`;
  },
  psycopg: libpq,
  asyncpg,
  jdbc,
  // Keywords have a port for each host, and need no brackets for IPv6. With `prefer`, pgx tries a standby once more without TLS, and
  // version 4 gives up if a rule refuses that.
  pgx: (addresses, asked) =>
    keywords(addresses, asked, { sslmode: "require", connect_timeout: connectSeconds(asked) }),
  npgsql,
  "postgres.js": postgresJs,
  "node-postgres": nodePostgres,
};

/** @throws {CliError} if no member has PostgreSQL, or the driver cannot read their addresses. */
export function connectionString({ members }: ClusterDocument, asked: Connecting): string {
  if (asked.poolers !== undefined) return WRITERS[asked.format](asked.poolers, throughPooler(asked));
  if (asked.address !== undefined) return WRITERS[asked.format]([asked.address], { ...asked, role: "any" });
  const addresses = members
    .filter(({ kind }) => kind !== "witness")
    // Readers would get old rows from a delayed standby. Writers pass over it, and need it if it ever is an ordinary one again.
    .filter(
      ({ name, state }) =>
        asked.role === "primary" || !(state === "delayed" || asked.delayed?.includes(name)),
    )
    .map(({ postgresAddress }) => postgresAddress);
  if (addresses.length === 0)
    throw new CliError(
      EXIT.refused,
      "No member has PostgreSQL yet.",
      "'guacamole status' says what to do first.",
    );
  return WRITERS[asked.format](addresses, asked);
}

/**
 * The options that the driver needs and reads from no string, in its own language. Null: it needs none.
 *
 * PDO and psycopg free their prepared statements with SQL's `DEALLOCATE`, which fails in transaction pooling and aborts the transaction.
 * asyncpg and pgx keep a statement's types, while PgBouncer prepares it anew with others after a migration. So all of them
 * keep no statement there, like the drivers that read that from their string.
 */
export function driverOptions(asked: Connecting): string | null {
  const { format, mode } = asked;
  if (format === "pdo") {
    const unprepared = mode === "transaction" ? ", PDO::PGSQL_ATTR_DISABLE_PREPARES => true" : "";
    return `[PDO::ATTR_TIMEOUT => ${connectSeconds(asked)}${unprepared}]`;
  }
  if (format === "asyncpg")
    return `timeout=${connectSeconds(asked)}${mode === "transaction" ? ", statement_cache_size=0" : ""}`;
  if (format === "pgx" && mode === "transaction")
    return "config.DefaultQueryExecMode = pgx.QueryExecModeExec (version 4: config.PreferSimpleProtocol = true)";
  return format === "psycopg" && mode === "transaction" ? "prepare_threshold=None" : null;
}

/**
 * The database's name chooses the server, and any pooler will do. What a pooler says at a login about being read-only is what some server
 * said once, so no driver is told to ask.
 */
function throughPooler(asked: Connecting): Connecting {
  const { database = "", role, format, mode } = asked;
  // Npgsql's reset of a session means nothing where each transaction may get another one.
  const more = {
    ...(format === "npgsql" && mode === "transaction" && { "No Reset On Close": "true" }),
    // It keeps a statement's types, too (`driverOptions`).
    ...(format === "postgres.js" && mode === "transaction" && { prepare: "false" }),
    ...asked.more,
  };
  if (role !== "standby") return { ...asked, role: "any", more };
  const name = `${database}${READ_SUFFIX}`;
  if (database === "" || !new RegExp(WRITABLE_NAME).test(name))
    throw new CliError(
      EXIT.usage,
      `Through a pooler, readers connect to NAME${READ_SUFFIX}. That needs --database, with a name of at most 60 letters, digits, '_', '.' and '-'.`,
      "Without --pooler, readers reach the standbys of any database.",
    );
  return { ...asked, role: "any", database: name, more };
}

/** Quotes a word for a shell, if that is necessary. */
export function quoteForShell(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function uri(
  addresses: readonly string[],
  { user, database = "", role, more }: Connecting,
  own: Values = {},
): string {
  const who = user === undefined ? "" : `${encodeURIComponent(user)}@`;
  const query = renderQuery({ target_session_attrs: ATTRIBUTES[role], ...own, ...more });
  return `postgresql://${who}${addresses.join(",")}/${encodeURIComponent(database)}?${query}`;
}

function libpq(addresses: readonly string[], asked: Connecting): string {
  return uri(addresses, asked, { connect_timeout: connectSeconds(asked), ...LIBPQ_LIMITS });
}

function keywordValues(
  addresses: readonly string[],
  { user, database, role, more }: Connecting,
  own: Values,
): Values {
  const places = addresses.map(split);
  return {
    host: places.map(({ host }) => host).join(","),
    port: places.map(({ port }) => port).join(","),
    user,
    dbname: database,
    target_session_attrs: ATTRIBUTES[role],
    ...own,
    ...more,
  };
}

function keywords(addresses: readonly string[], asked: Connecting, own: Values = {}): string {
  return render(keywordValues(addresses, asked, own), " ", (value) =>
    /^[^\s'\\]+$/.test(value) ? value : `'${value.replaceAll(/['\\]/g, "\\$&")}'`,
  );
}

/**
 * PDO and DBD::Pg hand their string to libpq, with blanks for semicolons. DBD::Pg also rewrites `db=`, and all double quotes if the database
 * is quoted: so backslashes stand in place of quotes.
 */
function unquotedKeywords(addresses: readonly string[], asked: Connecting, own: Values): string {
  if (`${asked.user}${asked.database}`.includes(";"))
    throw new CliError(
      EXIT.refused,
      "PDO and DBD::Pg cannot read a name with ';' in a connection string.",
      "Leave the name out, and give it to the application as PGUSER or PGDATABASE.",
    );
  return render(keywordValues(addresses, asked, own), " ", (value) =>
    value === "" ? "''" : value.replaceAll(/[\s\\'"=]/g, "\\$&"),
  );
}

/** Before 0.29 it sends `target_session_attrs` to the server, which refuses the session. */
function asyncpg(addresses: readonly string[], asked: Connecting): string {
  // Python reads no IPv6 address in a list of hosts before the path.
  const isInQuery = addresses.length > 1 && addresses.some((address) => address.startsWith("["));
  return uri(isInQuery ? [] : addresses, asked, {
    target_session_attrs: asked.role === "any" ? undefined : ATTRIBUTES[asked.role],
    host: isInQuery ? addresses.join(",") : undefined,
  }).replace(/\?$/, "");
}

/** No `socketTimeout`: it also ends a query that only takes long. */
function jdbc(addresses: readonly string[], asked: Connecting): string {
  const { user, database = "", role, more } = asked;
  const query = renderQuery({
    user,
    targetServerType: SERVER_TYPES[role],
    connectTimeout: connectSeconds(asked),
    hostRecheckSeconds: RECHECK_SECONDS,
    tcpKeepAlive: "true",
    // After a failed COPY, PgBouncer up to 1.25.2 passes on its answers to statements that it prepares anew, and pgJDBC loses its place.
    prepareThreshold: asked.mode === "transaction" ? 0 : undefined,
    ...more,
  });
  return `jdbc:postgresql://${addresses.join(",")}/${encodeURIComponent(database)}?${query}`;
}

function npgsql(addresses: readonly string[], asked: Connecting): string {
  const { user, database, role, more } = asked;
  const values = {
    Host: addresses.join(","),
    Username: user,
    Database: database,
    // Npgsql refuses a role with only one host.
    "Target Session Attributes": addresses.length > 1 && role !== "any" ? ATTRIBUTES[role] : undefined,
    Timeout: connectSeconds(asked),
    "Host Recheck Seconds": RECHECK_SECONDS,
    "TCP Keepalive Time": KEEPALIVE.idleSeconds,
    "TCP Keepalive Interval": KEEPALIVE.intervalSeconds,
    ...more,
  };
  return render(values, ";", (value) =>
    /^[^\s;='"]+$/.test(value) ? value : `"${value.replaceAll('"', '""')}"`,
  );
}

function postgresJs(addresses: readonly string[], asked: Connecting): string {
  const unreadable = addresses.find((address) => split(address).host.includes(":"));
  if (unreadable !== undefined)
    throw new CliError(
      EXIT.refused,
      `postgres.js cannot read the IPv6 address ${unreadable} in a connection string.`,
      "Give it the hosts and ports of 'guacamole dsn --format keywords' as arrays, in its options host and port.",
    );
  const { database = "", role } = asked;
  // postgres.js does not decode the path. It sends the parameter to the server, in place of the path.
  const isPlain = encodeURIComponent(database) === database && !/^\.\.?$/.test(database);
  return uri(
    addresses,
    { ...asked, database: isPlain ? database : "" },
    {
      // With `prefer-standby` it never settles for the primary.
      target_session_attrs: addresses.length > 1 ? POSTGRES_JS_ATTRIBUTES[role] : undefined,
      database: isPlain ? undefined : database,
      // The default of the other drivers. Its own is no TLS.
      sslmode: "prefer",
      connect_timeout: connectSeconds(asked),
      keep_alive: KEEPALIVE.idleSeconds,
    },
  );
}

/** No `sslmode`: it would replace the option `ssl`, which has the CA. */
function nodePostgres([address]: readonly string[], asked: Connecting): string {
  const { user, database = "" } = asked;
  if (asked.poolers === undefined && asked.address === undefined)
    throw new CliError(
      EXIT.usage,
      "node-postgres takes one host, and cannot find the primary.",
      "Add --pooler, or name HAProxy with --address: see docs/drivers.md.",
    );
  // It decodes the path with `decodeURI`, which leaves these two encoded.
  if (/[?#]/.test(database))
    throw new CliError(
      EXIT.refused,
      "node-postgres cannot read a database's name with '?' or '#' in a connection string.",
      "Give it the values of --format keywords as options.",
    );
  return `postgresql://${user === undefined ? "" : `${encodeURIComponent(user)}@`}${address}/${encodeURI(database)}`;
}

function split(address: string): { readonly host: string; readonly port: string } {
  const at = address.lastIndexOf(":");
  return { host: address.slice(0, at).replace(/^\[(.*)\]$/, "$1"), port: address.slice(at + 1) };
}

/** `URLSearchParams` writes a blank as a plus sign, which libpq does not turn back. */
function renderQuery(values: Values): string {
  return render(values, "&", encodeURIComponent);
}

function render(values: Values, separator: string, quote: (value: string) => string): string {
  return Object.entries(values)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${quote(String(value))}`))
    .join(separator);
}
