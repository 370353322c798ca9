/** The SQL procedures that find the users' code which a load runs. */
import { fingerprintOf, LOAD_SCHEMA } from "./load-procedures.ts";

/** Objects with a lower OID were created by `initdb`. */
export const FIRST_NORMAL_OID = 16_384;

/** An SQL condition for a row of `pg_proc` whose source is read under its caller's search path. */
export const IS_PATHLESS = `pronamespace <> 'pg_catalog'::regnamespace AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal'))
    AND NOT EXISTS (SELECT FROM unnest(proconfig) AS setting WHERE starts_with(setting, 'search_path='))`;

export const CODE_PROCEDURES = `
-- Returns the code that these objects can run, and that a user may have written: the functions
-- that are not in C, and those that a domain's check calls unless they are immutable, because query_to_xml runs any query.
CREATE FUNCTION ${LOAD_SCHEMA}.code_behind(catalogs oid[], objects oid[]) RETURNS SETOF regprocedure LANGUAGE sql AS $$
  WITH RECURSIVE reached (catalog, object) AS (
    SELECT * FROM unnest(catalogs, objects)
    UNION SELECT next.* FROM reached, LATERAL (
      SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid) = (catalog, object)
      UNION ALL SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = (catalog, object) AND (classid = 'pg_statistic_ext'::regclass
        OR catalog = 'pg_type'::regclass AND (deptype <> 'n' OR classid = 'pg_cast'::regclass))) AS next)
  SELECT pg_proc.oid FROM reached JOIN pg_proc ON (tableoid, oid) = (catalog, object) JOIN pg_language ON pg_language.oid = prolang WHERE lanname NOT IN ('c', 'internal')
  UNION SELECT pg_proc.oid FROM reached JOIN pg_constraint ON (tableoid, oid) = (catalog, object),
    regexp_matches(conbin::text, 'funcid (\\d+)', 'g') AS called JOIN pg_proc ON pg_proc.oid = called[1]::oid WHERE provolatile <> 'i' $$;

-- Returns the code that inserting into a table can run: that of its types, indexes and generated columns.
-- The table's checks are left out, because nothing that they compute is stored.
CREATE FUNCTION ${LOAD_SCHEMA}.code_of_rows(target oid) RETURNS regprocedure[] LANGUAGE sql AS $$
  SELECT ARRAY(SELECT ${LOAD_SCHEMA}.code_behind(catalogs, objects)) FROM (SELECT array_agg(catalog), array_agg(object) FROM (
    SELECT 'pg_class'::regclass::oid, target
    UNION ALL SELECT 'pg_class'::regclass, indexrelid FROM pg_index WHERE indrelid = target
    UNION ALL SELECT pg_attrdef.tableoid, oid FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE adrelid = target AND attgenerated <> ''
  ) AS parts (catalog, object)) AS listed (catalogs, objects) $$;

-- Returns whether a function may be given an owner's search path, which it then has for every caller. It may not if the
-- owner's own functions could thus run as another role: when it is SECURITY DEFINER, or when one that is could call it.
CREATE FUNCTION ${LOAD_SCHEMA}.may_get_path(routine oid, owner name) RETURNS boolean LANGUAGE sql AS $$
  SELECT NOT prosecdef AND (pg_has_role(owner, proowner, 'USAGE')
    OR NOT EXISTS (SELECT FROM pg_proc WHERE prosecdef AND NOT pg_has_role(owner, proowner, 'USAGE'))
    OR NOT EXISTS (SELECT FROM pg_proc WHERE oid >= ${FIRST_NORMAL_OID} AND pg_has_role(owner, proowner, 'MEMBER')))
  FROM pg_proc WHERE oid = routine $$;

-- Returns what an insertion computes and stores: each index with an expression or a predicate, and the generated columns as one.
-- The functions are those that it calls and that come neither with PostgreSQL, nor with an extension, nor with a range type.
CREATE FUNCTION ${LOAD_SCHEMA}.computed_in(target oid) RETURNS TABLE (name text, index oid, functions regprocedure[]) LANGUAGE sql AS $$
  SELECT name, index, array_remove(array_agg(DISTINCT called.oid::regprocedure), NULL) FROM (
    SELECT format('the index %I', relname), oid, pg_class.tableoid, oid FROM pg_index JOIN pg_class ON oid = indexrelid
    WHERE indrelid = target AND indisvalid AND (indexprs IS NOT NULL OR indpred IS NOT NULL)
    UNION ALL SELECT 'a generated column', NULL, pg_attrdef.tableoid, oid FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
    WHERE adrelid = target AND attgenerated = 's') AS parts (name, index, catalog, object)
  LEFT JOIN pg_depend ON (classid, objid) = (catalog, object) AND refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass)
  LEFT JOIN pg_operator ON (pg_operator.tableoid, pg_operator.oid) = (refclassid, refobjid)
  LEFT JOIN pg_proc AS called ON called.oid = coalesce(oprcode::oid, refobjid) AND called.oid >= ${FIRST_NORMAL_OID}
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid) = (called.tableoid, called.oid) AND deptype IN ('e', 'i'))
  GROUP BY name, index $$;

-- Returns a fingerprint of each thing that the copy's check of a table's indexes rests on, and that the load takes from the cluster.
-- The superuser's session hands its own custom settings on to the owner.
CREATE FUNCTION ${LOAD_SCHEMA}.premises_of(target oid) RETURNS jsonb LANGUAGE sql SET timezone = 'UTC' AS $$
  SELECT coalesce(jsonb_object_agg(premise, ${fingerprintOf("state")}), '{}')
  FROM ${LOAD_SCHEMA}.computed_in(target), unnest(functions) AS called, pg_class, pg_get_userbyid(relowner) AS owner, LATERAL (
    VALUES (format('%s in %s', called, name), pg_get_functiondef(called) || ${LOAD_SCHEMA}.may_get_path(called, owner)),
      ('the owner', owner::text), ('the search path', ${LOAD_SCHEMA}.path_for(owner, relnamespace))
    UNION ALL SELECT 'the setting ' || setting, '' FROM pg_db_role_setting, unnest(setconfig) AS setting WHERE split_part(setting, '=', 1) ~ '[.]'
      AND (setrole = 0 OR pg_get_userbyid(setrole) = session_user) AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
  ) AS premises (premise, state) WHERE pg_class.oid = target AND index IS NOT NULL $$;

-- Fails if the table has got something since the time of the copy that the copy could therefore not check.
CREATE PROCEDURE ${LOAD_SCHEMA}.require_premises(target regclass, checked jsonb) LANGUAGE plpgsql AS $$
DECLARE changed text := (SELECT string_agg(key, ', ' ORDER BY key) FROM jsonb_each(${LOAD_SCHEMA}.premises_of(target)) WHERE value IS DISTINCT FROM checked -> key);
BEGIN
  IF changed IS NOT NULL THEN
    RAISE 'what the table % computes cannot be checked, because this is new or has changed since the time of the copy: %', target, changed
      USING HINT = 'Take that change back and run this again, or repair by hand from the side tables or the dump.';
  END IF;
END $$;`;
