/**
 * The declarations of a database's publications, subscriptions and logical replication slots, and what the
 * primary reports about its subscriptions (`roadmap/0019-logical-replication.md`).
 */
import { quoteConninfoValue } from "../conninfo-value.ts";

/** The declaration of a publication. A publication without tables is valid, and publishes nothing. */
export interface PublicationSpec {
  /** True to publish every table of the database, including tables that are created later. */
  readonly allTables?: boolean;
  /** The schemas of which every table is published, including tables that are created later. */
  readonly schemas?: readonly string[];
  /** The individually published tables, keyed by schema and then by table name. */
  readonly tables?: Readonly<Record<string, Readonly<Record<string, PublishedTable>>>>;
  /** The kinds of change that are published. If absent, all kinds are published. */
  readonly operations?: readonly PublishedOperation[];
  /**
   * True to publish changes of partitions as changes of the partitioned table (`publish_via_partition_root`).
   */
  readonly viaRoot?: boolean;
}

export interface PublishedTable {
  /** The published columns. If absent, every column is published. */
  readonly columns?: readonly string[];
  /** The row filter, as an SQL condition. If absent, every row is published. */
  readonly where?: string;
}

export const PUBLISHED_OPERATIONS = ["insert", "update", "delete", "truncate"] as const;
export type PublishedOperation = (typeof PUBLISHED_OPERATIONS)[number];

/** The declaration of a subscription. */
export interface SubscriptionSpec {
  readonly source: SubscriptionSource;
  /**
   * The password for the publisher. It is stored unhashed, because PostgreSQL needs it to connect. Absent if
   * the publisher requires no password.
   */
  readonly password?: string;
  readonly publications: readonly string[];
  /** Whether the subscription is enabled. The default is true. */
  readonly isEnabled?: boolean;
  /**
   * Whether the rows that exist when the subscription is created are copied (`copy_data`). The default is
   * true.
   */
  readonly copiesData?: boolean;
}

export interface SubscriptionSource {
  /**
   * The `host:port` of each of the publisher's servers. Of several servers, the one that accepts writes is
   * used. If absent, the publisher is this cluster.
   */
  readonly hosts?: readonly string[];
  readonly database: string;
  /** The role that logs in to the publisher. It is allowed only together with `hosts`. */
  readonly user?: string;
  /**
   * The TLS mode of the connection. It is allowed only together with `hosts`, and the default is `require`.
   */
  readonly tls?: PublisherTls;
  /**
   * The path of a file with CA certificates, which must exist on each host. It is allowed only with
   * `verify-full`. If absent, the host's trusted CAs are used.
   */
  readonly caFile?: string;
}

/** The supported values of libpq's `sslmode`. */
export type PublisherTls = "disable" | "require" | "verify-full";

/** The declaration of a logical replication slot, for a consumer that does not create its slot itself. */
export interface LogicalSlotSpec {
  /** The output plugin. The default is `pgoutput`. */
  readonly plugin?: string;
}

export const DEFAULT_PLUGIN = "pgoutput";

/**
 * The error text for a publisher that answers, but cannot list its publications because of a lock on a table.
 */
export const PUBLISHER_LOCKED = "a published table is locked";

/** The Unix socket on which the local PostgreSQL listens. */
export interface LocalSocket {
  readonly socketDirectory: string;
  readonly port: number;
}

/**
 * Returns the name of the replication origin which records in the data that a declared slot was once created.
 * The origin prevents a lost slot from being recreated without its consumer noticing the gap.
 */
export function slotCreationOriginOf(slot: string): string {
  return `guacamole_slot_${slot}`;
}

/** Splits `10.0.0.1:5432` or `[fd00::1]:5432` into host and port. The default port is 5432. */
export function splitHost(text: string): { readonly host: string; readonly port: number } {
  const [, address = text, port = "5432"] = /^(\[[^\]]+\]|[^:]+)(?::(\d+))?$/.exec(text) ?? [];
  return { host: address.replace(/^\[(.*)\]$/, "$1"), port: Number(port) };
}

