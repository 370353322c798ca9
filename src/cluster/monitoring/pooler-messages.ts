/**
 * Filters PgBouncer's log for a support bundle. The log quotes what clients send and what servers answer, so
 * each line keeps only the words that are known to be PgBouncer's own.
 */
import { MASK } from "../spec/secrets.ts";

/**
 * The start of a message: the time, the process id and the level. A line without it continues the previous
 * message.
 */
const LINE_PREFIX = /^\d{4}-\d\d-\d\d [\d:.]+ \S+ \[\d+\] [A-Z]+ /;
/** The description of a client or server connection: its id, its database and user, and its address. */
const CONNECTION_DESCRIPTION =
  /^([CS]-0x[0-9a-f]+: )(.*?)(@(?:unix(?:\(\d+\))?|\[[0-9a-f:.]+\]|[\d.]+):\d+ )/;

/** PgBouncer's reasons for closing a connection or reporting an error. */
const KNOWN_REASONS = [
  "client (?:close request|unexpected eof|disconnect(?:ed)? (?:while|with|before) [a-z ]+$)|unclean server|idle server got dirty",
  "server (?:conn crashed\\?|idle timeout|lifetime over|shutting down|DNS lookup failed|login has been failing)",
  "(?:query_wait|query|client_idle|client_login|idle[_ ]transaction|cancel_wait|suspend)[_ ]timeout",
  "connect (?:failed|timeout)|login failed|pause mode|database configuration changed|connect string changed",
  "(?:password|SASL|certificate) authentication failed|SSL required|no such (?:user|database)|no authentication method is found",
  "no more connections allowed(?: \\(max_\\w+\\))?|unsupported startup parameter|bad packet(?: header)?|login rejected",
  "bouncer config error|pooler is shutting down|too many servers in the pool|evicted|(?:successfully )?sent cancel request",
].join("|");
/** Matches the start of a message, as far as it is known to be PgBouncer's own text. */
const PGBOUNCER_TEXT = new RegExp(
  `^(?:${[
    `(?:closing because|pooler error): (?:${KNOWN_REASONS})?`,
    KNOWN_REASONS,
    "login attempt: |new connection to server(?: \\(from [\\w.:[\\]]+\\))?|SSL established: [\\w./=-]+",
    "server login failed: (?:FATAL|ERROR)?|(?:S: error in|error response from) auth_query|S: login failed|varcache_apply failed|TLS handshake error",
    "process up: PgBouncer [\\d.]+|listening on \\S+|cannot listen on \\S+|kernel file descriptor limit: [\\w (),;:-]+",
    "got SIG[\\w ,/-]+|[A-Z_]+ command issued|(?:PAUSE|RESUME|KILL|RECONNECT) |(?:server|client) connections dropped, exiting",
    "registered new auto-database|config file loading failed|could not parse hba config line|tls_sbufio_(?:recv|send)",
  ].join("|")})`,
);
const AGE_SUFFIX = / \(age=\d+s\)$/;

/** Returns the filtered log, with one line for each message. */
export function maskPoolerLog(log: string): string {
  return log.split("\n").map(maskLine).join("");
}

function maskLine(line: string): string {
  const prefix = LINE_PREFIX.exec(line)?.[0];
  if (prefix === undefined) return "";
  const [connection = "", id = "", names = "", address = ""] =
    CONNECTION_DESCRIPTION.exec(line.slice(prefix.length)) ?? [];
  const age = AGE_SUFFIX.exec(line)?.[0] ?? "";
  const text = line.slice(prefix.length + connection.length, line.length - age.length);
  const knownText = PGBOUNCER_TEXT.exec(text)?.[0] ?? "";
  // A client's database and user are masked, because someone who mixes up two fields sends a password as a
  // name. A server connection's are shown, because it is opened only for a client that has logged in.
  const connectionText = `${id}${id.startsWith("C") ? MASK : names}${address}`;
  return `${prefix}${connectionText}${knownText === text ? text : `${knownText.trimEnd()} ${MASK}`.trimStart()}${age}\n`;
}
