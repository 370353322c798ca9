/**
 * The rules for who may set a PostgreSQL parameter and in which layer. They depend on the parameter's name,
 * and in a few cases on its value.
 */
import { ownProperty } from "../../base/records.ts";
import { normalizeValue } from "./parameter-value.ts";
import type { ServerSetting } from "./server-settings.ts";
import { namesInSetting } from "./setting-list.ts";

/**
 * The parameters that guacamole manages itself, each with a hint that says why, or where to configure the
 * same thing instead. A test checks this list against what `postgres/parameters/render-config.ts` writes.
 */
const MANAGED_PARAMETER_HINTS: Readonly<Record<string, string>> = {
  synchronous_standby_names:
    "'guacamole topology set --synchronous-standbys N' sets how many standbys a commit waits for",
  synchronous_commit:
    "it is always on for the server, and the replication mode decides whether commits wait for standbys. A session or a role can use another value: 'guacamole role set ROLE --set synchronous_commit=remote_apply'",
  primary_conninfo:
    "standbys are pointed to the primary automatically; 'guacamole switchover' changes the primary",
  primary_slot_name: "standbys are pointed to the primary automatically",
  synchronized_standby_slots: "with wal_level = logical, logical consumers wait for the synchronous standbys",
  sync_replication_slots:
    "with wal_level = logical, standbys copy the logical slots that have failover = true",
  recovery_min_apply_delay: "'guacamole topology set --apply-delay' sets it for one member",
  listen_addresses: "it is set on each host: [postgres] listen in guacamole.toml",
  port: "it is set on each host: [postgres] listen in guacamole.toml",
  unix_socket_directories: "it is set on each host: [postgres] socket-dir in guacamole.toml",
  data_directory: "it is set on each host: [postgres] data-dir in guacamole.toml",
  cluster_name: "it is the member's name",
  config_file: "guacamole writes it",
  hba_file: "guacamole writes it",
  ident_file: "guacamole writes it",
  ssl: "it is always on, because members authenticate each other by certificate",
  ssl_ca_file: "add your own CAs on each host: [postgres] client-ca-file in guacamole.toml",
  ssl_cert_file: "it is set on each host: [postgres] certificate-file in guacamole.toml",
  ssl_key_file: "it is set on each host: [postgres] key-file in guacamole.toml",
  ssl_crl_file: "'guacamole role certificate revoke' sets which certificates are refused",
  ssl_crl_dir: "'guacamole role certificate revoke' sets which certificates are refused",
  hot_standby: "it is always on, because every server starts as a readable standby",
  fsync: "it is always on, so that no acknowledged commit is lost",
  full_page_writes: "it is always on, so that no acknowledged commit is lost",
  wal_log_hints: "it is always on, because pg_rewind needs it",
  restart_after_crash: "a crashed primary must not accept writes until it is chosen as the primary again",
  promote_trigger_file: "only guacamole promotes a standby",
  wal_receiver_status_interval: "failure detection depends on it",
  wal_receiver_timeout: "failure detection depends on it",
  wal_sender_timeout: "failure detection depends on it",
  wal_sender_shutdown_timeout: "a primary that stops must first send its last WAL to the standbys",
  wal_retrieve_retry_interval: "failure detection depends on it",
  wal_receiver_create_temp_slot: "standbys need no replication slots",
  recovery_target_timeline: "standbys always follow the newest timeline",
};

/**
 * The managed parameters that have the same value on every host, in every role and in every replication mode,
 * with that value as `pg_settings` shows it. A test checks this list against what
 * `postgres/parameters/render-config.ts` writes.
 */
