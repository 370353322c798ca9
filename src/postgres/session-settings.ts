/**
 * The settings of guacamole's sessions. Whatever people set in files, for a role or for a database does not end these sessions, change
 * what they read, or log them.
 */

/** What writes statements down, or how long they took: the server, and extensions that are loaded or not. */
const UNSEEN: Readonly<Record<string, string>> = {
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

/** What would end a session, or have it answer with something else. */
const UNHARMED: Readonly<Record<string, string>> = {
  role: "none",
  // Whoever may make functions in a schema must not have them called by the superuser.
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
  // The planner overestimates queries of catalogs, and compiles for seconds what runs in milliseconds.
  jit: "off",
  max_parallel_workers_per_gather: "0",
};

/** A query that waits for a lock ends when we have given it up. Otherwise each would keep a connection. */
const NOT_LEFT_BEHIND: Readonly<Record<string, string>> = { client_connection_check_interval: "1000" };

/** Libraries that a session would load, and may be gone. The driver leaves out what is empty, so they go as options. */
const NOTHING_LOADED = "-c session_preload_libraries= -c local_preload_libraries=";

/** The first major that has the settings below. */
const TIMED_MAJOR = 17;
const SINCE_17: Readonly<Record<string, string>> = { transaction_timeout: "0", event_triggers: "off" };

/**
 * Settings that the superuser's session has from its very beginning, so that not even its login depends on others.
 *
 * @param major null: not known. A server refuses a session that names what it does not have.
 */
export function superuserSession(major: number | null): Readonly<Record<string, string>> {
  const newer = major !== null && major >= TIMED_MAJOR ? SINCE_17 : {};
  return { ...UNSEEN, ...UNHARMED, ...NOT_LEFT_BEHIND, ...newer, options: NOTHING_LOADED };
}

/** After it people's own event triggers see what is done in a session of the superuser, which its login needs none of. */
export function eventsSeen(major: number | null): string {
  return major !== null && major >= TIMED_MAJOR ? "SET event_triggers = on" : "SELECT";
}

/** As above, for a role that may not change what is the superuser's. */
export function plainSession(major: number | null): Readonly<Record<string, string>> {
  return { ...UNHARMED, ...(major !== null && major >= TIMED_MAJOR ? { transaction_timeout: "0" } : {}) };
}

/** For the superuser's sessions of `psql` and other programs. No event trigger fires where the major is known. */
export function programSession(major: number | null): Readonly<Record<string, string>> {
  return { ...UNHARMED, ...(major !== null && major >= TIMED_MAJOR ? SINCE_17 : {}) };
}

/** For reading a server's own settings. Each setting of the session hides the server's in `pg_settings`, so it has only those that it needs. */
export const READING_SESSION: Readonly<Record<string, string>> = {
  role: "none",
  search_path: "pg_catalog",
  statement_timeout: "0",
  default_transaction_read_only: "on",
  default_transaction_isolation: "read committed",
};

/** As the value of `PGOPTIONS`. */
export function renderOptions(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `-c ${name}=${value.replaceAll(" ", "\\ ")}`)
    .join(" ");
}

/**
 * Two statements to send before a query, in the same message, to a server that may be somebody else's. It may be too old to have `jit`,
 * or behind a pooler that refuses settings at login and shares its sessions. So they last for one transaction.
 */
export const GUEST_STATEMENTS = `
  SELECT pg_catalog.set_config('search_path', 'pg_catalog', true);
  SELECT set_config(name, 'off', true) FROM pg_settings WHERE name = 'jit';`;
