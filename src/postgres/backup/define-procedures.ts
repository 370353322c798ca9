/**
 * The SQL procedures that create dropped objects as their owner. PostgreSQL evaluates parts of a definition
 * while it creates the object, so whatever a definition is allowed to do, its owner's code may do too.
 */
import { CONFLICT_HINT, LOAD_SCHEMA, raiseWithHint } from "./load-procedures.ts";

export const DEFINE_PROCEDURES = `
-- Returns the objects that have these names today. Each address is a row of pg_identify_object_as_address.
CREATE FUNCTION ${LOAD_SCHEMA}.objects_at(addresses json) RETURNS TABLE (classid oid, objid oid) LANGUAGE plpgsql AS $$
DECLARE address record;
BEGIN
  FOR address IN SELECT * FROM json_to_recordset(addresses) AS (type text, object_names text[], object_args text[]) LOOP
    BEGIN
      RETURN QUERY SELECT named.classid, named.objid FROM pg_get_object_address(address.type, address.object_names, address.object_args) AS named;
    EXCEPTION WHEN undefined_object OR undefined_table OR undefined_function OR invalid_schema_name OR wrong_object_type THEN CONTINUE;
    END;
  END LOOP;
END $$;

-- Returns the code that these objects can run, and that a user may have written: the functions
-- that are not in C, and those that a domain's check calls unless they are immutable, because query_to_xml runs any query.
CREATE FUNCTION ${LOAD_SCHEMA}.code_behind(addresses json) RETURNS SETOF regprocedure LANGUAGE sql AS $$
  WITH RECURSIVE reached (catalog, object) AS (
    SELECT * FROM ${LOAD_SCHEMA}.objects_at(addresses)
    UNION SELECT next.* FROM reached, LATERAL (
      SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid) = (catalog, object)
      UNION ALL SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = (catalog, object) AND (classid = 'pg_statistic_ext'::regclass
        OR catalog = 'pg_type'::regclass AND (deptype <> 'n' OR classid = 'pg_cast'::regclass))) AS next)
  SELECT pg_proc.oid FROM reached JOIN pg_proc ON (tableoid, oid) = (catalog, object) JOIN pg_language ON pg_language.oid = prolang WHERE lanname NOT IN ('c', 'internal')
  UNION SELECT pg_proc.oid FROM reached JOIN pg_constraint ON (tableoid, oid) = (catalog, object),
    regexp_matches(conbin::text, 'funcid (\\d+)', 'g') AS called JOIN pg_proc ON pg_proc.oid = called[1]::oid WHERE provolatile <> 'i' $$;

-- Runs definitions that use these objects. The owner may name what is in the closed schemas only if no user's code can run
-- meanwhile. That code gets a search path of its own for this time, because with one for the definitions, another role's
-- function in public could take the place of one of PostgreSQL's. Definitions without an expression get the path themselves.
CREATE PROCEDURE ${LOAD_SCHEMA}.define(owner name, statements text, grants text[], home regnamespace, has_expressions boolean, uses json, closed text[]) LANGUAGE plpgsql AS $$
DECLARE code regprocedure[] := ARRAY(SELECT ${LOAD_SCHEMA}.code_behind(uses)); routine regprocedure; detail text;
  schemas text := nullif(array_to_string(closed, ', '), '');
  pathless regprocedure[] := ARRAY(SELECT pg_proc.oid FROM pg_proc JOIN pg_language ON pg_language.oid = prolang WHERE pg_proc.oid = ANY (code) AND pronamespace <> 'pg_catalog'::regnamespace
    AND lanname NOT IN ('c', 'internal') AND NOT prosecdef AND NOT EXISTS (SELECT FROM unnest(proconfig) AS setting WHERE starts_with(setting, 'search_path=')));
BEGIN
  IF schemas IS NOT NULL AND cardinality(code) = 0 THEN grants := grants || ('USAGE ON SCHEMA ' || schemas); END IF;
  FOREACH routine IN ARRAY pathless LOOP
    EXECUTE format('ALTER FUNCTION %s SET search_path = %s', routine, ${LOAD_SCHEMA}.path_for(owner, home));
  END LOOP;
  CALL ${LOAD_SCHEMA}.run_as(owner, statements, grants, CASE WHEN NOT has_expressions THEN home END);
  FOREACH routine IN ARRAY pathless LOOP
    EXECUTE format('ALTER FUNCTION %s RESET search_path', routine);
  END LOOP;
EXCEPTION WHEN foreign_key_violation THEN
  ${raiseWithHint(`'${CONFLICT_HINT}'`)}
WHEN duplicate_table OR duplicate_object OR duplicate_function THEN
  ${raiseWithHint("'Stop the application, rename or drop the new object of that name, and run this again.'")}
WHEN insufficient_privilege THEN
  IF schemas IS NULL OR cardinality(code) = 0 THEN RAISE; END IF;
  ${raiseWithHint("format('With that privilege, this code could use all of the schema: %s. If you trust it, run this again between these two statements: GRANT USAGE ON SCHEMA %2$s TO %3$I; REVOKE USAGE ON SCHEMA %2$s FROM %3$I;', array_to_string(code, ', '), schemas, owner)")}
END $$;`;
