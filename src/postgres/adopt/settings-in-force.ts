/** The parameters that a running server gives its sessions, whatever the one that asks has of its own. */

import type {
  ExistingParameter,
  ExistingServer,
  ExistingSetting,
} from "../../cluster/adopt/existing-server.ts";
import { textOf } from "../../cluster/adopt/settings.ts";
import { normalizeValue } from "../../cluster/parameters/parameter-value.ts";
import { isSameValue } from "../../cluster/parameters/shown-value.ts";

/** Where a server that is ours already is asked: what guacamole sets there is nobody's setting. */
const OUR_FILES = "'%.guacamole/(postgresql|wal-buffers).conf'";

/**
 * `reset_val`, because `setting` goes through a hook: it is 0 for keepalives on a Unix socket, and `(disabled)` for an `archive_command` that is
 * not used. Settings of applications are not in `pg_settings`: their names are in the files, or on the command line.
 *
 * @see https://www.postgresql.org/docs/current/view-pg-settings.html
 */
export const PARAMETERS_QUERY = `
  WITH files AS (
    SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting, sourcefile FROM pg_file_settings
    WHERE name IS NOT NULL AND sourcefile NOT SIMILAR TO ${OUR_FILES} ORDER BY lower(name), seqno DESC
  ), typed AS (
    SELECT DISTINCT ON (1) lower(replace(found[1], '-', '_')) AS name, found[2] AS setting
    FROM regexp_matches(coalesce(pg_read_file('postmaster.opts', 0, 1000000, true), ''), '"(?:--|-c ?)?(\\w[\\w.-]*)=([^"]*)"', 'g')
      WITH ORDINALITY AS options (found, place) ORDER BY 1, place DESC
  ), known AS (
    SELECT lower(name) AS name, reset_val AS setting, boot_val AS built_in, unit, vartype AS type, enumvals AS choices,
      CASE WHEN sourcefile SIMILAR TO ${OUR_FILES} THEN 'guacamole' ELSE source END AS source, sourcefile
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

/** An entry of the answer to `PARAMETERS_QUERY`. */
export interface ParameterRow extends ExistingParameter {
  readonly builtIn: string;
  readonly source: string;
  readonly file: string | null;
  /** What the files say now. Null: nothing. */
  readonly inFiles: string | null;
  /** The same for the command line. */
  readonly typed: string | null;
}

/** The session has a value of its own: only the files and the command line show the server's. */
const OF_THE_SESSION = new Set(["global", "database", "user", "database user", "client", "session"]);
/** The same where PostgreSQL has computed the value from theirs, or guacamole's file has another. */
const HIDING = new Set([...OF_THE_SESSION, "override", "guacamole"]);
const GIVEN = new Set(["command line", "environment variable"]);

/** What somebody has set, in the words of the files where those are in force; and all values. */
export function settingsInForce(
  rows: readonly ParameterRow[],
): Required<Pick<ExistingServer, "settings" | "parameters" | "pending">> {
  return {
    settings: rows.flatMap((row) => settingOf(row) ?? []),
    pending: rows.filter(isPending).map(({ name, inFiles }) => ({ name, value: inFiles ?? "" })),
    parameters: rows.map((row) => {
      const { name, unit, type, choices } = row;
      const text = row.typed ?? row.inFiles ?? row.builtIn;
      const setting = OF_THE_SESSION.has(row.source) ? (normalized(row, text) ?? text) : row.setting;
      return { name, setting, unit, type, choices };
    }),
  };
}

function settingOf(row: ParameterRow): ExistingSetting | null {
  const { name, source, file, inFiles, typed } = row;
  const running = textOf(row);
  if (GIVEN.has(source)) return { name, value: running, source: "command-line" };
  if (HIDING.has(source) && typed !== null) return { name, value: typed, source: "command-line" };
  const from = file?.endsWith("/postgresql.auto.conf") === true ? "alter-system" : "file";
  if (inFiles !== null && !isPending(row)) return { name, value: inFiles, source: from };
  return source === "configuration file" ? { name, value: running, source: from } : null;
}

/** The files have a value that waits for a reload or a restart, or that PostgreSQL refuses. */
function isPending(row: ParameterRow): boolean {
  const { source, inFiles } = row;
  if (inFiles === null || HIDING.has(source) || source === "command line") return false;
  return !isSameValue(normalized(row, inFiles) ?? inFiles, row);
}

/** Null: it is no value of this parameter. */
function normalized(row: ExistingParameter, text: string): string | null {
  const value = normalizeValue(text, { ...row, min: null, max: null });
  return value.ok ? value.value : null;
}
