/** PostgreSQL reserves no WAL sender for anybody, and connections only for superusers. Members share both with all others. */

export interface Pool {
  /** For connections: without those that are reserved. */
  readonly allowed: number;
  readonly used: number;
}

/** Somebody who is not guacamole. */
export interface Occupant {
  readonly pid: number;
  readonly role: string;
  readonly application: string;
}

/** What a primary has given out. */
export interface Crowd {
  readonly senders: Pool;
  readonly connections: Pool;
  /** Those of them that poolers have opened for their clients. Absent: none. */
  readonly pooled?: number;
  /** `application_name` of guacamole's senders and sessions. */
  readonly ownNames: readonly string[];
  /** The newest first. */
  readonly foreignSenders: readonly Occupant[];
  /** The newest session that is in no transaction. Null: there is none. */
  readonly idleSession: Occupant | null;
}

/** Others have taken so much that fewer are left than members may need. */
export interface Shortage {
  readonly allowed: number;
  readonly left: number;
  readonly needed: number;
}

export interface Crowding {
  readonly senders?: Shortage;
  /** `pooled` as in `Crowd`. */
  readonly connections?: Shortage & { readonly pooled?: number };
}

/** libpq speaks English to guacamole. After these words it passes on a server's severity and message, which are in any language. */
export const REFUSAL = /failed: [^\sa-z:]+: +(.*?)(?= connection to server | pg_\w+: |$)/m;

/**
 * Whether a server has refused one of guacamole's logins for a reason that is not the login's own: it is full, or it starts or stops. libpq
 * tells no SQLSTATE of a login, but any other refusal names the role, the database or the parameter in every language.
 */
export function lacksConnection(message: string): boolean {
  const words = REFUSAL.exec(message)?.[1];
  return words !== undefined && !/guacamole_|postgres|template1|max_wal_senders/.test(words);
}

/** One for the files, and one for WAL. */
export const SENDERS_OF_CLONE = 2;

/** Null: there is room for every standby to stream or to be rewound, and for a clone besides. */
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
