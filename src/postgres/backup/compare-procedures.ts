/**
 * The SQL procedures with which a load judges what it has computed. The copy cannot foresee that, because a
 * function may read a table that the load has not filled yet, or call one that has been replaced since.
 */
import { LISTING_SETTING, LOAD_SCHEMA } from "./load-procedures.ts";

/** The procedures that both the copy and the cluster need. */
export const HASH_PROCEDURES = `
CREATE FUNCTION ${LOAD_SCHEMA}.require_same(is_same boolean) RETURNS void LANGUAGE plpgsql AS $$
BEGIN IF NOT is_same THEN RAISE SQLSTATE 'GU004'; END IF; END $$;

-- The formats are fixed, so that the owner's settings neither round a value nor change its text.
CREATE FUNCTION ${LOAD_SCHEMA}.hash_row(content record) RETURNS bigint LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
  SET extra_float_digits = 3 SET datestyle = 'ISO' SET intervalstyle = 'postgres' SET timezone = 'UTC' SET bytea_output = 'hex'
  AS 'BEGIN RETURN hashtextextended(content::text, 0); END';

-- Returns the expression that hashes what a row of the table stores. An inheriting table can come back with its columns in another order.
CREATE FUNCTION ${LOAD_SCHEMA}.row_hash_of(target regclass) RETURNS text LANGUAGE sql AS $$
  SELECT format('${LOAD_SCHEMA}.hash_row(ROW(%s))', string_agg(quote_ident(attname), ', ' ORDER BY attname))
  FROM pg_attribute WHERE attrelid = target AND attnum > 0 AND NOT attisdropped AND attgenerated <> 'v' $$;`;

export const COMPARE_PROCEDURES = `${HASH_PROCEDURES}

CREATE UNLOGGED TABLE ${LOAD_SCHEMA}.unfilled (relation regclass PRIMARY KEY, first_scans jsonb);

-- Returns how often this session has scanned each table that still lacks its rows. An insertion itself scans the indexes
-- of exclusion constraints, so those count only once a query has locked them.
CREATE FUNCTION ${LOAD_SCHEMA}.scans_of_unfilled() RETURNS jsonb LANGUAGE sql AS $$
  SELECT jsonb_object_agg(relation, pg_stat_get_xact_numscans(relation) + (
    SELECT coalesce(sum(pg_stat_get_xact_numscans(indexrelid)), 0) FROM pg_index WHERE indrelid = unfilled.relation AND (NOT indisexclusion
      OR indexrelid IN (SELECT held.relation FROM pg_locks AS held WHERE pid = pg_backend_pid() AND mode = 'AccessShareLock'))))
  FROM ${LOAD_SCHEMA}.unfilled $$;

-- Inserts a table's rows, and fails if their hashes do not add up to the old sum. An index's entries cannot be read back,
-- and a rebuild would block the table's readers. So a table with a user's function in an index must not read an unfilled one.
CREATE PROCEDURE ${LOAD_SCHEMA}.fill_table(target regclass, staged regclass, old_hash numeric) LANGUAGE plpgsql SET track_counts = on AS $$
DECLARE hint text := 'Repair by hand from the side tables or the dump.'; read_early text; scans jsonb;
BEGIN
  -- The scans count from the first table on, because its functions can make PostgreSQL compute and keep a constant of a later table's index.
  IF (SELECT first_scans IS NULL FROM ${LOAD_SCHEMA}.unfilled WHERE relation = target) THEN
    scans := ${LOAD_SCHEMA}.scans_of_unfilled();
    UPDATE ${LOAD_SCHEMA}.unfilled SET first_scans = scans -> relation::text;
  END IF;
  CALL ${LOAD_SCHEMA}.insert_rows(target, staged, old_hash => old_hash);
  IF NOT current_setting('${LISTING_SETTING}')::boolean
    AND EXISTS (SELECT FROM ${LOAD_SCHEMA}.computed_in(target) WHERE index IS NOT NULL AND cardinality(functions) > 0) THEN
    scans := ${LOAD_SCHEMA}.scans_of_unfilled();
    SELECT string_agg(relation::text, ', ' ORDER BY relation::text) INTO read_early
    FROM ${LOAD_SCHEMA}.unfilled WHERE scans -> relation::text <> first_scans;
  END IF;
  IF read_early IS NOT NULL THEN
    RAISE 'an index of % could get other values, because a function has read % before its rows were back', target, read_early USING HINT = hint;
  END IF;
  DELETE FROM ${LOAD_SCHEMA}.unfilled WHERE relation = target;
EXCEPTION WHEN SQLSTATE 'GU004' THEN
  RAISE 'a generated column of % would get other values than it had', target USING HINT = hint,
    DETAIL = 'Its expression has changed, or depends on a setting, a function or a table that is not as it was when the rows were written.';
END $$;`;
