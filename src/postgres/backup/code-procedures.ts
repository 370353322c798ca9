/** The SQL procedures that find the users' code which a load runs, and refuse code whose meaning is in doubt. */
import { LOAD_SCHEMA } from "./load-procedures.ts";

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

-- Fails if this code, or a function that it names, has a bare name whose meaning depends on the search path. A session may
-- set any path, so the application's is not known, and a wrong guess would build an index that misses rows. A function is in
-- doubt if any other schema has a different one of its name, and another object if the path itself has two.
-- A built-in is in doubt if a schema outside the path overloads it for a type that its caller takes, names or gets from a
-- function, or for a part of such a type, as citext does with =. Some keywords stand for an operator.
CREATE PROCEDURE ${LOAD_SCHEMA}.require_clear_names(code regprocedure[], given_path text) LANGUAGE plpgsql AS $$
DECLARE path oid[]; doubts text;
BEGIN
  IF cardinality(code) = 0 THEN RETURN; END IF;
  path := ARRAY(SELECT to_regnamespace(word[1]) FROM regexp_matches(given_path, '(?:"[^"]*")+|[^, ]+', 'g') AS word);
  WITH RECURSIVE words (caller, word, is_bare) AS (
    SELECT NULL::oid, lower(proname), false FROM pg_proc WHERE oid = ANY (code)
    UNION SELECT pg_proc.oid, lower(btrim(token[2], '"')), token[1] IS NULL
    FROM words JOIN pg_proc ON lower(proname) = word AND CASE WHEN caller IS NULL THEN pg_proc.oid = ANY (code) ELSE pronamespace = ANY (path) OR NOT is_bare END,
      regexp_matches(prosrc, '(\\.)?("[^"]+"|\\w+|[-+*/<>=~!@#%^&|?]+)', 'g') AS token WHERE ${IS_PATHLESS}),
  meanings (kind, name, schema, meaning) AS (
    SELECT 'function', proname, pronamespace, array_agg((proargtypes, prosrc, proconfig, prosqlbody)::text ORDER BY proargtypes)::text FROM pg_proc
    WHERE pronamespace::regnamespace::text !~ '^pg_' AND lower(proname) IN (SELECT word FROM words) GROUP BY proname, pronamespace
    UNION ALL SELECT *, schema::text FROM (
      SELECT 'type', typname, typnamespace FROM pg_type UNION ALL SELECT (oprleft, oprright)::text, oprname, oprnamespace FROM pg_operator
      UNION ALL SELECT 'configuration', cfgname, cfgnamespace FROM pg_ts_config UNION ALL SELECT 'dictionary', dictname, dictnamespace FROM pg_ts_dict
      UNION ALL SELECT 'collation', collname, collnamespace FROM pg_collation) AS others (kind, name, schema) WHERE schema = ANY (path)),
  used_types (caller, type) AS (
    SELECT caller, oid FROM words JOIN pg_type ON lower(typname) = word
    UNION SELECT caller, unnest(coalesce(proallargtypes, proargtypes::oid[])) FROM words JOIN pg_proc ON oid = caller
    UNION SELECT caller, unnest(prorettype || proallargtypes) FROM words JOIN pg_proc ON lower(proname) = word WHERE pronamespace = ANY (path) OR NOT is_bare
    UNION SELECT caller, unnest(ARRAY[typbasetype, typelem] || ARRAY(
      SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 UNION ALL SELECT rngsubtype FROM pg_range WHERE pg_type.oid IN (rngtypid, rngmultitypid)))
    FROM used_types JOIN pg_type ON oid = type),
  routines (name, schema, types) AS (
    SELECT proname, pronamespace, proargtypes::oid[] FROM pg_proc UNION ALL SELECT oprname, oprnamespace, ARRAY[oprleft, oprright] FROM pg_operator),
  doubtful (name, schemas, only_in) AS (
    SELECT name, string_agg(schema::regnamespace::text, ', ' ORDER BY schema::regnamespace::text), NULL::oid FROM meanings
    GROUP BY kind, name HAVING count(DISTINCT meaning) > 1 AND bool_or(schema = ANY (path))
    UNION SELECT name, schema::regnamespace || ', pg_catalog', caller FROM used_types JOIN pg_type ON oid = type JOIN routines ON schema = typnamespace AND type = ANY (types)
    WHERE caller IS NOT NULL AND schema <> ALL (array_remove(path, NULL) || 'pg_catalog'::regnamespace::oid) AND name IN (SELECT name FROM routines WHERE schema = 'pg_catalog'::regnamespace))
  SELECT string_agg(DISTINCT format('%s names %s, which is in the schemas %s', caller::regprocedure, name, schemas), '; ') INTO doubts
  FROM words JOIN doubtful ON is_bare AND caller = coalesce(only_in, caller) AND lower(name) = CASE
    WHEN word IN ('in', 'case', 'nullif', 'distinct', '!=') THEN '=' WHEN word = 'like' THEN '~~' WHEN word = 'between' THEN '<=' ELSE word END;
  IF doubts IS NOT NULL THEN
    RAISE 'the result would depend on the search path: %', doubts USING HINT = 'If that function still exists, give it the path of the application '
      'with ALTER FUNCTION ... SET search_path, and run this again. Otherwise repair by hand from the side tables or the dump.';
  END IF;
END $$;`;
