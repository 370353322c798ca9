/** What a running server says of its replication slots, its stream of WAL and its subscriptions. */

export interface SlotFacts {
  readonly all: readonly FoundSlot[];
  /** Null: it is a primary, or receives nothing now. */
  readonly receiver: { readonly slot: string | null } | null;
  readonly subscriptions: readonly FoundSubscription[];
  /** As `SHOW` has them. Absent: this version does not have the parameter. */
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
  /** Null: it is a physical slot. */
  readonly database: string | null;
  readonly plugin: string | null;
  /** It has `failover = true`. */
  readonly isFailover: boolean;
  /** PostgreSQL has copied it from the primary. */
  readonly isSynced: boolean;
  readonly isLost: boolean;
  readonly keptBytes: number;
  /** Who streams through it; a null address is the Unix socket. Null: nobody does. */
  readonly user: { readonly name: string; readonly address: string | null } | null;
}

export interface FoundSubscription {
  readonly database: string;
  readonly name: string;
  /** It confirms changes that no standby has. */
  readonly isUnsafe: boolean;
}
