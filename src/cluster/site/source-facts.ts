/** What a supervisor finds out about a source. */
import type { StandbyLimit } from "../parameters/parameter-rules.ts";
import type { SourceHost, SourcePrimary } from "./following.ts";

/** A look ends within this time, whatever the hosts do. */
export const SOURCE_LOOK_MS_MAX = 9_000;

/** `hosts` are in the order in which they were asked for. */
export interface SourceLook {
  /** Of several the one with the newest timeline. */
  readonly primary: SourcePrimary | null;
  readonly hosts: readonly SourceHost[];
}

/** Settings that a clone takes from its source: they say what the data means, or what it needs. All others are this cluster's. */
export const CARRIED_SETTINGS = [
  "datestyle",
  "default_text_search_config",
  "intervalstyle",
  "lc_monetary",
  "lc_numeric",
  "lc_time",
  "log_timezone",
  "max_connections",
  "max_locks_per_transaction",
  "max_prepared_transactions",
  "max_replication_slots",
  "max_wal_senders",
  "max_worker_processes",
  "timezone",
  "track_commit_timestamp",
  "wal_level",
] as const;

/** What `pg_rewind` calls on the server that it copies from. */
export const REWIND_FUNCTIONS = [
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
] as const;

/** Of the source's primary, for the decision whether it can be followed. */
export interface SourceFacts {
  readonly major: number;
  /** This host has the programs of that major. */
  readonly hasPrograms: boolean;
  /** The directories of its tablespaces that this host cannot write. */
  readonly unwritable: readonly string[];
  readonly limits: Readonly<Record<StandbyLimit, number>>;
  /** The size of its WAL segments. Absent: the supervisor is of an older release. */
  readonly segmentMb?: number;
  /** It has data checksums or `wal_log_hints`. */
  readonly logsHints: boolean;
  /** The login's physical slot exists. Null: it names none. */
  readonly hasSlot: boolean | null;
  /** Null: the login gets into no database. */
  readonly catalog: SourceCatalog | null;
}

export interface SourceCatalog {
  /** The members' role, with LOGIN and REPLICATION. */
  readonly hasReplicator: boolean;
  /** `postgres`, with LOGIN. */
  readonly hasSuperuser: boolean;
  /** The login may call `REWIND_FUNCTIONS`. */
  readonly mayRewind: boolean;
  /** The directories of its tablespaces, but for those within its data. */
  readonly tablespaces: readonly string[];
  /** The names of the settings that its files change, as far as the login sees them. */
  readonly settings: readonly string[];
}
