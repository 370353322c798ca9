/**
 * The SQL procedures with which old rows are read from a temporary copy and loaded into the cluster. A
 * superuser calls them, and they run nothing that a user has written with the superuser's privileges.
 */

/** The schema of the procedures, in which only the superuser can create anything. */
export const LOAD_SCHEMA = "guacamole_load";
/** The schema for the tables that hold rows on their way. */
export const ROWS_SCHEMA = "guacamole_rows";

/** The setting with which a load only lists its conflicts, and the argument of the script that turns it on. */
export const [LISTING_SETTING, LISTING_OPTION] = ["guacamole.lists_conflicts", "--conflicts"];
/** The hint for a row that breaks a constraint, because PostgreSQL names only the first such row. */
export const CONFLICT_HINT = `To list all conflicts, run the line again with ${LISTING_OPTION} after load.sh. Then change the later rows that are in the way, or repair by hand from side-tables.sh.`;
/** The hint for a refusal that has no other way out. */
export const SIDE_TABLES_HINT = "Repair by hand from side-tables.sh.";

/**
 * Returns an SQL expression for the fingerprint of a text. It does without `md5()`, which fails in FIPS mode.
 * The text is not converted, because it may not be valid in any other encoding.
 */
export function fingerprintOf(textExpression: string): string {
  return `encode(sha256(convert_to(${textExpression}, getdatabaseencoding())), 'hex')`;
}

/** An SQL expression for the columns of a row of `pg_class`, whose value changes whenever they do. */
export const COLUMNS_FINGERPRINT =
  fingerprintOf(`ARRAY(SELECT (attnum, attname, atttypid, atttypmod, attgenerated) FROM pg_attribute
    WHERE attrelid = pg_class.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)::text`);

/** Returns a query for the statements that take back all that others than its owner may do in a schema. */
function revocationsOn(nameExpression: string): string {
  return `SELECT format('REVOKE ALL ON SCHEMA %I FROM %s CASCADE', nspname, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
    FROM pg_namespace, aclexplode(nspacl) WHERE nspname = ${nameExpression} AND grantee <> nspowner`;
}

/** Returns the statements that create a schema, and take back what default privileges have granted on it. */
export function createPrivateSchema(name: string): string {
  return `CREATE SCHEMA ${name};\n${revocationsOn(`'${name}'`)} \\gexec`;
}

/** Returns the statements that raise the caught error again with a hint. They need a variable `detail`. */
export function raiseWithHint(hintExpression: string): string {
  const raise = `RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM, HINT = ${hintExpression}`;
  return `GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  IF detail <> '' THEN ${raise}, DETAIL = detail; END IF;
  ${raise};`;
}

