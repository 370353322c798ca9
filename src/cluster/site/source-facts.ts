/** Defines what a supervisor finds out about the source of a standby cluster. */
import type { StandbyLimit } from "../parameters/parameter-rules.ts";
import type { SourceHost, SourcePrimary } from "./standby-cluster.ts";

/** A probe of the source finishes within this time, whatever the hosts do. */
export const SOURCE_PROBE_MS_MAX = 9_000;

/** The result of probing all hosts of a source. `hosts` has the same order as in the request. */
export interface SourceProbeResult {
  /** The source's primary. If several hosts accept writes, the one with the newest timeline. */
  readonly primary: SourcePrimary | null;
  readonly hosts: readonly SourceHost[];
}

/**
 * The settings that a clone copies from its source, because they determine what the data means or what it
 * needs. All other settings come from this cluster.
 */
export const SETTINGS_COPIED_FROM_SOURCE = [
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

/** The functions that `pg_rewind` calls on its source server. */
export const REWIND_FUNCTIONS = [
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
] as const;

/** The facts about the source's primary that decide whether this cluster can replicate from it. */
export interface SourceFacts {
  readonly major: number;
  /** True if this host has the PostgreSQL binaries of the source's major version. */
  readonly hasPrograms: boolean;
  /** The directories of the source's tablespaces that this host cannot write. */
  readonly unwritable: readonly string[];
  readonly limits: Readonly<Record<StandbyLimit, number>>;
  /** The size of the source's WAL segments. Absent if the source's answer is not understood. */
  readonly segmentMb?: number;
  /** True if the source has data checksums or `wal_log_hints`, one of which `pg_rewind` needs. */
  readonly logsHints: boolean;
  /** Whether the login's physical replication slot exists. Null if the login names no slot. */
  readonly hasSlot: boolean | null;
  /** What SQL queries on the source found. Null if the login cannot connect to any database. */
  readonly catalog: SourceCatalog | null;
}

export interface SourceCatalog {
  /** True if the members' replication role exists, with LOGIN and REPLICATION. */
  readonly hasReplicator: boolean;
  /** True if the superuser `postgres` exists, with LOGIN. */
  readonly hasSuperuser: boolean;
  /** True if the login may call `REWIND_FUNCTIONS`. */
  readonly mayRewind: boolean;
  /** The directories of the source's tablespaces, except those inside its data directory. */
  readonly tablespaces: readonly string[];
  /**
   * The names of the settings that the source's configuration files or command line change, as far as the
   * login may see them.
   */
  readonly settings: readonly string[];
}