export const FIXED_PARAMETERS: readonly (Pick<ServerSetting, "type" | "unit"> & {
  value: string;
  names: string[];
})[] = [
  { type: "bool", unit: null, value: "on", names: ["fsync", "full_page_writes", "synchronous_commit"] },
  { type: "bool", unit: null, value: "on", names: ["hot_standby", "ssl", "wal_log_hints"] },
  { type: "bool", unit: null, value: "off", names: ["restart_after_crash", "wal_receiver_create_temp_slot"] },
  { type: "string", unit: null, value: "latest", names: ["recovery_target_timeline"] },
  { type: "integer", unit: "s", value: "1", names: ["wal_receiver_status_interval"] },
  { type: "integer", unit: "ms", value: "60000", names: ["wal_sender_timeout"] },
];

/** Checks whether guacamole always gives the parameter this value, however the value is spelled. */
export function isFixedValue(name: string, text: string): boolean {
  const fixed = FIXED_PARAMETERS.find(({ names }) => names.includes(name));
  const normalized = fixed && normalizeValue(text, { ...fixed, min: null, max: null, choices: null });
  return normalized?.ok === true && normalized.value === fixed?.value;
}

/**
 * Managed parameters that stored and exported specs can contain. Such a spec must apply, so their values are
 * accepted and stored, but have no effect.
 */
export const FORMERLY_SETTABLE: ReadonlySet<string> = new Set([
  "sync_replication_slots",
  "synchronized_standby_slots",
  "wal_sender_shutdown_timeout",
]);

/**
 * Matches the `recovery_target` parameters. A standby with one of them would stop its replay at that target.
 */
const RECOVERY_TARGET = /^recovery_target(_|$)/;

/**
 * Returns the hint for a parameter that guacamole manages, which says why, or where to configure the same
 * thing instead. Returns null if users may set the parameter.
 */
export function whyManagedByGuacamole(name: string): string | null {
  return (
    ownProperty(MANAGED_PARAMETER_HINTS, name) ??
    (RECOVERY_TARGET.test(name) ? "standbys always replay all WAL" : null)
  );
}

/**
 * guacamole runs `restore_command` itself, to fetch WAL from the archive. PostgreSQL gets an empty
 * `restore_command`, except on delayed standbys. A standby that fetches WAL from an archive could otherwise
 * continue to do so after it has promised, during a failover, to accept no more of the old primary's WAL (its
 * pledge, `roadmap/0002-failover.md`).
 */
export const RESTORE_COMMAND_PARAMETER = "restore_command";

/** The two commands that contain the location of the archive. */
export const ARCHIVE_COMMANDS: readonly string[] = ["archive_command", RESTORE_COMMAND_PARAMETER];

/** The parameters of WAL archiving. Only `admin` may change them, and `--keep-archive` retains them. */
export const ARCHIVE_PARAMETERS: readonly string[] = [
  ...ARCHIVE_COMMANDS,
  "archive_library",
  "archive_mode",
  "archive_timeout",
];

/**
 * The parameters that only `admin` may change, because they can stop archiving, run programs, load code, open
 * arbitrary files, hide corruption, or lock the member out.
 */
const ADMIN_ONLY_PARAMETERS: ReadonlySet<string> = new Set([
  ...ARCHIVE_PARAMETERS,
  "allow_system_table_mods",
  "archive_cleanup_command",
  "data_sync_retry",
  "dynamic_library_path",
  "extension_control_path",
  "extension_destdir",
  "external_pid_file",
  "hosts_file",
  "ignore_checksum_failure",
  "ignore_invalid_pages",
  "ignore_system_indexes",
  "jit_provider",
  "krb_server_keyfile",
  "lo_compat_privileges",
  "log_directory",
  "log_file_mode",
  "log_filename",
  "recovery_end_command",
  "session_replication_role",
  "ssl_dh_params_file",
  "ssl_passphrase_command",
  "ssl_passphrase_command_supports_reload",
  "ssl_sni",
  "unix_socket_group",
  "unix_socket_permissions",
  "zero_damaged_pages",
]);

/**
 * Matches every parameter that names a library or a list of libraries, also in future major versions of
 * PostgreSQL.
 */
const LIBRARY_PARAMETER = /_librar(?:y|ies)$/;