/** The procedures that both the copy and the cluster need. */
export const OWNER_PROCEDURES = `${createPrivateSchema(LOAD_SCHEMA)}
${createPrivateSchema(ROWS_SCHEMA)}
CREATE FUNCTION ${LOAD_SCHEMA}.execute(statements text) RETURNS boolean LANGUAGE plpgsql
  SET search_path = pg_catalog, pg_temp AS 'BEGIN EXECUTE statements; RETURN true; END';

CREATE UNLOGGED TABLE ${LOAD_SCHEMA}.settings (owner name, rank int, name text, value text);

-- Returns whether PostgreSQL accepts a setting, and takes it back. A login skips a setting that has become invalid.
CREATE FUNCTION ${LOAD_SCHEMA}.try_setting(name text, value text) RETURNS boolean STRICT LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config(name, value, true);
  RAISE SQLSTATE 'GU003';
EXCEPTION WHEN SQLSTATE 'GU003' THEN RETURN true;
WHEN invalid_parameter_value OR invalid_name OR cant_change_runtime_param THEN RETURN false;
END $$;

-- Returns the search path for the functions of an owner's tables, which often rely on one: that of the owner's sessions,
-- the tables' schema, and public. A superuser gets only the schemas that no ordinary role has a hand in.
CREATE FUNCTION ${LOAD_SCHEMA}.path_for(owner name, home regnamespace) RETURNS text LANGUAGE sql AS $$
  WITH configured AS (
    SELECT substr(setting, length('search_path=') + 1) AS path FROM pg_db_role_setting, unnest(setconfig) AS setting, pg_database JOIN pg_roles ON pg_roles.oid = datdba
    WHERE datname = current_database() AND setdatabase IN (0, pg_database.oid) AND starts_with(setting, 'search_path=')
      AND (pg_get_userbyid(setrole) = owner OR setrole = 0 AND (rolsuper OR rolname = owner)) ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
  ordinary AS (SELECT oid FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_')
  SELECT concat(string_agg(quote_ident(nspname) || ', ', '' ORDER BY place), 'pg_temp')
  FROM unnest(ARRAY(SELECT word[1] FROM regexp_matches(coalesce((TABLE configured), '"$user", public'), '(?:"[^"]*")+|[^, ]+', 'g') AS word)
      || ARRAY[home::text, 'public']) WITH ORDINALITY AS listed (word, place)
    JOIN pg_namespace ON quote_ident(nspname) = CASE word WHEN '"$user"' THEN quote_ident(owner) ELSE word END AND nspname !~ '^pg_'
  WHERE NOT EXISTS (SELECT FROM pg_roles, ordinary WHERE rolname = owner AND rolsuper AND (
    has_schema_privilege(ordinary.oid, pg_namespace.oid, 'CREATE') OR pg_has_role(ordinary.oid, nspowner, 'MEMBER') OR EXISTS (
      SELECT FROM pg_depend AS content JOIN pg_shdepend AS owned USING (classid, objid) JOIN pg_database ON pg_database.oid = dbid AND datname = current_database()
      WHERE (content.refclassid, content.refobjid, owned.refobjid, owned.deptype) = (pg_namespace.tableoid, pg_namespace.oid, ordinary.oid, 'o')))) $$;

-- Returns whether another role owns this table or one of its partitions.
CREATE FUNCTION ${LOAD_SCHEMA}.is_of_others(target regclass, owner name) RETURNS boolean LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM pg_class WHERE oid IN (SELECT target UNION SELECT relid FROM pg_partition_tree(target)) AND pg_get_userbyid(relowner) <> owner) $$;

-- Runs statements with the privileges of an owner. They run within a REFRESH, because PostgreSQL then forbids
-- all that would outlast a SECURITY DEFINER function, such as a cursor WITH HOLD. A new role stands in for
-- the owner, so that no default privileges apply to what the statements create, and the grants end with it.
-- With a home, they get those of the owner's settings that any role may set, until the REFRESH ends. Unless has_path
-- is false, they get the search path of path_for too, and must not call a function or an operator by its bare name.
-- A foreign key is checked as the owner of the table that it refers to, who must not run under another role's settings.
CREATE PROCEDURE ${LOAD_SCHEMA}.run_as(owner name, statements text, grants text[] = '{}', home regnamespace = NULL, has_path boolean = true) LANGUAGE plpgsql AS $$
DECLARE stand_in name := 'guacamole_owner_' || pg_backend_pid(); privilege text;
BEGIN
  IF home IS NOT NULL AND NOT EXISTS (SELECT FROM unnest(grants) AS granted
    WHERE ${LOAD_SCHEMA}.is_of_others(substring(granted FROM '^REFERENCES ON (.*)')::regclass, owner)) THEN
    IF has_path THEN statements := format('SET search_path = %s; %s', ${LOAD_SCHEMA}.path_for(owner, home), statements); END IF;
    SELECT concat(string_agg(format('SELECT set_config(%L, %L, false); ', name, value), '' ORDER BY rank), statements) INTO statements
    FROM ${LOAD_SCHEMA}.settings WHERE settings.owner = run_as.owner AND name NOT IN (SELECT lower(name) FROM pg_settings WHERE context <> 'user');
  END IF;
  EXECUTE format('CREATE ROLE %I %s IN ROLE %I', stand_in, (SELECT 'SUPERUSER' FROM pg_roles WHERE rolname = owner AND rolsuper), owner);
  FOREACH privilege IN ARRAY grants || ARRAY['USAGE ON SCHEMA ${LOAD_SCHEMA}', 'EXECUTE ON FUNCTION ${LOAD_SCHEMA}.execute', 'USAGE, CREATE ON SCHEMA ${ROWS_SCHEMA}'] LOOP
    EXECUTE format('GRANT %s TO %I', privilege, stand_in);
  END LOOP;
  EXECUTE format('CREATE MATERIALIZED VIEW ${LOAD_SCHEMA}.step AS SELECT ${LOAD_SCHEMA}.execute(%L) WITH NO DATA', statements);
  EXECUTE format('ALTER MATERIALIZED VIEW ${LOAD_SCHEMA}.step OWNER TO %I', stand_in);
  REFRESH MATERIALIZED VIEW ${LOAD_SCHEMA}.step;
  DROP MATERIALIZED VIEW ${LOAD_SCHEMA}.step;
  EXECUTE format('REASSIGN OWNED BY %1$I TO %2$I; DROP OWNED BY %1$I; DROP ROLE %1$I', stand_in, owner);
END $$;

-- Returns the privileges that creating these foreign keys needs.
CREATE FUNCTION ${LOAD_SCHEMA}.reference_grants(keys oid[]) RETURNS text[] LANGUAGE sql AS $$
  SELECT ARRAY(SELECT unnest(ARRAY['REFERENCES ON ' || confrelid::regclass, 'USAGE ON SCHEMA ' || relnamespace::regnamespace])
  FROM pg_constraint JOIN pg_class ON pg_class.oid = confrelid WHERE pg_constraint.oid = ANY (keys)) $$;

-- Locks the targets, what they refer to, and the linked tables against writes, and suspends their forced row security.
-- Suspends the targets' triggers and rules that would fire in spite of session_replication_role. That setting would
-- turn off the check of a deferrable key, so this check is forced. Returns the statements that undo the changes.
CREATE FUNCTION ${LOAD_SCHEMA}.prepare_tables(targets oid[], linked oid[] = '{}') RETURNS text LANGUAGE plpgsql AS $$
DECLARE tables oid[] := targets || linked || ARRAY(SELECT confrelid FROM pg_constraint WHERE conrelid = ANY (targets)
    UNION SELECT relid FROM unnest(linked) AS root, pg_partition_tree(root));
  target regclass; change text; reverse text; undo text := 'SELECT';
BEGIN
  FOR target IN SELECT oid FROM pg_class WHERE oid = ANY (tables) ORDER BY oid LOOP
    EXECUTE format('LOCK TABLE ONLY %s IN SHARE ROW EXCLUSIVE MODE', target);
  END LOOP;
  FOR target, change, reverse IN
    SELECT oid, 'NO FORCE ROW LEVEL SECURITY', 'FORCE ROW LEVEL SECURITY' FROM pg_class WHERE oid = ANY (tables) AND relforcerowsecurity
    UNION ALL SELECT tgrelid, format('ENABLE ALWAYS TRIGGER %I', tgname), format('ENABLE TRIGGER %I', tgname)
    FROM pg_trigger WHERE tgrelid = ANY (targets) AND tgfoid = 'unique_key_recheck'::regproc AND tgenabled = 'O'
    UNION ALL SELECT relation, 'DISABLE ' || name, CASE mode WHEN 'A' THEN 'ENABLE ALWAYS ' ELSE 'ENABLE REPLICA ' END || name
    FROM (SELECT tgrelid, format('TRIGGER %I', tgname), tgenabled FROM pg_trigger WHERE NOT tgisinternal
      UNION ALL SELECT ev_class, format('RULE %I', rulename), ev_enabled FROM pg_rewrite) AS firing (relation, name, mode)
    WHERE relation = ANY (targets) AND mode IN ('A', 'R')
  LOOP
    EXECUTE format('ALTER TABLE ONLY %s %s', target, change);
    undo := format('%s; ALTER TABLE ONLY %s %s', undo, target, reverse);
  END LOOP;
  RETURN undo;
EXCEPTION WHEN lock_not_available THEN
  RAISE 'another transaction keeps the table % locked', target USING HINT = 'Run this again when it has ended.';
END $$;`;

