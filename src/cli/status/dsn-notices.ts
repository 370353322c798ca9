/** Says what an application still needs besides the connection string that `guacamole dsn` prints. */

import { type ConnectionRequest, splitHostPort, sslModeOf } from "./connection-string.ts";

/** The ports of `guacamole haproxy` unless others are chosen. */
export const HAPROXY_PORTS = { write: 5000, read: 5001, pooler: 6432 };

/** How new connections suffer from a dead first host, whatever the connection string says. */
const NEW_CONNECTION_PROBLEMS: Partial<Record<ConnectionRequest["format"], string>> = {
  asyncpg: "asyncpg does not try the next host if one is dead.",
  psycopg: "psycopg before 3.1.13 does not try the next host if one is dead.",
  django:
    "While the first host is dead, each new connection of Django waits 5 s, and with psycopg before 3.1.13 it fails.",
  pgx: "pgx before 5.4.3 does not try the next host if one is dead.",
  rails: "While the first host is dead, each new connection of Rails waits 10 s.",
};

/** How open connections suffer from a dead host, unless a load balancer ends them. */
const OPEN_CONNECTION_PROBLEMS: Partial<Record<ConnectionRequest["format"], string>> = {
  jdbc: "If a host dies, pgJDBC's open connections hang for up to two hours. socketTimeout=SECONDS ends them, but also every query that takes longer.",
  pgx: "If a host dies, pgx's open connections hang for up to 15 minutes. A context's deadline ends them, but also every query that takes longer.",
  "postgres.js": "If a host dies, the open connections of postgres.js hang for up to 15 minutes.",
  "node-postgres":
    "If a host dies, the open connections of node-postgres hang for up to 15 minutes. query_timeout ends them, but also every query that takes longer.",
};

const CACHED_TYPES_RISK =
  "a migration that changes a column's type can then cause errors or wrong values until it reconnects";

/**
 * What a driver needs to gain from kept prepared statements. The printed settings stay the safe ones, because
 * keeping statements on the server removes none of the reasons for them.
 */
const TO_PREPARE: Partial<Record<ConnectionRequest["format"], string>> = {
  jdbc: "leave out prepareThreshold=0; a failed COPY then breaks its connection",
  asyncpg: `leave out statement_cache_size=0; ${CACHED_TYPES_RISK}`,
  pgx: `leave out the options; ${CACHED_TYPES_RISK}`,
  "postgres.js": `leave out prepare=false; ${CACHED_TYPES_RISK}`,
};
const FREES_WITH_SQL: readonly ConnectionRequest["format"][] = ["pdo", "dbd-pg", "psycopg", "rails"];

/** Returns what poolers that keep prepared statements mean for a driver whose printed settings prepare none. */
export function keptStatementNoticesFor(format: ConnectionRequest["format"]): readonly string[] {
  const opening = "The poolers keep prepared statements, but with these settings the driver prepares none.";
  if (FREES_WITH_SQL.includes(format))
    return [`${opening} Keep the settings: its DEALLOCATE would still roll transactions back.`];
  return TO_PREPARE[format] === undefined ? [] : [`${opening} For the speed, ${TO_PREPARE[format]}.`];
}

/** Checks whether a host is the client's own, under a name that every member's certificate has. */
export function isLocalHost(host: string): boolean {
  return host === "127.0.0.1" || host === "localhost";
}

/** Returns the notices that a script's author needs as much as a person at a terminal. */
export function noticesFor(request: ConnectionRequest): readonly string[] {
  return [tlsNoticeFor, usageNoticeFor, deadHostNoticeFor, certificateNoticeFor]
    .map((noticeFor) => noticeFor(request))
    .filter((notice) => notice !== null);
}

function tlsNoticeFor(request: ConnectionRequest): string | null {
  const { tls, caFile } = request;
  if (tls === undefined || tls.mode === "require" || caFile !== undefined) return null;
  if (tls.mode === "disable")
    return `This string turns TLS off, because the pg_hba.conf rules admit this client only without it (rule ${tls.rule}).`;
  const cause = `Rule ${tls.rule} of pg_hba.conf may admit some clients only without TLS`;
  return sslModeOf(request) === undefined
    ? `${cause}, so this string also accepts a server without TLS. If the rules admit your client with TLS, add --ca-file.`
    : `${cause}. This string requires TLS, so such a client needs sslmode=disable instead.`;
}

function usageNoticeFor(request: ConnectionRequest): string | null {
  const { format, mode } = request;
  const aboutCa =
    sslModeOf(request) === "require"
      ? "ca is the output of 'guacamole certificates ca', or the CA of your own certificates. If the application takes only a URL, add --ca-file. "
      : "";
  if (format === "node-postgres")
    return `${aboutCa}Add pool.on("error", console.error), and a handler on each client that you check out, or an ended session ends the process.`;
  if (format === "postgres.js")
    return "Unlike version 4, postgres.js 3.4 throws an uncaught TypeError if a session ends inside a transaction, as in a failover. Let the process end, and have it restarted.";
  if (format === "rails" && mode === "transaction")
    return "Transaction pooling has no advisory locks, so nothing keeps two Rails migrations apart. Run one at a time, or connect directly for them.";
  return null;
}

function deadHostNoticeFor({ format, address, poolers, role }: ConnectionRequest): string | null {
  const hanging = OPEN_CONNECTION_PROBLEMS[format];
  if (address !== undefined)
    return hanging === undefined || isLocalHost(splitHostPort(address).host)
      ? null
      : `${hanging} That applies to a virtual IP, and to the death of a shared load balancer.`;
  const problems = [hanging, NEW_CONNECTION_PROBLEMS[format]].filter((problem) => problem !== undefined);
  if (problems.length === 0) return null;
  const serverPort = role === "standby" ? HAPROXY_PORTS.read : HAPROXY_PORTS.write;
  const port = poolers === undefined ? serverPort : HAPROXY_PORTS.pooler;
  return `${problems.join(" ")} To avoid that, run HAProxy on the application's host ('guacamole haproxy'), and add --address 127.0.0.1:${port}.`;
}

function certificateNoticeFor({ format, address, caFile, tls }: ConnectionRequest): string | null {
  if (address === undefined || tls?.mode === "disable") return null;
  const { host } = splitHostPort(address);
  if (isLocalHost(host)) return null;
  const why =
    format === "node-postgres" || caFile !== undefined
      ? "The client verifies the server's certificate, so"
      : "If the client verifies the server's certificate,";
  return `${why} it must name ${host}: add "${host}" to [postgres] certificate-names in each host's guacamole.toml, and restart guacamole. A certificate of your own must have the name too.`;
}
