/** What is read from a running server about its replication slots, its WAL receiver and its subscriptions. */

export interface SlotFacts {
  readonly all: readonly FoundSlot[];
  /**
   * The WAL receiver, with the slot through which it streams. Null if the server is a primary, or is not
   * streaming at present.
   */
  readonly receiver: { readonly slot: string | null } | null;
  readonly subscriptions: readonly FoundSubscription[];
  /** The values from `pg_settings`. A parameter is absent if this version of PostgreSQL does not have it. */
  readonly settings: Readonly<Partial<Record<(typeof SLOT_SETTINGS)[number], string>>>;
}

export const SLOT_SETTINGS = [
  "hot_standby_feedback",
  "max_replication_slots",
  "primary_slot_name",
  "sync_replication_slots",
  "synchronized_standby_slots",
  "wal_level",
] as const;

export interface FoundSlot {
  readonly name: string;
  /** Null for a physical slot. */
  readonly database: string | null;
  readonly plugin: string | null;
  /** True if the slot has `failover = true`. */
  readonly isFailover: boolean;
  /** True if PostgreSQL has synchronized the slot from the primary. */
  readonly isSynced: boolean;
  /** True if PostgreSQL has invalidated the slot. */
  readonly isLost: boolean;
  /** How much WAL the slot retains. */
  readonly keptBytes: number;
  /**
   * The client that streams through the slot, or null if there is none. Its `address` is null if it is
   * connected over the Unix socket.
   */
  readonly user: { readonly name: string; readonly address: string | null } | null;
}

export interface FoundSubscription {
  readonly database: string;
  readonly name: string;
  /**
   * True if the subscription's `synchronous_commit` lets it confirm changes to the publisher that no standby
   * has yet, and nobody has chosen that with `local`.
   */
  readonly isUnsafe: boolean;
}
