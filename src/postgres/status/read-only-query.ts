/** Reads whether the sessions of applications start read-only (`cluster/status/read-only.ts`). */
import { READ_ONLY_PARAMETER } from "../../cluster/status/read-only.ts";

const OVERRIDES_MAX = 50;

/** Matches the beginning of a true value. PostgreSQL also accepts every prefix of "true" and "yes". */
const TRUE_PATTERN = "(on|t|y|1)";

/**
 * Removes `default_transaction_read_only` from a session's login settings, because a value that is given at
 * login would hide the server's value.
 */
export function withoutReadOnlySetting(
  settings: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(settings).filter(([name]) => name !== READ_ONLY_PARAMETER));
}

/**
 * An SQL expression that gives `ReadOnlyDefaults` as JSON, or null if nothing makes sessions read-only. If
 * this session's role or database has a separate setting, the server's value is hidden, and the configuration
 * files are read instead.
 */
export const READ_ONLY_DEFAULTS = `(
  WITH lines AS MATERIALIZED (
    SELECT setrole, setdatabase, line ~* '=${TRUE_PATTERN}' AS is_on
    FROM pg_db_role_setting CROSS JOIN unnest(setconfig) AS line WHERE line ~* '^${READ_ONLY_PARAMETER}='
  ), found AS MATERIALIZED (
    SELECT
      CASE WHEN current_setting('${READ_ONLY_PARAMETER}')::boolean OR EXISTS (SELECT FROM lines) THEN (
        SELECT CASE
          WHEN source IN ('database', 'user', 'database user') THEN (
            SELECT CASE WHEN file.setting ~* '^${TRUE_PATTERN}' THEN file.sourcefile END FROM pg_file_settings AS file
            WHERE lower(file.name) = '${READ_ONLY_PARAMETER}' ORDER BY seqno DESC LIMIT 1)
          WHEN source <> 'global' AND setting = 'on' THEN coalesce(sourcefile, '')
        END FROM pg_settings WHERE name = '${READ_ONLY_PARAMETER}'
      ) END AS file,
      (SELECT json_agg(named) FROM (
        SELECT rolname AS role, datname AS database FROM lines
          LEFT JOIN pg_roles ON pg_roles.oid = setrole
          LEFT JOIN pg_database ON pg_database.oid = setdatabase
        WHERE is_on AND NOT pg_is_in_recovery()
          AND coalesce(rolcanlogin, true) AND coalesce(datallowconn AND datconnlimit <> -2, true)
        ORDER BY rolname NULLS FIRST, datname NULLS FIRST LIMIT ${OVERRIDES_MAX}) AS named) AS overrides
  )
  SELECT json_build_object('file', file, 'overrides', coalesce(overrides, '[]'))
  FROM found WHERE file IS NOT NULL OR overrides IS NOT NULL)`;
