/**
 * Types for the actual state of declared subscriptions and logical slots in PostgreSQL, and for the
 * statements that change them.
 */
import type { SubscriptionSpec } from "./logical-replication.ts";
import type { CatalogEntriesByTable, TableGapRecord } from "./table-record.ts";

export interface ObservedSubscription {
  readonly isEnabled: boolean;
  /**
   * True if the subscription's `synchronous_commit` makes it confirm a change to its publisher only after the
   * synchronous standbys have flushed the change.
   */
  readonly isSafe: boolean;
  /** True if the subscription's apply worker has received a position from a publisher. */
  readonly isConnected: boolean;
  /** The connection string, including its password. */
  readonly source: string;
  readonly publications: readonly string[];
  /**
   * The name of the subscription's slot on the publisher. Null if the slot was detached from the
   * subscription.
   */
  readonly slot: string | null;
  /**
   * The database of another subscription that uses the same slot on the same publisher. Null if there is no
   * such subscription.
   */
  readonly sharesSlotWith: string | null;
  /** The subscribed tables, as `schema.table`. */
  readonly tables: readonly string[];
  /** The part of the subscription's comment that users wrote, without guacamole's `TableGapRecord`. */
  readonly comment: string;
  readonly record: TableGapRecord | null;
  readonly ownership: SubscriptionOwnership;
}

/** Who owns a subscription, and which privileges the subscription's dedicated role lacks to be its owner. */
export interface SubscriptionOwnership {
  /** The name of the subscription's dedicated role, which may not exist yet. */
  readonly role: string;
  /**
   * The present owner. `role` is the dedicated role, and `other` means that somebody has given the
   * subscription to another ordinary role.
   */
  readonly owner: "role" | "superuser" | "other";
  /**
   * True if somebody has set `run_as_owner`, so that triggers on the subscribed tables may rely on the
   * privileges of the subscription's owner.
   */
  readonly runsAsOwner: boolean;
  readonly tableOwners: readonly string[];
  /** The table owners whose privileges are equivalent to a superuser's. */
  readonly powerfulOwners: readonly string[];
  /** The roles of which the dedicated role is a member. */
  readonly memberOf: readonly string[];
  /** The schemas of subscribed tables on which the dedicated role lacks USAGE. */
  readonly closedSchemas: readonly string[];
  /**
   * True if a worker that runs as the dedicated role can connect to the local database and to the publisher.
   */
  readonly isReady: boolean;
}

/**
 * A subscription's dedicated role, with the memberships to grant (`joins`) and to revoke (`leaves`), and the
 * schemas on which the role is granted USAGE.
 */
export interface SubscriptionRole {
  readonly role: string;
  readonly joins: readonly string[];
  readonly leaves: readonly string[];
  readonly schemas: readonly string[];
}

/** A table that an ordinary role owns, and that has code which PostgreSQL runs as the superuser. */
export interface TableWithSuperuserCode {
  /** The table's name, qualified with its database and schema. */
  readonly table: string;
  readonly role: string;
}

/**
 * The first few tables of a subscription whose code would run as the superuser: among the subscribed tables
 * (`here`), and among the tables that it copies from another database of this cluster (`atSource`).
 */
export interface TablesWithSuperuserCode {
  readonly here: readonly TableWithSuperuserCode[];
  readonly atSource: readonly TableWithSuperuserCode[];
}

/** The observed state of the server from which a subscription receives changes. */
export interface ObservedPublisher {
  readonly major: number;
  /** The publisher's system identifier. */
  readonly system: string;
  /** True if the publisher is the server on which the subscription runs. */
  readonly isSelf: boolean;
  readonly isStandby: boolean;
  readonly publications: readonly string[];
  readonly slots: readonly PublisherSlot[];
  /** The end of the publisher's WAL, or its replay position if it is a standby. */
  readonly lsn: number;
  /**
   * The tables of the declared publications, each with the ids of the catalog rows (such as those of
   * `pg_publication_rel`) that publish it.
   */
  readonly tables: CatalogEntriesByTable;
  /**
   * Like `tables`, but for the publications that the subscription uses at present. Null if those are the
   * declared publications, or if one of them is missing on the publisher.
   */
  readonly formerTables: CatalogEntriesByTable | null;
  /** The tables that an initial sync would copy and that already have rows on the subscriber. */
  readonly filled: readonly string[];
  /**
   * The tables that an initial sync would copy, and of which row-level security hides rows from the role on
   * the publisher.
   */
  readonly hidden: readonly string[];
  /** The reasons why the subscriber's tables cannot store the published rows. Empty if they can. */
  readonly obstacles: readonly string[];
}

/** A physical or logical replication slot, as a server lists it. */
export interface PublisherSlot {
  readonly name: string;
  /** The database of a logical slot. Null if the slot is physical. */
  readonly database: string | null;
  readonly plugin: string | null;
  /** True if PostgreSQL has removed WAL or rows that the slot needs. */
  readonly isLost: boolean;
  readonly isInUse: boolean;
  /**
   * The position up to which the slot's consumer has confirmed changes. Null if the slot is physical or is
   * still being created.
   */
  readonly confirmedLsn: number | null;
}

