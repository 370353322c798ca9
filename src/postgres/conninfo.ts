/**
 * Renders the libpq connection strings with which the WAL receiver and PostgreSQL's programs connect to
 * another server.
 */
import { quoteConninfoValue } from "../cluster/conninfo-value.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import type { Upstream } from "../cluster/managed-settings.ts";
import type { SourceLogin } from "../cluster/site/standby-cluster.ts";

/** The TLS files and the password file with which a member connects to other servers. */
export interface CredentialFiles {
  /** The file with the trusted CAs. For a connection to another member it has only the cluster's CAs. */
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly passwordFile: string;
}

/**
 * Returns the files for a connection to a server outside the cluster: that server's CAs and the password for
 * it. No client certificate is presented.
 */
export function externalServerFiles(caFile: string, passwordFile: string): CredentialFiles {
  return { caFile, passwordFile, certificateFile: NONEXISTENT_FILE, keyFile: NONEXISTENT_FILE };
}

/** How PostgreSQL's programs connect to another server. */
export interface ReplicationConnection extends Upstream, CredentialFiles {
  readonly applicationName: string;
  /**
   * The database for an SQL connection, as `pg_rewind` needs. Null for a connection that uses the replication
   * protocol.
   */
  readonly database: string | null;
}

/** Renders libpq's `key='value' …` connection string for a short query, with short timeouts. */
export function renderConninfo(connection: ReplicationConnection): string {
  return render(
    connection,
    connection.outside === undefined ? CLUSTER_QUERY_TIMEOUTS : EXTERNAL_QUERY_TIMEOUTS,
  );
}

/** Renders the connection string for streaming replication. */
export function renderStreamConninfo(connection: ReplicationConnection): string {
  return render(connection, longLivedTimeouts(STREAM_TIMEOUT_S));
}

/**
 * Renders the connection string for a clone or a rewind. JIT is off, because the source would take longer to
 * compile `pg_rewind`'s query for the file list than to run it.
 */
export function renderCopyConninfo(connection: ReplicationConnection): string {
  return render(connection, longLivedTimeouts(COPY_TIMEOUT_S, ["jit=off"]));
}

/**
 * Returns libpq's `host` and `hostaddr` for an upstream. With a `hostaddr` libpq does not resolve the host
 * name, but still verifies certificates against that name. libpq needs one `host` entry for each address.
 */
export function hostFields({ host, addresses }: Upstream): {
  readonly host: string;
  readonly hostaddr?: string;
} {
  if (addresses === undefined) return { host };
  const fittingAddresses = addresses.filter(
    (address, index) => index === 0 || (index + 1) * (host.length + address.length + 2) <= HOSTS_LENGTH_MAX,
  );
  return { host: fittingAddresses.map(() => host).join(), hostaddr: fittingAddresses.join() };
}

/**
 * The longest that `host` and `hostaddr` may be together. PostgreSQL truncates `primary_conninfo` after 1,024
 * bytes, of which the other fields take about 600.
 */
const HOSTS_LENGTH_MAX = 330;

function render(
  connection: ReplicationConnection,
  timeoutFields: readonly (readonly [string, string])[],
): string {
  const { outside } = connection;
  const fields: readonly (readonly [string, string])[] = [
    ...Object.entries(hostFields(connection)),
    ["port", String(connection.port)],
    ["user", outside?.user ?? REPLICATION_ROLE],
    ...(connection.database === null ? [] : [["dbname", connection.database] as const]),
    ["application_name", outside?.name ?? connection.applicationName],
    ...(outside === undefined ? memberAuthFields(connection) : externalAuthFields(outside, connection)),
    ["sslcert", connection.certificateFile],
    ["sslkey", connection.keyFile],
    ["gssencmode", "disable"],
    ...timeoutFields,
  ];
  return fields.map(([key, value]) => `${key}=${quoteConninfoValue(value)}`).join(" ");
}

/**
 * The time after which PostgreSQL and TCP close a replication stream that is silent. This timeout only cleans
 * up abandoned connections, because members detect a silent stream themselves
 * (`agent/replication/stream-watch.ts`). It is a constant because a change of `primary_conninfo` restarts the
 * WAL receiver.
 */
