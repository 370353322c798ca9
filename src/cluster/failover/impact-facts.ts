/**
 * The facts that the impact of a planned change needs, and that no member's status contains. They are queried
 * only on demand.
 */

/**
 * The unlogged tables and sequences of a server. Their contents are not written to WAL, so no standby has
 * them.
 */
export interface UnloggedTables {
  readonly count: number;
  /** The first few names, as `database.schema.table`. Tables with contents come first. */
  readonly first: readonly string[];
  /** How many of the tables have contents. A standby cannot know that, and counts all of them. */
  readonly filled: number;
  /** How many databases could not be read in time. */
  readonly unreadDatabases: number;
}

/** The sessions and replication slots on one server, without guacamole's own. */
export interface SessionsAndSlots {
  readonly sessions: number;
  readonly slots: readonly { readonly name: string; readonly isLogical: boolean }[];
}

export interface ImpactFacts {
  /** The unlogged tables, or null if they are unknown. */
  readonly unlogged: UnloggedTables | null;
  /** The sessions and slots on each server, by member id. A member is missing if they are unknown. */
  readonly users: Readonly<Record<string, SessionsAndSlots>>;
}

export const NO_IMPACT_FACTS: ImpactFacts = { unlogged: null, users: {} };

export const UNLOGGED_TABLES_LISTED_MAX = 10;
