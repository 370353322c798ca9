/**
 * Reads the server-wide parameter values of a running server, even where the querying session has different
 * values.
 */

import type {
  ExistingParameter,
  ExistingServer,
  ExistingSetting,
} from "../../cluster/adopt/existing-server.ts";
import { configTextOf } from "../../cluster/adopt/settings.ts";
import { normalizeValue } from "../../cluster/parameters/parameter-value.ts";
import { isSameValue } from "../../cluster/parameters/shown-value.ts";

/**
 * The pattern of guacamole's own configuration files. They exist if the server is already managed, and their
 * values are not the operator's settings.
 */
const GUACAMOLE_FILES_PATTERN = "'%.guacamole/(postgresql|wal-buffers).conf'";

/**
 * Returns all parameters with their sources, as one JSON array.
 *
 * It reads `reset_val`, because `setting` goes through a show hook: `setting` is 0 for the keepalive
 * parameters on a Unix socket, and `(disabled)` for an unused `archive_command`. Custom parameters of
 * applications are not in `pg_settings`, so their names are taken from the files and the command line.
 *
 * @see https://www.postgresql.org/docs/current/view-pg-settings.html
 */
export const PARAMETERS_QUERY = `
  WITH files AS (
    SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting, sourcefile FROM pg_file_settings
    WHERE name IS NOT NULL AND sourcefile NOT SIMILAR TO ${GUACAMOLE_FILES_PATTERN} ORDER BY lower(name), seqno DESC
  ), typed AS (
    SELECT DISTINCT ON (1) lower(replace(found[1], '-', '_')) AS name, found[2] AS setting
    FROM regexp_matches(coalesce(pg_read_file('postmaster.opts', 0, 1000000, true), ''), '"(?:--|-c ?)?(\\w[\\w.-]*)=([^"]*)"', 'g')
      WITH ORDINALITY AS options (found, place) ORDER BY 1, place DESC
  ), known AS (
    SELECT lower(name) AS name, reset_val AS setting, boot_val AS built_in, unit, vartype AS type, enumvals AS choices,
      CASE WHEN sourcefile SIMILAR TO ${GUACAMOLE_FILES_PATTERN} THEN 'guacamole' ELSE source END AS source, sourcefile
    FROM pg_settings WHERE context <> 'internal'
  ), of_applications AS (
    SELECT name, current_setting(name, true), '', NULL, 'string', NULL::text[], CASE
        WHEN EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS said WHERE lower(split_part(said, '=', 1)) = name) THEN 'user'
        WHEN name IN (SELECT name FROM typed) THEN 'command line'
        WHEN current_setting(name, true) IS NULL THEN 'default'
        ELSE 'configuration file' END, NULL
    FROM (SELECT name FROM files UNION SELECT name FROM typed) AS names
    WHERE name LIKE '%.%' AND name NOT IN (SELECT lower(name) FROM pg_settings)
  )
  SELECT json_agg(json_build_object('name', name, 'setting', coalesce(every.setting, ''), 'builtIn', coalesce(built_in, ''), 'unit', unit,
    'type', type, 'choices', choices, 'source', source, 'file', coalesce(files.sourcefile, every.sourcefile), 'inFiles', files.setting,
    'typed', typed.setting) ORDER BY name)
  FROM (TABLE known UNION ALL TABLE of_applications) AS every LEFT JOIN files USING (name) LEFT JOIN typed USING (name)`;

/** An element of the result of `PARAMETERS_QUERY`. */
export interface ParameterRow extends ExistingParameter {
  /** PostgreSQL's built-in default, `boot_val`. */
  readonly builtIn: string;
  readonly source: string;
  readonly file: string | null;
  /** The value that the configuration files have at present. Null if they do not set the parameter. */
  readonly inFiles: string | null;
  /** The value on the server's command line. Null if the command line does not set the parameter. */
  readonly typed: string | null;
}

/**
 * With these sources in `pg_settings`, the session has its own value, and only the files and the command line
 * show the server's.
 */
const SESSION_SOURCES = new Set(["global", "database", "user", "database user", "client", "session"]);
/**
 * With these sources, `pg_settings` hides the configured value: the session has its own, PostgreSQL has
 * computed one from the configured value, or guacamole's file overrides it.
 */
const SOURCES_HIDING_CONFIGURED_VALUE = new Set([...SESSION_SOURCES, "override", "guacamole"]);
const STARTUP_SOURCES = new Set(["command line", "environment variable"]);

/**
 * Returns the settings that somebody has configured, the values in the files that are not in effect, and the
 * values of all parameters. A setting is spelled as in the files if their value is in effect.
 */
export function settingsInForce(
  rows: readonly ParameterRow[],
): Required<Pick<ExistingServer, "settings" | "parameters" | "pending">> {
  return {
    settings: rows.flatMap((row) => settingOf(row) ?? []),
    pending: rows.filter(isPending).map(({ name, inFiles }) => ({ name, value: inFiles ?? "" })),
    parameters: rows.map((row) => {
      const { name, unit, type, choices } = row;
      const text = row.typed ?? row.inFiles ?? row.builtIn;
      const setting = SESSION_SOURCES.has(row.source)
        ? (normalizeSettingValue(row, text) ?? text)
        : row.setting;
      return { name, setting, unit, type, choices };
    }),
  };
}

function settingOf(row: ParameterRow): ExistingSetting | null {
  const { name, source, file, inFiles, typed } = row;
  const runningValue = configTextOf(row);
  if (STARTUP_SOURCES.has(source)) return { name, value: runningValue, source: "command-line" };
  if (SOURCES_HIDING_CONFIGURED_VALUE.has(source) && typed !== null)
    return { name, value: typed, source: "command-line" };
  const fileSource = file?.endsWith("/postgresql.auto.conf") === true ? "alter-system" : "file";
  if (inFiles !== null && !isPending(row)) return { name, value: inFiles, source: fileSource };
  return source === "configuration file" ? { name, value: runningValue, source: fileSource } : null;
}

/** Checks whether the files have a value that waits for a reload or a restart, or that PostgreSQL rejects. */
function isPending(row: ParameterRow): boolean {
  const { source, inFiles } = row;
  if (inFiles === null || SOURCES_HIDING_CONFIGURED_VALUE.has(source) || source === "command line")
    return false;
  return !isSameValue(normalizeSettingValue(row, inFiles) ?? inFiles, row);
}

/**
 * Returns the value as `pg_settings` would show it, or null if the text is not a valid value of this
 * parameter.
 */
function normalizeSettingValue(row: ExistingParameter, text: string): string | null {
  const value = normalizeValue(text, { ...row, min: null, max: null });
  return value.ok ? value.value : null;
}