/**
 * The parameters that change how PostgreSQL interprets the SQL that a superuser sends. With another value, a
 * quoted string may end early, or a condition may become true.
 */
const SQL_PARSING_PARAMETERS: ReadonlySet<string> = new Set([
  "array_nulls",
  "backslash_quote",
  "standard_conforming_strings",
  "transform_null_equals",
]);

/**
 * Matches the encodings in which a backslash can be the second byte of a character, by all of their names,
 * written without punctuation.
 */
const BACKSLASH_HIDING_ENCODING =
  /^(?:sjis|shiftjis(?:2004)?|mskanji|big5|gbk|gb18030|uhc|johab|win(?:dows)?9(?:32|36|49|50))$/;

/**
 * Matches the parameters of extensions whose names suggest that they run programs, load code or open files,
 * like those in `ADMIN_ONLY_PARAMETERS`.
 */
const ADMIN_ONLY_EXTENSION_PARAMETER =
  /\..*(?:command|program|script|librar(?:y|ies)|lib\w*_location|vmoptions|allowlist|on_init|on_\w+_init|start_proc|init_proc|(?:archive|log)_directory|log_filename|datapath)$/;

/** Checks whether only `admin` may change the parameter, or set it to this value. */
export function isAdminOnly(name: string, value: string | null = null): boolean {
  if (
    ADMIN_ONLY_PARAMETERS.has(name) ||
    SQL_PARSING_PARAMETERS.has(name) ||
    LIBRARY_PARAMETER.test(name) ||
    ADMIN_ONLY_EXTENSION_PARAMETER.test(name)
  )
    return true;
  return value !== null && (shadowsPgCatalog(name, value) || isBackslashHidingEncoding(name, value));
}

function isBackslashHidingEncoding(name: string, value: string): boolean {
  return (
    name === "client_encoding" &&
    BACKSLASH_HIDING_ENCODING.test(value.toLowerCase().replace(/[^a-z0-9]/g, ""))
  );
}

/**
 * Checks whether a `search_path` puts a schema before `pg_catalog`. Functions in that schema would override
 * PostgreSQL's own, and a superuser's next query would run them.
 */
function shadowsPgCatalog(name: string, value: string): boolean {
  return name === "search_path" && (namesInSetting(name, value) ?? []).indexOf("pg_catalog") > 0;
}

/**
 * The "standby limits": the parameters, such as `max_connections`, that must be at least as high on a standby
 * as they were on its primary, or the standby refuses to start. They concern the primary too, because
 * guacamole starts every server as a standby.
 */
export const STANDBY_LIMITS = [
  "max_connections",
  "max_locks_per_transaction",
  "max_prepared_transactions",
  "max_wal_senders",
  "max_worker_processes",
] as const;

export type StandbyLimit = (typeof STANDBY_LIMITS)[number];

/**
 * The advice for a host with too little memory. Every server starts as a standby, so it starts with the standby
 * limits that its control file records, and only a primary can record lower ones.
 */
export const LOWERED_LIMIT_ADVICE =
  "Lowering max_connections, max_locks_per_transaction or a similar limit frees no memory at this start, because recovery needs the old value. If a lower shared_buffers is not enough, lower the limit, give the hosts more memory until PostgreSQL runs, and then run 'guacamole restart --pending-only'. After that, the memory can go.";

/** Checks whether this is a parameter whose value must not be lower on a standby than on its primary. */
export function isStandbyLimit(name: string): name is StandbyLimit {
  return (STANDBY_LIMITS as readonly string[]).includes(name);
}

/**
 * The lowest `max_wal_senders`. A lower value is refused in the spec, and is raised if a server's own files
 * set it. With 0, PostgreSQL ignores `synchronous_standby_names`, and acknowledges every commit without a
 * standby (`SyncRepRequested()` in `syncrep.h`). Each standby needs one WAL sender, and each clone needs two.
 */
export const WAL_SENDERS_MIN = 10;