/** Builds the connection string that PostgreSQL stores with the subscription. */
export function subscriptionConninfoOf(
  { source, password }: SubscriptionSpec,
  localSocket: LocalSocket,
): string {
  const { hosts, database, user, tls = "require", caFile = "system" } = source;
  const fields: readonly (readonly [string, string])[] =
    hosts === undefined
      ? [
          ["host", localSocket.socketDirectory],
          ["port", String(localSocket.port)],
          ["user", "postgres"],
          ["dbname", database],
        ]
      : [
          ["host", hosts.map((each) => splitHost(each).host).join(",")],
          ["port", hosts.map((each) => splitHost(each).port).join(",")],
          ["user", user ?? ""],
          ...(password === undefined ? [] : ([["password", password]] as const)),
          ["dbname", database],
          ["sslmode", tls],
          ...(tls === "verify-full" ? ([["sslrootcert", caFile]] as const) : []),
          ...(hosts.length > 1 ? ([["target_session_attrs", "read-write"]] as const) : []),
          // With these timeouts, a publisher's server that has disappeared is noticed within seconds, and the
          // next host is tried.
          ["connect_timeout", "5"],
          ["keepalives_idle", "5"],
          ["keepalives_interval", "2"],
          ["keepalives_count", "3"],
          ["tcp_user_timeout", "10000"],
        ];
  return fields.map(([key, value]) => `${key}=${quoteConninfoValue(value)}`).join(" ");
}

/** What the primary reports about logical replication. */
export interface ReplicationReport {
  /** The databases that accept connections, without templates. */
  readonly databases: readonly string[];
  readonly subscriptions: readonly SubscriptionState[];
}

export interface SubscriptionState {
  readonly database: string;
  readonly name: string;
  /** The name of the subscription's slot on the publisher. Null if it has none. */
  readonly slot: string | null;
  readonly isRunning: boolean;
  /** The number of subscribed tables. */
  readonly tables: number;
  /** The number of tables whose initial sync is not finished. */
  readonly copying: number;
  /**
   * How far the subscription is behind, according to the publisher. Null if the subscription is not declared,
   * or if the publisher does not answer or lacks the slot.
   */
  readonly behindBytes: number | null;
  /** When the subscription's worker last received a message from the publisher, in UTC. */
  readonly heardAt: string | null;
  readonly errors: number;
  /** The number of replication conflicts. Null if this PostgreSQL version does not count conflicts. */
  readonly conflicts: number | null;
}

/** A table's definition, as far as it determines whether the table can store replicated rows. */
export interface TableDefinition {
  readonly schema: string;
  readonly table: string;
  readonly columns: Readonly<Record<string, ColumnDefinition>>;
  /** True if the table or one of its partitions is unlogged. */
  readonly isUnlogged?: boolean;
  /** The columns of each unique index that covers every row of the table. */
  readonly keys?: readonly (readonly string[])[];
}

export interface ColumnDefinition {
  readonly type: string;
  /** True if a row without a value for the column is rejected. */
  readonly isRequired: boolean;
}

/**
 * Lists the reasons why the subscriber's tables cannot store the rows of the published tables, in one phrase
 * each.
 */
export function whyRowsCannotBeStored(
  published: readonly TableDefinition[],
  localTables: readonly TableDefinition[],
): readonly string[] {
  const byName = new Map(localTables.map((each) => [JSON.stringify([each.schema, each.table]), each]));
  return published.flatMap(({ schema, table, columns }): readonly string[] => {
    const name = `${schema}.${table}`;
    const localTable = byName.get(JSON.stringify([schema, table]));
    if (localTable === undefined) return [`the table ${name} is missing here`];
    const missing = Object.keys(columns).filter((column) => !Object.hasOwn(localTable.columns, column));
    const required = Object.entries(localTable.columns).flatMap(([column, { isRequired }]) =>
      isRequired && !Object.hasOwn(columns, column) ? [column] : [],
    );
    return [
      ...(localTable.isUnlogged === true
        ? [`the table ${name} is unlogged here, so every failover or switchover empties it`]
        : []),
      ...missing.map((column) => `the column ${column} of ${name} is missing here`),
      ...required.map(
        (column) => `the column ${column} of ${name} must have a value here, and the publisher sends none`,
      ),
    ];
  });
}
