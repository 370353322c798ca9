import { quoteConninfoValue } from "../cluster/conninfo-value.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import type { Upstream } from "../cluster/managed-settings.ts";
import type { SourceLogin } from "../cluster/site/following.ts";

/** What a member connects to others with. */
export interface MemberFiles {
  /** Only the cluster's CAs. */
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly passwordFile: string;
}

/** What a member connects to a server with that is no member: its CAs and its password. It is shown no certificate. */
export function outsideFiles(caFile: string, passwordFile: string): MemberFiles {
  return { caFile, passwordFile, certificateFile: NO_FILE, keyFile: NO_FILE };
}

/** How PostgreSQL's programs connect to another server. */
export interface ReplicationConnection extends Upstream, MemberFiles {
  readonly applicationName: string;
  /** For `pg_rewind`, which uses SQL. Null: for the replication protocol. */
  readonly database: string | null;
}

/** libpq's `key='value' …`, for a question. */
export function renderConninfo(connection: ReplicationConnection): string {
  return render(connection, connection.outside === undefined ? NEAR_LIMITS : FAR_LIMITS);
}

/** The same for a stream. */
export function renderStreamConninfo(connection: ReplicationConnection): string {
  return render(connection, lastingLimits(STREAM_TIMEOUT_S));
}

/** The same for a clone or a rewind. The source would compile `pg_rewind`'s list of files for longer than the query takes. */
export function renderCopyConninfo(connection: ReplicationConnection): string {
  return render(connection, lastingLimits(COPY_TIMEOUT_S, ["jit=off"]));
}

/** libpq looks up no name that has a `hostaddr`, and still verifies certificates by the name. It wants a `host` for each address. */
export function hostFields({ host, addresses }: Upstream): {
  readonly host: string;
  readonly hostaddr?: string;
} {
  if (addresses === undefined) return { host };
  const fitting = addresses.filter(
    (address, at) => at === 0 || (at + 1) * (host.length + address.length + 2) <= HOSTS_LENGTH_MAX,
  );
  return { host: fitting.map(() => host).join(), hostaddr: fitting.join() };
}

/** PostgreSQL cuts `primary_conninfo` off after 1,024 bytes, of which the other fields take about 600. */
const HOSTS_LENGTH_MAX = 330;

function render(connection: ReplicationConnection, limits: readonly (readonly [string, string])[]): string {
  const { outside } = connection;
  const fields: readonly (readonly [string, string])[] = [
    ...Object.entries(hostFields(connection)),
    ["port", String(connection.port)],
    ["user", outside?.user ?? REPLICATION_ROLE],
    ...(connection.database === null ? [] : [["dbname", connection.database] as const]),
    ["application_name", outside?.name ?? connection.applicationName],
    ...(outside === undefined ? proofOfServer(connection) : proofOfOutside(outside, connection)),
    ["sslcert", connection.certificateFile],
    ["sslkey", connection.keyFile],
    ["gssencmode", "disable"],
    ...limits,
  ];
  return fields.map(([key, value]) => `${key}=${quoteConninfoValue(value)}`).join(" ");
}

/**
 * After this time PostgreSQL and TCP give up a stream that is silent. It only clears away what nobody wants: members notice silence by
 * themselves (`agent/replication/stream-watch.ts`). It is a constant because another `primary_conninfo` restarts the WAL receiver.
 */
export const STREAM_TIMEOUT_S = 120;

/** A copy cannot connect anew. After an outage of two minutes TCP's next try may take two more (`TCP_RTO_MAX`). */
const COPY_TIMEOUT_S = 300;

/** For both ends of a connection. */
function lastingLimits(timeoutS: number, settings: string[] = []): readonly (readonly [string, string])[] {
  // A standby replies each second, so probes are sent only to a silent one. The supervisor counts them (`supervisor/process/client-socket.ts`).
  const ofSender = [
    `wal_sender_timeout=${timeoutS}s`,
    `tcp_user_timeout=${timeoutS * 1_000}`,
    "tcp_keepalives_idle=2",
    "tcp_keepalives_interval=1",
    // Linux takes at most 127, and goes by `tcp_user_timeout` instead.
    `tcp_keepalives_count=${STREAM_TIMEOUT_S}`,
    // `pg_rewind` turns the other timeouts off itself. It is idle while it reads its own files and WAL, and a rewind that fails costs a clone.
    "idle_session_timeout=0",
    ...settings,
  ];
  return [
    ["connect_timeout", "10"],
    ["keepalives_idle", "10"],
    ["keepalives_interval", "5"],
    ["keepalives_count", String(timeoutS / 5)],
    ["tcp_user_timeout", String(timeoutS * 1_000)],
    ["options", ofSender.map((setting) => `-c ${setting}`).join(" ")],
  ];
}

/** A peer that has disappeared is noticed within seconds, not after hours as by the kernel's default. */
const NEAR_LIMITS = [
  ["connect_timeout", "3"],
  ["keepalives_idle", "2"],
  ["keepalives_interval", "1"],
  ["keepalives_count", "3"],
  ["tcp_user_timeout", "5000"],
] as const;

/** The way to another site loses packets for seconds. */
const FAR_LIMITS = [
  ["connect_timeout", "5"],
  ["keepalives_idle", "10"],
  ["keepalives_interval", "5"],
  ["keepalives_count", "4"],
  ["tcp_user_timeout", "30000"],
] as const;

/** With a root file, also the one in the home directory, `require` would verify the server by it. Nobody can create this one. */
const NO_FILE = "/dev/null/none";

/**
 * A server that asks for the password may show a certificate of the owner's CA, which others have too. With channel binding it proves that it
 * knows the password's verifier, and that nobody is in between.
 */
function proofOfServer(connection: ReplicationConnection): readonly (readonly [string, string])[] {
  if (connection.asksPassword !== true)
    return [
      ["sslmode", "verify-ca"],
      ["sslrootcert", connection.caFile],
    ];
  return [
    ["sslmode", "require"],
    ["sslrootcert", NO_FILE],
    ["channel_binding", "require"],
    ["passfile", connection.passwordFile],
  ];
}

function proofOfOutside(
  { tls, caPem, password }: SourceLogin,
  { caFile, passwordFile }: MemberFiles,
): readonly (readonly [string, string])[] {
  return [
    ["sslmode", tls === "bound" ? "require" : tls],
    ["sslrootcert", tls.startsWith("verify") && caPem !== undefined ? caFile : NO_FILE],
    ...(tls === "bound" ? [["channel_binding", "require"] as const] : []),
    ["passfile", password === null ? NO_FILE : passwordFile],
  ];
}