export const STREAM_TIMEOUT_S = 120;

/**
 * The timeout for the connection of a clone or a rewind, which cannot reconnect. After an outage of two
 * minutes, TCP's next retransmission may take two more (`TCP_RTO_MAX`).
 */
const COPY_TIMEOUT_S = 300;

/**
 * Returns the timeout and keepalive fields for a long-lived connection. They configure the client and,
 * through `options`, the server.
 */
function longLivedTimeouts(
  timeoutS: number,
  settings: string[] = [],
): readonly (readonly [string, string])[] {
  // A standby replies every second, so the server sends keepalive probes only to a silent standby. The
  // supervisor counts these probes (`supervisor/process/client-socket.ts`).
  const serverSettings = [
    `wal_sender_timeout=${timeoutS}s`,
    `tcp_user_timeout=${timeoutS * 1_000}`,
    "tcp_keepalives_idle=2",
    "tcp_keepalives_interval=1",
    // Linux accepts a count of at most 127, and uses `tcp_user_timeout` instead of the count when that is
    // set.
    `tcp_keepalives_count=${STREAM_TIMEOUT_S}`,
    // `pg_rewind` turns off the other session timeouts itself. Its session is idle while it reads local files
    // and WAL, and after a failed rewind the member must be cloned.
    "idle_session_timeout=0",
    ...settings,
  ];
  return [
    ["connect_timeout", "10"],
    ["keepalives_idle", "10"],
    ["keepalives_interval", "5"],
    ["keepalives_count", String(timeoutS / 5)],
    ["tcp_user_timeout", String(timeoutS * 1_000)],
    ["options", serverSettings.map((setting) => `-c ${setting}`).join(" ")],
  ];
}

/**
 * The timeouts for a short query within the cluster. They detect a vanished peer within seconds, where the
 * kernel's defaults would take hours.
 */
const CLUSTER_QUERY_TIMEOUTS = [
  ["connect_timeout", "3"],
  ["keepalives_idle", "2"],
  ["keepalives_interval", "1"],
  ["keepalives_count", "3"],
  ["tcp_user_timeout", "5000"],
] as const;

/**
 * The timeouts for a short query to a server outside the cluster. They are longer, because the network to
 * another site may lose packets for seconds.
 */
const EXTERNAL_QUERY_TIMEOUTS = [
  ["connect_timeout", "5"],
  ["keepalives_idle", "10"],
  ["keepalives_interval", "5"],
  ["keepalives_count", "4"],
  ["tcp_user_timeout", "30000"],
] as const;

/**
 * A path at which nobody can create a file. If libpq finds a root certificate file, even the default one in
 * the home directory, `sslmode=require` verifies the server against it.
 */
const NONEXISTENT_FILE = "/dev/null/none";

/**
 * Returns the fields with which libpq authenticates another member's server. A server that asks for the
 * password may present a certificate from the user's own CA, which also issues certificates to other servers.
 * Channel binding then proves that the server knows the password's verifier, and that there is no man in the
 * middle.
 */
function memberAuthFields(connection: ReplicationConnection): readonly (readonly [string, string])[] {
  if (connection.asksPassword !== true)
    return [
      ["sslmode", "verify-ca"],
      ["sslrootcert", connection.caFile],
    ];
  return [
    ["sslmode", "require"],
    ["sslrootcert", NONEXISTENT_FILE],
    ["channel_binding", "require"],
    ["passfile", connection.passwordFile],
  ];
}

/** Returns the fields with which libpq authenticates a server outside the cluster, and logs in to it. */
function externalAuthFields(
  { tls, caPem, password }: SourceLogin,
  { caFile, passwordFile }: CredentialFiles,
): readonly (readonly [string, string])[] {
  return [
    ["sslmode", tls === "bound" ? "require" : tls],
    ["sslrootcert", tls.startsWith("verify") && caPem !== undefined ? caFile : NONEXISTENT_FILE],
    ...(tls === "bound" ? [["channel_binding", "require"] as const] : []),
    ["passfile", password === null ? NONEXISTENT_FILE : passwordFile],
  ];
}
