/** Declared publications, subscriptions and logical replication slots of a database (`roadmap/0019-logical-replication.md`). */
import { quoteConninfoValue } from "../conninfo-value.ts";

/** The declaration of a publication. Without tables it publishes nothing yet. */
export interface PublicationSpec {
  /** Every table of the database, present and future. */
  readonly allTables?: boolean;
  /** Every table of these schemas, present and future. */
  readonly schemas?: readonly string[];
  /** By schema and table. */
  readonly tables?: Readonly<Record<string, Readonly<Record<string, PublishedTable>>>>;
  /** Absent: all of them. */
  readonly operations?: readonly PublishedOperation[];
  /** Changes of partitions are published as changes of the partitioned table. */
  readonly viaRoot?: boolean;
}

export interface PublishedTable {
  /** Absent: every column. */
  readonly columns?: readonly string[];
  /** An SQL condition. Absent: every row. */
  readonly where?: string;
}

export const PUBLISHED_OPERATIONS = ["insert", "update", "delete", "truncate"] as const;
export type PublishedOperation = (typeof PUBLISHED_OPERATIONS)[number];

/** The declaration of a subscription. */
export interface SubscriptionSpec {
  readonly source: SubscriptionSource;
  /** Stored as it is, because PostgreSQL needs it to connect. Absent: the publisher asks for none. */
  readonly password?: string;
  readonly publications: readonly string[];
  /** Absent: true. */
  readonly isEnabled?: boolean;
  /** Whether rows that exist when it is created are copied. Absent: true. */
  readonly copiesData?: boolean;
}

export interface SubscriptionSource {
  /** `host:port` of each server of the publisher; the one that takes writes counts. Absent: this cluster. */
  readonly hosts?: readonly string[];
  readonly database: string;
  /** Only with `hosts`. */
  readonly user?: string;
  /** Only with `hosts`. Absent: `require`. */
  readonly tls?: PublisherTls;
  /** Only with `verify-full`: the authorities, as a file on each host. Absent: those that the host trusts. */
  readonly caFile?: string;
}

/** As libpq's `sslmode`. */
export type PublisherTls = "disable" | "require" | "verify-full";

/** The declaration of a logical replication slot, for a consumer that creates none by itself. */
export interface LogicalSlotSpec {
  /** Absent: `pgoutput`. */
  readonly plugin?: string;
}

export const DEFAULT_PLUGIN = "pgoutput";

/** The error of a publisher that answers, but cannot read its publications now. */
export const PUBLISHER_LOCKED = "a published table is locked";

/** Where this server listens for programs on its own host. */
export interface OwnPlace {
  readonly socketDirectory: string;
  readonly port: number;
}

/** Marks in the database itself that a slot was created once, so that a lost one is not created again under its consumer. */
export function slotMark(slot: string): string {
  return `guacamole_slot_${slot}`;
}

/** Host and port of `10.0.0.1:5432` or `[fd00::1]:5432`. Without a port: 5432. */
export function splitHost(text: string): { readonly host: string; readonly port: number } {
  const [, address = text, port = "5432"] = /^(\[[^\]]+\]|[^:]+)(?::(\d+))?$/.exec(text) ?? [];
  return { host: address.replace(/^\[(.*)\]$/, "$1"), port: Number(port) };
}

/** The connection string that PostgreSQL stores with the subscription. */
export function sourceText({ source, password }: SubscriptionSpec, own: OwnPlace): string {
  const { hosts, database, user, tls = "require", caFile = "system" } = source;
  const fields: readonly (readonly [string, string])[] =
    hosts === undefined
      ? [
          ["host", own.socketDirectory],
          ["port", String(own.port)],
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
          // A publisher that has disappeared is noticed within seconds, and another one is asked.
          ["connect_timeout", "5"],
          ["keepalives_idle", "5"],
          ["keepalives_interval", "2"],
          ["keepalives_count", "3"],
          ["tcp_user_timeout", "10000"],
        ];
  return fields.map(([key, value]) => `${key}=${quoteConninfoValue(value)}`).join(" ");
}

/** What the primary says of logical replication. */
export interface ReplicationReport {
  /** Those that take connections. */
  readonly databases: readonly string[];
  readonly subscriptions: readonly SubscriptionState[];
}

export interface SubscriptionState {
  readonly database: string;
  readonly name: string;
  /** On the publisher. Absent: a primary of 0.3.0 reports it. */
  readonly slot?: string | null;
  readonly isRunning: boolean;
  readonly tables: number;
  readonly copying: number;
  /** By the publisher. Null: it does not answer, or does not have the slot. */
  readonly behindBytes: number | null;
  /** UTC. */
  readonly heardAt: string | null;
  readonly errors: number;
  /** Null: this version does not count them. */
  readonly conflicts: number | null;
}

/** A table with the types of its columns. */
export interface TableForm {
  readonly schema: string;
  readonly table: string;
  readonly columns: Readonly<Record<string, ColumnForm>>;
  /** It, or one of its partitions. */
  readonly isUnlogged?: boolean;
  /** The columns of each unique index that covers every row. */
  readonly keys?: readonly (readonly string[])[];
}

export interface ColumnForm {
  readonly type: string;
  /** A row without it is refused. */
  readonly isRequired: boolean;
}

/** Why rows of published tables could not be stored here, one phrase each. */
export function whyNotStored(published: readonly TableForm[], here: readonly TableForm[]): readonly string[] {
  const byName = new Map(here.map((each) => [JSON.stringify([each.schema, each.table]), each]));
  return published.flatMap(({ schema, table, columns }): readonly string[] => {
    const name = `${schema}.${table}`;
    const own = byName.get(JSON.stringify([schema, table]));
    if (own === undefined) return [`the table ${name} is missing here`];
    const missing = Object.keys(columns).filter((column) => !Object.hasOwn(own.columns, column));
    const required = Object.entries(own.columns).flatMap(([column, { isRequired }]) =>
      isRequired && !Object.hasOwn(columns, column) ? [column] : [],
    );
    return [
      ...(own.isUnlogged === true
        ? [`the table ${name} is unlogged here, so every failover or switchover empties it`]
        : []),
      ...missing.map((column) => `the column ${column} of ${name} is missing here`),
      ...required.map(
        (column) => `the column ${column} of ${name} must have a value here, and the publisher sends none`,
      ),
    ];
  });
}