/** The procedures that check and insert the rows in the cluster. */
export const INSERT_PROCEDURES = `
-- Creates a schema on which only its owner has privileges. One of that name stays as it is if it has the
-- old owner and privileges, and is otherwise taken over if it is empty.
CREATE PROCEDURE ${LOAD_SCHEMA}.create_schema(schema name, owner name, acl aclitem[]) LANGUAGE plpgsql AS $$
DECLARE target regnamespace := to_regnamespace(quote_ident(schema));
BEGIN
  IF EXISTS (SELECT FROM pg_namespace, coalesce(nspacl, acldefault('n', nspowner)) AS present
    WHERE oid = target AND pg_get_userbyid(nspowner) = owner AND present @> acl AND present <@ acl) THEN RETURN; END IF;
  IF EXISTS (SELECT FROM pg_depend AS content WHERE (refclassid, refobjid, deptype) = ('pg_namespace'::regclass, target, 'n') AND classid <> 'pg_extension'::regclass
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (content.classid, content.objid, 'e'))) THEN
    RAISE 'the schema % exists again with other privileges, and is not empty', target USING HINT = 'Rename it, and run this again.';
  END IF;
  EXECUTE format('CREATE SCHEMA IF NOT EXISTS %1$I; ALTER SCHEMA %1$I OWNER TO %2$I', schema, owner);
  EXECUTE array_to_string(ARRAY(${revocationsOn("schema")}), ';');
END $$;

-- Fails unless the table still has its columns. A move to another tablespace can look like a TRUNCATE in the
-- WAL. No key keeps rows from being loaded twice into some tables, so a replication origin marks those.
CREATE PROCEDURE ${LOAD_SCHEMA}.require_table(target oid, name text, columns text, tablespace oid, mark text) LANGUAGE plpgsql AS $$
DECLARE conflict text := coalesce((SELECT CASE
    WHEN ${COLUMNS_FINGERPRINT} <> columns THEN 'has other columns now'
    WHEN reltablespace <> tablespace THEN 'is in another tablespace now'
    WHEN pg_replication_origin_oid(mark) IS NOT NULL THEN 'has got these rows back already'
    ELSE '' END FROM pg_class WHERE oid = target), 'was dropped or replaced later');
BEGIN
  IF conflict <> '' THEN RAISE 'the table % %', name, conflict; END IF;
  PERFORM pg_replication_origin_create(mark) WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = target AND indisprimary);
END $$;

-- Moves a restarted sequence past the old rows, or fails if it has handed out values since. The WAL has a
-- sequence up to 32 values ahead of its use, so the copy's value alone does not show a restart.
CREATE PROCEDURE ${LOAD_SCHEMA}.advance_sequence(target regclass, old_value numeric, old_file oid, is_restarted boolean) LANGUAGE plpgsql AS $$
DECLARE step bigint; cycles boolean; is_used boolean; lag numeric;
  query text := format('SELECT is_called, ($1 - last_value) / $2 FROM %s', target);
BEGIN
  SELECT seqincrement, seqcycle INTO step, cycles FROM pg_sequence WHERE seqrelid = target;
  IF NOT FOUND THEN RETURN; END IF;
  EXECUTE query INTO is_used, lag USING old_value, step;
  IF NOT is_restarted AND (cycles OR is_used AND lag <= CASE WHEN pg_relation_filenode(target) = old_file THEN 32 ELSE 0 END) THEN RETURN; END IF;
  -- This changes nothing, but locks the sequence, and makes setval a part of the transaction.
  EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', target, step);
  EXECUTE query INTO is_used, lag USING old_value, step;
  IF is_used THEN
    RAISE 'the sequence % was restarted and has been used since, so new rows may have the keys of old ones', target
      USING HINT = format('Remove the new rows or give them other keys, run ALTER SEQUENCE %s RESTART WITH a value past all keys, and run this again.', target);
  END IF;
  PERFORM setval(target, old_value::bigint) WHERE lag >= 0;
END $$;

-- Inserts rows that were staged as text, because reading a value of a domain runs the domain's checks. The superuser
-- names the types in a view, which evaluates nothing, so the owner needs no privilege on their schemas.
-- With old_hash, it fails unless the hashes of the stored rows add up to that.
CREATE PROCEDURE ${LOAD_SCHEMA}.insert_rows(target regclass, staged regclass, destination text = NULL, old_hash numeric = NULL) LANGUAGE plpgsql AS $$
DECLARE owner name; home oid; names text; casts text; insertion text; detail text;
  is_listing boolean := current_setting('${LISTING_SETTING}');
BEGIN
  SELECT pg_get_userbyid(relowner), relnamespace INTO owner, home FROM pg_class WHERE oid = target;
  SELECT string_agg(quote_ident(attname), ', '), string_agg(format('%I::%s', attname, format_type(typed.atttypid, typed.atttypmod)), ', ')
  INTO names, casts FROM pg_attribute AS typed JOIN pg_attribute AS raw USING (attname)
  WHERE typed.attrelid = target AND raw.attrelid = staged AND raw.attnum > 0;
  EXECUTE format('CREATE VIEW ${LOAD_SCHEMA}.typed AS SELECT %s FROM %s', concat_ws(', ', casts, CASE WHEN is_listing THEN 'ctid AS guacamole_place' END), staged);
  insertion := format('INSERT INTO %s %s OVERRIDING SYSTEM VALUE SELECT %s FROM ${LOAD_SCHEMA}.typed', coalesce(destination, target::text), '(' || names || ')', names);
  IF is_listing THEN CALL ${LOAD_SCHEMA}.list_refused(target::text, owner, home, insertion, '${LOAD_SCHEMA}.typed');
  ELSIF old_hash IS NULL THEN CALL ${LOAD_SCHEMA}.run_as(owner, insertion, '{SELECT ON ${LOAD_SCHEMA}.typed}', home);
  ELSE CALL ${LOAD_SCHEMA}.run_as(owner, format('WITH added AS (%s RETURNING %s AS hash)
      SELECT ${LOAD_SCHEMA}.require_same(coalesce(pg_catalog.sum(hash), 0) OPERATOR(pg_catalog.=) %L) FROM added', insertion, ${LOAD_SCHEMA}.row_hash_of(target), old_hash),
    ARRAY['SELECT ON ${LOAD_SCHEMA}.typed', 'EXECUTE ON FUNCTION ${LOAD_SCHEMA}.hash_row, ${LOAD_SCHEMA}.require_same'], home);
  END IF;
  DROP VIEW ${LOAD_SCHEMA}.typed;
EXCEPTION WHEN integrity_constraint_violation THEN
  ${raiseWithHint(`'${CONFLICT_HINT}'`)}
END $$;

-- Has PostgreSQL verify the table's foreign keys on a twin with only the staged rows, and discards the twin.
CREATE PROCEDURE ${LOAD_SCHEMA}.verify_foreign_keys(target regclass, staged regclass) LANGUAGE plpgsql AS $$
DECLARE owner name; home oid; twin text; keys text; oids oid[]; detail text;
BEGIN
  SELECT pg_get_userbyid(relowner), relnamespace, format('${ROWS_SCHEMA}.%I', relname) INTO owner, home, twin FROM pg_class WHERE oid = target;
  SELECT string_agg(format('ADD CONSTRAINT %I %s', conname, regexp_replace(pg_get_constraintdef(oid), ' NOT VALID$', '')), ', '), array_agg(oid) INTO keys, oids
  FROM pg_constraint AS key WHERE conrelid = target AND contype = 'f'
    AND NOT EXISTS (SELECT FROM pg_constraint WHERE oid = key.conparentid AND conrelid = target);
  IF keys IS NULL THEN RETURN; END IF;
  CALL ${LOAD_SCHEMA}.run_as(owner, format('CREATE UNLOGGED TABLE %s (LIKE %s INCLUDING GENERATED)', twin, target), '{}', home);
  CALL ${LOAD_SCHEMA}.insert_rows(target, staged, twin);
  IF current_setting('${LISTING_SETTING}')::boolean THEN CALL ${LOAD_SCHEMA}.list_orphans(target, keys, ${LOAD_SCHEMA}.reference_grants(oids), twin);
  ELSE CALL ${LOAD_SCHEMA}.run_as(owner, format('ALTER TABLE %s %s', twin, keys), ${LOAD_SCHEMA}.reference_grants(oids), home);
  END IF;
  RAISE SQLSTATE 'GU000';
EXCEPTION WHEN SQLSTATE 'GU000' THEN RETURN;
WHEN undefined_function THEN
  ${raiseWithHint(`'${SIDE_TABLES_HINT}'`)}
WHEN foreign_key_violation THEN
  ${raiseWithHint(`'${CONFLICT_HINT}'`)}
END $$;`;
