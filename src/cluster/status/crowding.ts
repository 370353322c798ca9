/**
 * Detects when other clients leave too few of a primary's WAL senders or connections for the members.
 * PostgreSQL reserves no WAL senders, and reserves connections only for superusers. So members compete for
 * both with all other clients.
 */

/** The limit of a server's WAL senders or connections, and how many are in use. */
export interface Pool {
  /** The limit. For connections, it excludes the reserved ones. */
  readonly allowed: number;
  readonly used: number;
}

/** A session or WAL sender of a client other than guacamole. */
export interface Occupant {
  readonly pid: number;
  readonly role: string;
  readonly application: string;
}

/** The use of a primary's WAL senders and connections. */
export interface Crowd {
  readonly senders: Pool;
  readonly connections: Pool;
  /** How many of the connections the poolers have opened for their clients. Absent if there are none. */
  readonly pooled?: number;
  /** The `application_name` of each of guacamole's WAL senders and sessions. */
  readonly ownNames: readonly string[];
  /** The WAL senders of other clients, newest first. */
  readonly foreignSenders: readonly Occupant[];
  /** The newest session of another client that is idle outside a transaction. Null if there is none. */
  readonly idleSession: Occupant | null;
}

/** Reports that other clients have left fewer WAL senders or connections than the members may need. */
export interface Shortage {
  readonly allowed: number;
  readonly left: number;
  readonly needed: number;
}

/** The shortages on a primary, which its status reports as `crowding`. */
export interface Crowding {
  readonly senders?: Shortage;
  /** `pooled` is the number of connections that the poolers have opened for their clients. */
  readonly connections?: Shortage & { readonly pooled?: number };
}

/**
 * Extracts the server's message from libpq's error for a refused login. libpq's part of the error is in
 * English, because guacamole runs it so. After "failed:" come the server's severity and message, which may be
 * in any language.
 */
export const REFUSAL = /failed: [^\sa-z:]+: +(.*?)(?= connection to server | pg_\w+: |$)/m;

/**
 * Checks whether a server has refused one of guacamole's logins for a reason that does not concern the login
 * itself: the server is full, starting or stopping. libpq reports no SQLSTATE for a login, but every other
 * refusal names the role, the database or the parameter, in every language.
 */
export function lacksConnection(message: string): boolean {
  const words = REFUSAL.exec(message)?.[1];
  return words !== undefined && !/guacamole_|postgres|template1|max_wal_senders/.test(words);
}

/** A clone needs one WAL sender for the files, and one for the WAL. */
export const SENDERS_OF_CLONE = 2;

/**
 * Returns the shortages on a primary. Returns null if there is capacity for every standby to stream or to be
 * rewound, and for one clone in addition.
 */
export function crowdingOf(
  { senders, connections, pooled = 0, foreignSenders }: Crowd,
  standbys: number,
): Crowding | null {
  const ofSenders = {
    allowed: senders.allowed,
    left: senders.allowed - foreignSenders.length,
    needed: standbys + SENDERS_OF_CLONE,
  };
  const ofConnections = {
    allowed: connections.allowed,
    left: Math.max(0, connections.allowed - connections.used),
    needed: standbys + 1,
    ...(pooled === 0 ? {} : { pooled }),
  };
  const found: Crowding = {
    ...(foreignSenders.length > 0 && ofSenders.left < ofSenders.needed ? { senders: ofSenders } : {}),
    ...(ofConnections.left < ofConnections.needed ? { connections: ofConnections } : {}),
  };
  return Object.keys(found).length === 0 ? null : found;
}
