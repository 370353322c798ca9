/**
 * Detects when other clients leave too few of a primary's WAL senders or connections for the members.
 * PostgreSQL reserves no WAL senders, and before version 16 it reserves connections only for superusers.
 */

/** The limit of a server's WAL senders or connections, and how many are in use. */
export interface Capacity {
  /** The limit. For connections, it excludes the reserved ones. */
  readonly allowed: number;
  readonly used: number;
}

/** A WAL sender of a client other than guacamole. */
export interface ForeignClient {
  readonly pid: number;
  readonly role: string;
  readonly application: string;
}

/** The use of a primary's WAL senders and connections. */
export interface ConnectionUsage {
  readonly senders: Capacity;
  readonly connections: Capacity;
  /** How many of the connections the poolers have opened for their clients. Absent if there are none. */
  readonly pooled?: number;
  /** The `application_name` of each of guacamole's WAL senders and sessions. */
  readonly ownNames: readonly string[];
  /** The WAL senders of other clients, newest first. */
  readonly foreignSenders: readonly ForeignClient[];
}

/** Reports that other clients have left fewer WAL senders or connections than the members may need. */
export interface Shortage {
  readonly allowed: number;
  /** How many WAL senders or connections the other clients have left for the members. */
  readonly left: number;
  readonly needed: number;
}

/** The shortages on a primary, which its status reports as `crowding`. */
export interface ConnectionShortages {
  readonly senders?: Shortage;
  /** `pooled` is the number of connections that the poolers have opened for their clients. */
  readonly connections?: Shortage & { readonly pooled?: number };
}

/**
 * Extracts the server's message from libpq's error for a refused login. libpq's part of the error is in
 * English, because guacamole runs it so. After "failed:" come the server's severity and message, which may be
 * in any language.
 */
export const LIBPQ_REFUSAL = /failed: [^\sa-z:]+: +(.*?)(?= connection to server | pg_\w+: |$)/m;

/**
 * Checks whether a server has refused one of guacamole's logins for a reason that does not concern the login
 * itself: the server is full, starting or stopping. libpq reports no SQLSTATE for a login, but every other
 * refusal names the role, the database or the parameter, in every language.
 */
export function isServerUnavailableMessage(message: string): boolean {
  const serverMessage = LIBPQ_REFUSAL.exec(message)?.[1];
  return serverMessage !== undefined && !/guacamole_|postgres|template1|max_wal_senders/.test(serverMessage);
}

/** A clone needs one WAL sender for the files, and one for the WAL. */
export const SENDERS_PER_CLONE = 2;

/**
 * Returns the shortages on a primary. Returns null if there is capacity for every standby to stream or to be
 * rewound, and for one clone in addition.
 */
export function shortagesOf(
  { senders, connections, pooled = 0, foreignSenders }: ConnectionUsage,
  standbyCount: number,
): ConnectionShortages | null {
  const senderSupply = {
    allowed: senders.allowed,
    left: senders.allowed - foreignSenders.length,
    needed: standbyCount + SENDERS_PER_CLONE,
  };
  const connectionSupply = {
    allowed: connections.allowed,
    left: Math.max(0, connections.allowed - connections.used),
    needed: standbyCount + 1,
    ...(pooled === 0 ? {} : { pooled }),
  };
  const shortages: ConnectionShortages = {
    ...(foreignSenders.length > 0 && senderSupply.left < senderSupply.needed
      ? { senders: senderSupply }
      : {}),
    ...(connectionSupply.left < connectionSupply.needed ? { connections: connectionSupply } : {}),
  };
  return Object.keys(shortages).length === 0 ? null : shortages;
}
