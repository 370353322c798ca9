/**
 * The settings under which an owner's code runs in a load. They are read once, from the temporary copy, so the
 * load has the very values with which the copy was checked.
 */
import { quoteSqlLiteral } from "../quote-sql.ts";
import type { QueriedDatabase } from "./ask-catalog.ts";
import { LOAD_SCHEMA } from "./load-procedures.ts";

/** A row of the table `settings`. Of two with the same name, the one with the higher rank counts. */
export interface OwnerSetting extends Record<"owner" | "name" | "value", string> {
  readonly rank: number;
}

/**
 * PostgreSQL's settings that change what a function computes, and under which the transferred text still reads
 * back as it was written. That rules out `lc_monetary`, `array_nulls` and `xmloption`.
 */
const FORMAT_SETTINGS = [
  ...["datestyle", "intervalstyle", "timezone", "timezone_abbreviations", "lc_numeric", "lc_time"],
  ...["extra_float_digits", "bytea_output", "xmlbinary", "default_text_search_config"],
];

/**
 * Fills the copy's table `settings` with what a login of each owner gets: the server's values, and then those of
 * all roles, the database, the role, and the role in the database. A name with a dot is a custom setting. Where
 * the superuser's session hides the server's value, that is taken from the files. No view lists the server's custom
 * settings, so the load inherits those from the primary.
 */
export const READ_SETTINGS_SCRIPT = `
  WITH given (role, rank, name, value) AS (
    SELECT 0::oid, 0, lower(name), CASE WHEN source IN ('global', 'database', 'user', 'database user', 'client', 'session') THEN coalesce((
      SELECT setting FROM pg_file_settings AS file WHERE lower(file.name) = lower(own.name) ORDER BY seqno DESC LIMIT 1), boot_val) ELSE setting END
    FROM pg_settings AS own WHERE lower(name) = ANY ('{${FORMAT_SETTINGS}}')
    UNION ALL SELECT setrole, 1 + (setdatabase <> 0)::int + 2 * (setrole <> 0)::int, lower(split_part(setting, '=', 1)), substr(setting, strpos(setting, '=') + 1)
    FROM pg_db_role_setting, unnest(setconfig) AS setting WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))),
  usable AS MATERIALIZED (SELECT * FROM given WHERE CASE WHEN name = ANY ('{${FORMAT_SETTINGS}}') OR name ~ '[.]' AND name !~ '^guacamole[.]'
    THEN ${LOAD_SCHEMA}.try_setting(name, value) END)
  INSERT INTO ${LOAD_SCHEMA}.settings SELECT pg_get_userbyid(relowner), rank, name, value
  FROM (SELECT DISTINCT relowner FROM pg_class WHERE relkind = 'r') AS owners JOIN usable ON role IN (0, relowner);`;

/** Returns the settings that these roles have in the copy. */
export function settingsOf(copy: QueriedDatabase, owners: readonly string[]): Promise<OwnerSetting[]> {
  const names = [...new Set(owners)].map(quoteSqlLiteral);
  return copy.rows(`SELECT * FROM ${LOAD_SCHEMA}.settings WHERE owner = ANY (ARRAY[${names}]::name[])`);
}

/**
 * Returns the statements after which owners get these settings. A custom setting that one owner had stays behind
 * for the others as an empty one, so all are tried at the start, and the order of the tables does not matter.
 */
export function useSettingsScript(settings: readonly OwnerSetting[]): string {
  return `DELETE FROM ${LOAD_SCHEMA}.settings;
INSERT INTO ${LOAD_SCHEMA}.settings SELECT * FROM json_populate_recordset(NULL::${LOAD_SCHEMA}.settings, ${quoteSqlLiteral(JSON.stringify(settings))});
DO $$ BEGIN PERFORM ${LOAD_SCHEMA}.try_setting(name, value) FROM ${LOAD_SCHEMA}.settings; END $$;`;
}