export type PublisherAccess = Pick<SubscriptionSpec, "source" | "password">;

/**
 * A slot that stayed on a publisher, because the publisher did not answer when the slot's subscription was
 * dropped.
 */
export interface LeftoverSlot extends PublisherAccess {
  readonly database: string;
  readonly subscription: string;
  readonly slot: string;
  /** A regular expression that matches the names of the subscription's table synchronization slots. */
  readonly copySlots: string;
  /** The publisher's system identifier. Null if it is unknown. */
  readonly system: string | null;
  /** A position that the subscription has received through this slot. Zero if no such position is known. */
  readonly receivedLsn: number;
}

/**
 * A callback that records a leftover slot before the subscription with the OID `id` is dropped without its
 * slot. If the callback rejects, the subscription is not dropped.
 */
export type RecordLeftoverSlot = (leftover: LeftoverSlot, id: number) => Promise<void>;

interface SubscriptionStatementTarget {
  /** The name of the subscription's database. */
  readonly inside: string;
  readonly subscription: string;
}

export type SubscriptionStatement = SubscriptionStatementTarget &
  (
    | {
        readonly kind: "create-subscription";
        readonly source: string;
        readonly publications: readonly string[];
        readonly slot: string;
        readonly isEnabled: boolean;
        readonly copiesData: boolean;
        /**
         * The publishing database if it is on this same server, and otherwise null. In that case CREATE
         * SUBSCRIPTION would wait forever for its slot, so the slot is created first.
         */
        readonly ownSource: string | null;
        /**
         * True if the slot is created with `failover`, so that the publisher preserves it across its own
         * failover.
         */
        readonly isKept: boolean;
      }
    | {
        readonly kind: "set-subscription";
        readonly source?: string;
        readonly publications?: readonly string[];
        readonly isEnabled?: boolean;
        readonly isSafe?: true;
        /** The subscription's new comment. */
        readonly comment?: string;
      }
    /** Changes the subscription's owner. If `to` is null, the new owner is the superuser. */
    | { readonly kind: "own-subscription"; readonly to: SubscriptionRole | null }
    /**
     * A refresh copies the newly published tables, and unsubscribes from tables that are no longer published.
     */
    | { readonly kind: "refresh-subscription"; readonly tables: readonly string[] }
    /**
     * With `isDetached` the slot stays on the publisher. Otherwise the publisher is asked to drop the slot.
     */
    | { readonly kind: "drop-subscription"; readonly isDetached?: true }
  );

/**
 * A change of one declared logical slot in the database `inside`. `mark-logical-slot` creates the replication
 * origin which records that the slot was created. `isThere` is false if only that origin is left to drop.
 */
export type SlotStatement = { readonly inside: string; readonly slot: string } & (
  | { readonly kind: "create-logical-slot"; readonly plugin: string }
  | { readonly kind: "mark-logical-slot" }
  | { readonly kind: "drop-logical-slot"; readonly isThere: boolean }
);

/**
 * The result of one probe of a subscription on the primary, including a subscription that was created with
 * SQL.
 */
export interface SubscriptionSample {
  readonly id: number;
  readonly database: string;
  readonly name: string;
  readonly isEnabled: boolean;
  /** The process id of the subscription's apply worker. Null if no apply worker runs. */
  readonly pid: number | null;
  /** The time since the worker read the publisher's last message. */
  readonly silentMs: number | null;
  /** What the worker waits for: `wait_event_type` and `wait_event` from `pg_stat_activity`. */
  readonly waitsFor: string | null;
  readonly errors: number;
  /** The publisher's position that the worker last received. Null if no worker is connected. */
  readonly receivedLsn?: number | null;
  /** Present only after a thorough probe, which also queries each database and its publishers. */
  readonly marks?: ProgressFingerprints;
  readonly exposed?: TablesWithSuperuserCode;
}

/**
 * Fingerprints of a subscription's two kinds of work. Each stays the same while its work makes no progress,
 * and is null if there is no such work or its state is unknown.
 */
export interface ProgressFingerprints {
  /** The position that the subscription has confirmed, while the publisher has more WAL. */
  readonly changes: string | null;
  /**
   * The number of tables in their initial sync, with the bytes and positions that the sync workers have
   * reached.
   */
  readonly copy: string | null;
}

/** A problem with a subscription, which `status` shows as a warning. */
export interface SubscriptionProblem {
  readonly database: string;
  readonly name: string;
  /**
   * The kind of problem:
   * - `stalled`: the subscription makes no progress.
   * - `unmet`: it is not as declared, or rows are missing.
   * - `exposed`, `exposed-source`: it has `TablesWithSuperuserCode`.
   * - `left-slot`: `detail` says why a `LeftoverSlot` is not dropped, and `name` is the slot with its publisher.
   */
  readonly kind: "stalled" | "unmet" | "exposed" | "exposed-source" | "left-slot";
  readonly detail: string;
}
