/** The SQL procedures with which a load names all that is in its way, and not only the first conflict. */
import { LOAD_SCHEMA, ROWS_SCHEMA } from "./load-procedures.ts";

export const CONFLICT_PROCEDURES = `
-- Inserts the rows at these places, and halves them after each refusal, until it can name the row that is refused.
-- It runs with an owner's search path. INFO reaches the client, and by default stays out of the server's log.
CREATE FUNCTION ${LOAD_SCHEMA}.try_rows(label text, insertion text, places tid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE half int := pg_catalog.cardinality(places) / 2; key text; detail text;
BEGIN
  EXECUTE insertion USING places;
EXCEPTION WHEN integrity_constraint_violation THEN
  GET STACKED DIAGNOSTICS key = CONSTRAINT_NAME, detail = PG_EXCEPTION_DETAIL;
  IF half = 0 THEN
    RAISE INFO '%: %', label, CASE WHEN key = '' OR detail = '' THEN SQLERRM ELSE key END || ': ' || detail;
  ELSE
    PERFORM ${LOAD_SCHEMA}.try_rows(label, insertion, places[:half]), ${LOAD_SCHEMA}.try_rows(label, insertion, places[half + 1:]);
  END IF;
END $$;

-- Names each row of the source that a constraint refuses when the owner inserts it.
CREATE PROCEDURE ${LOAD_SCHEMA}.list_refused(label text, owner name, home oid, insertion text, source text, grants text[] = '{}') LANGUAGE plpgsql AS $$
BEGIN
  CALL ${LOAD_SCHEMA}.run_as(owner, format('SELECT ${LOAD_SCHEMA}.try_rows(%L, %L, ARRAY(SELECT guacamole_place FROM %s))',
    label, insertion || ' WHERE guacamole_place = ANY ($1)', source), grants || ARRAY['SELECT ON ' || source, 'EXECUTE ON FUNCTION ${LOAD_SCHEMA}.try_rows'], home);
END $$;

-- Names each row of the table, or of its twin, that these foreign keys would refuse.
CREATE PROCEDURE ${LOAD_SCHEMA}.list_orphans(target regclass, keys text, grants text[], twin text = NULL) LANGUAGE plpgsql AS $$
DECLARE owner name; home oid; source text; names text; key_trigger name;
BEGIN
  SELECT pg_get_userbyid(relowner), relnamespace, coalesce(twin, CASE relkind WHEN 'r' THEN 'ONLY ' ELSE '' END || target::text)
  INTO owner, home, source FROM pg_class WHERE oid = target;
  SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum) INTO names FROM pg_attribute WHERE attrelid = target AND attnum > 0 AND NOT attisdropped;
  CALL ${LOAD_SCHEMA}.run_as(owner, format('CREATE UNLOGGED TABLE ${ROWS_SCHEMA}.guacamole_tried AS SELECT * FROM %s;
    CREATE VIEW ${ROWS_SCHEMA}.guacamole_placed AS SELECT *, ctid AS guacamole_place FROM ${ROWS_SCHEMA}.guacamole_tried;
    CREATE UNLOGGED TABLE ${ROWS_SCHEMA}.guacamole_checked (LIKE ${ROWS_SCHEMA}.guacamole_tried)', source), '{}', home);
  CALL ${LOAD_SCHEMA}.run_as(owner, 'ALTER TABLE ${ROWS_SCHEMA}.guacamole_checked ' || keys, grants, home);
  -- Only the keys' own triggers are turned on, because another session_replication_role would fire event triggers too.
  FOR key_trigger IN SELECT tgname FROM pg_trigger WHERE tgrelid = '${ROWS_SCHEMA}.guacamole_checked'::regclass AND tgisinternal LOOP
    EXECUTE format('ALTER TABLE ${ROWS_SCHEMA}.guacamole_checked ENABLE ALWAYS TRIGGER %I', key_trigger);
  END LOOP;
  CALL ${LOAD_SCHEMA}.list_refused(target::text, owner, home,
    format('INSERT INTO ${ROWS_SCHEMA}.guacamole_checked SELECT %s FROM ${ROWS_SCHEMA}.guacamole_placed', names), '${ROWS_SCHEMA}.guacamole_placed', grants);
  RAISE SQLSTATE 'GU001';
EXCEPTION WHEN SQLSTATE 'GU001' THEN RETURN;
END $$;

-- Fails if names of the dropped objects are in use again, with the statements that free them all. A new name for a table
-- would leave its sequences and indexes in the way, so it moves to a new schema, and takes them along.
-- A partition is detached too, because its bounds are in the way.
CREATE PROCEDURE ${LOAD_SCHEMA}.require_free_names(addresses json, aside text) LANGUAGE plpgsql AS $$
DECLARE names text; steps text;
BEGIN
  WITH taken AS (
    SELECT classid, objid, type, identity, format('%s_%s', aside, to_regnamespace(schema)::oid) AS shelter, relkind IN ('i', 'I', 'S') AS is_renamed,
      coalesce(indrelid, conrelid, (SELECT refobjid FROM pg_depend WHERE relkind = 'S' AND refclassid = classid AND deptype IN ('a', 'i')
        AND (classid, objid) = (present.classid, present.objid))) AS whole, conname,
      (SELECT inhparent FROM pg_inherits WHERE inhrelid = pg_class.oid AND relispartition) AS parent
    FROM ${LOAD_SCHEMA}.objects_at(addresses) AS present CROSS JOIN pg_identify_object(classid, objid, 0)
      LEFT JOIN pg_class ON (pg_class.tableoid, pg_class.oid) = (classid, objid) LEFT JOIN pg_index ON indexrelid = pg_class.oid
      LEFT JOIN pg_constraint ON (pg_constraint.tableoid, pg_constraint.oid) = (classid, objid)),
  freed AS (
    SELECT type || ' ' || identity AS name, CASE WHEN conname IS NULL AND is_renamed IS NOT TRUE THEN format('CREATE SCHEMA %I; ', shelter) END AS creation, CASE
      WHEN conname IS NOT NULL THEN format('ALTER TABLE %s DROP CONSTRAINT %I;', whole::regclass, conname)
      WHEN is_renamed THEN format('ALTER TABLE %s RENAME TO %s_%s;', identity, aside, objid)
      WHEN parent IS NOT NULL AND parent NOT IN (SELECT objid FROM taken WHERE classid = 'pg_class'::regclass)
        THEN format('ALTER TABLE %s DETACH PARTITION %s; ALTER TABLE %2$s SET SCHEMA %I;', parent::regclass, identity, shelter)
      ELSE format('ALTER %s %s SET SCHEMA %I;', CASE classid WHEN 'pg_proc'::regclass THEN 'ROUTINE' ELSE upper(type) END, identity, shelter) END AS step
    FROM taken WHERE NOT EXISTS (SELECT FROM taken AS moved WHERE (moved.classid, moved.objid) = ('pg_class'::regclass, taken.whole)))
  -- The name of a function includes those of its arguments' types, so functions move before types and tables do.
  SELECT string_agg(name, ', ' ORDER BY name), concat(string_agg(DISTINCT creation, ''), string_agg(step, ' ' ORDER BY step !~ '^ALTER ROUTINE', step))
  INTO names, steps FROM freed;
  IF names IS NOT NULL THEN
    RAISE 'these dropped objects exist again: %', names USING HINT = 'Stop the application, so that it does not create them once more. '
      'Set the new ones aside with these statements, which keep their rows, and run this again: ' || steps;
  END IF;
END $$;`;
