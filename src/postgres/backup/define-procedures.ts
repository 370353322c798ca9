/**
 * The SQL procedures that create dropped objects as their owner. PostgreSQL evaluates parts of a definition
 * while it creates the object, so whatever a definition is allowed to do, its owner's code may do too.
 */
import { IS_PATHLESS } from "./code-procedures.ts";
import {
  CONFLICT_HINT,
  LISTING_SETTING,
  LOAD_SCHEMA,
  raiseWithHint,
  SIDE_TABLES_HINT,
} from "./load-procedures.ts";

/** The ways out of a refusal. In `ifTrusted`, `format` puts the closed schemas for `%2$s`, and the owner for `%3$I`. */
type WaysOut = Readonly<Record<"ifTrusted" | "otherwise", string>>;

export const WAYS_OUT_FOR_TABLES: WaysOut = {
  ifTrusted:
    "run this again between these two statements: GRANT USAGE ON SCHEMA %2$s TO %3$I; REVOKE USAGE ON SCHEMA %2$s FROM %3$I;",
  otherwise: SIDE_TABLES_HINT,
};
/** Each run creates the database anew, so no privilege can be granted in it beforehand. */
export const WAYS_OUT_FOR_DATABASE: WaysOut = {
  ifTrusted: "load the output of the printed pg_dump line into a new database.",
  otherwise: "Repair by hand from the output of the printed pg_dump line.",
};

export const defineProcedures = ({ ifTrusted, otherwise }: WaysOut) => `
-- Returns the objects that have these names today. Each address is a row of pg_identify_object_as_address.
-- pg_get_object_address does not take that of a prefix operator, or that of a composite type's relation.
CREATE FUNCTION ${LOAD_SCHEMA}.objects_at(addresses json) RETURNS TABLE (classid oid, objid oid) LANGUAGE plpgsql AS $$
DECLARE address record;
BEGIN
  FOR address IN SELECT * FROM json_to_recordset(addresses) AS (type text, object_names text[], object_args text[]) LOOP
    BEGIN
      IF address.type = 'operator' AND cardinality(address.object_args) = 1 THEN
        RETURN QUERY SELECT tableoid, oid FROM pg_operator
          WHERE oid = to_regoperator(format('%I.%s(NONE, %s)', VARIADIC address.object_names || address.object_args));
      ELSIF address.type = 'composite type' THEN
        RETURN QUERY SELECT tableoid, oid FROM pg_class WHERE oid = to_regclass(format('%I.%I', VARIADIC address.object_names));
      ELSE
        RETURN QUERY SELECT named.classid, named.objid FROM pg_get_object_address(address.type, address.object_names, address.object_args) AS named;
      END IF;
    EXCEPTION WHEN undefined_object OR undefined_table OR undefined_function OR invalid_schema_name OR wrong_object_type THEN CONTINUE;
    END;
  END LOOP;
END $$;

-- Runs definitions that use these objects. The owner may name what is in the closed schemas only if no user's code can run
-- meanwhile. That code gets a search path of its own for this time, because with one for the definitions, another role's
-- function in public could take the place of one of PostgreSQL's. Definitions without an expression get the path themselves.
CREATE PROCEDURE ${LOAD_SCHEMA}.define(owner name, statements text, grants text[], home regnamespace, kind text, uses json, closed text[]) LANGUAGE plpgsql AS $$
DECLARE routine regprocedure; detail text; schemas text := nullif(array_to_string(closed, ', '), '');
  code regprocedure[] := ARRAY(SELECT ${LOAD_SCHEMA}.code_behind(array_agg(classid), array_agg(objid)) FROM ${LOAD_SCHEMA}.objects_at(uses));
  pathless regprocedure[] := ARRAY(SELECT oid FROM pg_proc WHERE oid = ANY (code) AND ${LOAD_SCHEMA}.may_get_path(oid, owner) AND ${IS_PATHLESS});
BEGIN
  IF schemas IS NOT NULL AND cardinality(code) = 0 THEN grants := grants || ('USAGE ON SCHEMA ' || schemas); END IF;
  -- Attaching a partition checks its parent's foreign keys, as the owner of the table that they refer to.
  IF kind = 'partitions' AND EXISTS (SELECT FROM pg_constraint JOIN pg_class ON pg_class.oid = conrelid
    WHERE contype = 'f' AND relkind = 'p' AND pg_has_role(owner, relowner, 'USAGE') AND ${LOAD_SCHEMA}.is_of_others(confrelid, owner)) THEN home := NULL; END IF;
  FOREACH routine IN ARRAY pathless LOOP
    EXECUTE format('ALTER FUNCTION %s SET search_path = %s', routine, CASE WHEN home IS NULL THEN 'pg_temp' ELSE ${LOAD_SCHEMA}.path_for(owner, home) END);
  END LOOP;
  CALL ${LOAD_SCHEMA}.run_as(owner, statements, grants, home, kind <> 'other');
  FOREACH routine IN ARRAY pathless LOOP
    EXECUTE format('ALTER FUNCTION %s RESET search_path', routine);
  END LOOP;
EXCEPTION WHEN foreign_key_violation THEN
  ${raiseWithHint(`CASE WHEN current_setting('${LISTING_SETTING}')::boolean THEN 'The list ends at this partition. Resolve the conflicts above, and list again.' ELSE '${CONFLICT_HINT}' END`)}
WHEN check_violation THEN
  ${raiseWithHint(`CASE kind WHEN 'partitions' THEN 'Move the rows that belong in the dropped partition from the default partition to another table, run this again, and then insert them again.' ELSE '${otherwise}' END`)}
WHEN duplicate_table OR duplicate_object OR duplicate_function THEN
  ${raiseWithHint("'Stop the application, rename or drop the new object of that name, and run this again.'")}
WHEN undefined_function THEN
  ${raiseWithHint(`'${otherwise}'`)}
WHEN insufficient_privilege THEN
  ${raiseWithHint(`CASE WHEN schemas IS NULL OR cardinality(code) = 0 THEN '${otherwise}' ELSE
    format('With that privilege, this code could use all of the schema: %s. If you trust it, ${ifTrusted}', array_to_string(code, ', '), schemas, owner) END`)}
END $$;`;
