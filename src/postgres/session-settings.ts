/**
 * The settings of guacamole's SQL sessions. They ensure that nothing that users set in a file, for a role or
 * for a database can terminate these sessions, change what they read, or log them.
 */

/**
 * The settings that turn off all logging and tracking of statements and their durations, in the server and in
 * extensions, whether or not those are loaded.
 */
const NO_STATEMENT_LOGGING: Readonly<Record<string, string>> = {
  track_activities: "off",
  client_min_messages: "error",
  log_min_messages: "fatal",
  log_min_error_statement: "panic",
  log_statement: "none",
  log_min_duration_statement: "-1",
  log_min_duration_sample: "-1",
  log_transaction_sample_rate: "0",
  log_duration: "off",
  log_lock_waits: "off",
  log_temp_files: "-1",
  log_replication_commands: "off",
  log_parser_stats: "off",
  log_planner_stats: "off",
  log_executor_stats: "off",
  log_statement_stats: "off",
  debug_print_parse: "off",
  debug_print_rewritten: "off",
  debug_print_plan: "off",
  "pg_stat_statements.track": "none",
  "pg_stat_statements.track_utility": "off",
  "pgaudit.log": "none",
  "auto_explain.log_min_duration": "-1",
};

/** The settings that override whatever could terminate a session or change its results. */
const SAFE_SESSION_SETTINGS: Readonly<Record<string, string>> = {
  role: "none",
  // A user who may create functions in some schema must not be able to make the superuser call them.
  search_path: "pg_catalog",
  statement_timeout: "0",
  lock_timeout: "0",
  idle_session_timeout: "0",
  idle_in_transaction_session_timeout: "0",
  default_transaction_read_only: "off",
  // A hot standby refuses every query of a serializable transaction.
  default_transaction_isolation: "read committed",
  default_transaction_deferrable: "off",
  exit_on_error: "off",
  standard_conforming_strings: "on",
  datestyle: "ISO, MDY",
  // The planner overestimates queries on catalogs, so JIT would spend seconds compiling a query that runs in
  // milliseconds.
  jit: "off",
  max_parallel_workers_per_gather: "0",
};

/**
 * The setting that makes a backend that waits for a lock exit once guacamole has closed the connection.
 * Otherwise each abandoned query would occupy a connection.
 */
const DETECT_CLOSED_CLIENT: Readonly<Record<string, string>> = { client_connection_check_interval: "1000" };

/**
 * The options that keep a session from preloading libraries, which may no longer be installed. They are
 * passed as `options`, because the driver omits settings whose value is empty.
 */
const NO_PRELOAD_OPTIONS = "-c session_preload_libraries= -c local_preload_libraries=";

/** The first major version that has the settings in `SETTINGS_SINCE_17`. */
const MAJOR_17 = 17;
const SETTINGS_SINCE_17: Readonly<Record<string, string>> = {
  transaction_timeout: "0",
  event_triggers: "off",
};

/**
 * Returns the settings that a superuser session passes when it connects, so that not even its login depends
 * on what users have set.
 *
 * @param major the server's major version, or null if it is not known. A server refuses a session that names
 * a setting that it does not have.
 */
export function superuserSessionSettings(major: number | null): Readonly<Record<string, string>> {
  const newerSettings = major !== null && major >= MAJOR_17 ? SETTINGS_SINCE_17 : {};
  return {
    ...NO_STATEMENT_LOGGING,
    ...SAFE_SESSION_SETTINGS,
    ...DETECT_CLOSED_CLIENT,
    ...newerSettings,
    options: NO_PRELOAD_OPTIONS,
  };
}

/**
 * Returns the statement that turns event triggers on again in a superuser session, so that the users' event
 * triggers see what the session does. They are off at first, because the login must not depend on them.
 * Before PostgreSQL 17 the statement does nothing.
 */
export function enableEventTriggersStatement(major: number | null): string {
  return major !== null && major >= MAJOR_17 ? "SET event_triggers = on" : "SELECT";
}

/** Like `superuserSessionSettings`, for a role that may not change the settings that are reserved for superusers. */
export function nonSuperuserSessionSettings(major: number | null): Readonly<Record<string, string>> {
  return {
    ...SAFE_SESSION_SETTINGS,
    ...(major !== null && major >= MAJOR_17 ? { transaction_timeout: "0" } : {}),
  };
}

/**
 * Returns the settings for the superuser sessions of `psql` and other programs. Event triggers are off if the
 * major version is known to be 17 or later.
 */
export function programSessionSettings(major: number | null): Readonly<Record<string, string>> {
  return { ...SAFE_SESSION_SETTINGS, ...(major !== null && major >= MAJOR_17 ? SETTINGS_SINCE_17 : {}) };
}

/**
 * The settings for a session that reads a server's own settings. Each session setting hides the server's
 * value in `pg_settings`, so the list has only what is necessary.
 */
export const SETTINGS_READER_SESSION: Readonly<Record<string, string>> = {
  role: "none",
  search_path: "pg_catalog",
  statement_timeout: "0",
  default_transaction_read_only: "on",
  default_transaction_isolation: "read committed",
};

/** Renders settings as the value of `PGOPTIONS`. */
export function renderPgOptions(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `-c ${name}=${value.replaceAll(" ", "\\ ")}`)
    .join(" ");
}

/**
 * Two statements to send before a query, in the same message, to a server that guacamole may not manage. That
 * server may be too old to have `jit`. It may also be behind a pooler that refuses settings at login and
 * shares its sessions, so the settings last for only one transaction.
 */
export const FOREIGN_SERVER_PREAMBLE = `
  SELECT pg_catalog.set_config('search_path', 'pg_catalog', true);
  SELECT set_config(name, 'off', true) FROM pg_settings WHERE name = 'jit';`;
