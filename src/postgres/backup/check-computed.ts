/**
 * Lets the temporary copy judge whether a load would compute what the application's sessions had computed. No
 * catalog records a session's settings, but the copy has their results in its generated columns and indexes.
 */
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import type { QueriedDatabase } from "./ask-catalog.ts";
import { IS_PATHLESS } from "./code-procedures.ts";
import type { Load } from "./find-removed.ts";
import { LOAD_SCHEMA, ROWS_SCHEMA } from "./load-procedures.ts";
import { type OwnerSetting, settingsOf, useSettingsScript } from "./owner-settings.ts";
import { usersCodeQuery } from "./removed-queries.ts";

/** A load that the copy has accepted, with what that judgement rests on. */
export interface CheckedLoad extends Load {
  readonly settings: readonly OwnerSetting[];
  /** The result of `premises_of` in the copy, by the table's OID. */
  readonly premises: ReadonlyMap<number, string>;
}

const REASONS_MAX = 5;

const CHECK_PROCEDURES = `
-- The extension is created anew, so that no owner needs a privilege on a schema in which it was installed.
DROP EXTENSION IF EXISTS amcheck CASCADE;
SELECT 'CREATE EXTENSION amcheck SCHEMA ${LOAD_SCHEMA}' FROM pg_available_extensions WHERE name = 'amcheck' \\gexec

-- Fails with the code that amcheck has for a row which its index lacks.
CREATE FUNCTION ${LOAD_SCHEMA}.require_same(is_same boolean) RETURNS void LANGUAGE plpgsql AS $$
BEGIN IF NOT is_same THEN RAISE data_corrupted; END IF; END $$;

-- Inserts the rows into a twin of the table, as the load does, and compares the generated columns with the old ones.
CREATE PROCEDURE ${LOAD_SCHEMA}.check_columns(target regclass, source regclass, owner name, home regnamespace) LANGUAGE plpgsql AS $$
DECLARE given text; differences text;
BEGIN
  SELECT string_agg(quote_ident(attname) || ', ', '') FILTER (WHERE attgenerated = ''),
    string_agg(format('pg_catalog.textne(ROW(twin.%1$I)::pg_catalog.text, ROW(stored.%1$I)::pg_catalog.text)', attname), ' OR ') FILTER (WHERE attgenerated = 's')
  INTO given, differences FROM pg_attribute WHERE attrelid = target AND attnum > 0 AND NOT attisdropped;
  CALL ${LOAD_SCHEMA}.run_as(owner, format('CREATE UNLOGGED TABLE ${ROWS_SCHEMA}.twin (LIKE %1$s INCLUDING GENERATED, guacamole_place pg_catalog.tid);
    INSERT INTO ${ROWS_SCHEMA}.twin (%3$s guacamole_place) SELECT %3$s ctid FROM ONLY %2$s; SET extra_float_digits = 3;
    SELECT ${LOAD_SCHEMA}.require_same(NOT EXISTS (
      SELECT FROM ${ROWS_SCHEMA}.twin JOIN ONLY %2$s AS stored ON stored.ctid OPERATOR(pg_catalog.=) guacamole_place WHERE %4$s))',
    target, source, given, differences), '{EXECUTE ON FUNCTION ${LOAD_SCHEMA}.require_same}', home);
END $$;

-- Has amcheck look up each row's recomputed entry in a B-tree. Since PostgreSQL 17 it does that without a search path, so the
-- functions get the one that they have in the load: all of them in an insertion, and only some while a dropped index is
-- built. Where that path could lend the owner another role's privileges, no function keeps those of its definer.
-- amcheck accepts surplus entries, so those of a partial index are counted too. The planner reads them all once it takes
-- the index for the table's only one, and for a whole one.
CREATE PROCEDURE ${LOAD_SCHEMA}.check_index(target regclass, index oid, owner name, home regnamespace, is_dropped boolean) LANGUAGE plpgsql AS $$
DECLARE routine regprocedure; is_safe boolean; predicate text := (SELECT pg_get_expr(indpred, indrelid) FROM pg_index WHERE indexrelid = index);
BEGIN
  FOR routine, is_safe IN SELECT oid, ${LOAD_SCHEMA}.may_get_path(oid, owner) FROM pg_proc
    WHERE oid IN (SELECT ${LOAD_SCHEMA}.code_behind(ARRAY['pg_class'::regclass::oid], ARRAY[index])) AND ${IS_PATHLESS}
  LOOP
    CONTINUE WHEN is_dropped AND NOT is_safe;
    UPDATE pg_proc SET prosecdef = false WHERE NOT is_safe AND prosecdef AND NOT pg_has_role(owner, proowner, 'USAGE');
    EXECUTE format('ALTER FUNCTION %s SET search_path = %s', routine, ${LOAD_SCHEMA}.path_for(owner, home));
  END LOOP;
  CALL ${LOAD_SCHEMA}.run_as(owner, format('SELECT ${LOAD_SCHEMA}.bt_index_check(%s::oid::regclass, true)', index),
    ARRAY['EXECUTE ON FUNCTION ${LOAD_SCHEMA}.bt_index_check(regclass, boolean)'], home, false);
  IF predicate IS NULL THEN RETURN; END IF;
  UPDATE pg_index SET indisvalid = (indexrelid = index), indpred = NULL, indcheckxmin = false WHERE indrelid = target;
  CALL ${LOAD_SCHEMA}.run_as(owner, format('SET enable_seqscan = off; SET enable_indexscan = on; SET enable_indexonlyscan = on;
    SELECT ${LOAD_SCHEMA}.require_same((SELECT count(*) FROM ONLY %1$s) = (SELECT count(ctid) FILTER (WHERE %2$s) FROM ONLY %1$s))', target, predicate),
    '{EXECUTE ON FUNCTION ${LOAD_SCHEMA}.require_same}', home, false);
END $$;

-- Returns why the rows of the source cannot be loaded exactly, or null. Each check is rolled back. What cannot be checked
-- is accepted only if it calls no function that a user has declared immutable.
CREATE FUNCTION ${LOAD_SCHEMA}.why_inexact(target regclass, source regclass, is_dropped boolean, has_code_of_others boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE owner name; home oid; part record; obstacle text;
BEGIN
  IF pg_relation_size(source) = 0 THEN RETURN NULL; END IF;
  SELECT rolname, relnamespace, has_code_of_others OR rolsuper AND EXISTS (SELECT FROM pg_proc JOIN pg_roles AS author ON author.oid = proowner
    WHERE pg_proc.oid = ANY (${LOAD_SCHEMA}.code_of_rows(target)) AND NOT author.rolsuper)
  INTO owner, home, has_code_of_others FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner WHERE pg_class.oid = target;
  FOR part IN SELECT computed.*, amname FROM ${LOAD_SCHEMA}.computed_in(target) AS computed
    LEFT JOIN pg_class ON pg_class.oid = index LEFT JOIN pg_am ON pg_am.oid = relam ORDER BY name
  LOOP
    obstacle := CASE WHEN has_code_of_others THEN 'the code of other roles would run as a superuser'
      WHEN part.amname <> 'btree' THEN 'it is not a B-tree'
      WHEN part.index IS NOT NULL AND to_regprocedure('${LOAD_SCHEMA}.bt_index_check(regclass, boolean)') IS NULL THEN 'the extension amcheck is not installed' END;
    IF obstacle IS NULL THEN
      BEGIN
        PERFORM ${LOAD_SCHEMA}.prepare_tables(ARRAY[target::oid]);
        IF part.index IS NULL THEN CALL ${LOAD_SCHEMA}.check_columns(target, source, owner, home);
        ELSE CALL ${LOAD_SCHEMA}.check_index(target, part.index, owner, home, is_dropped);
        END IF;
        RAISE SQLSTATE 'GU002';
      EXCEPTION WHEN SQLSTATE 'GU002' THEN NULL;
      WHEN data_corrupted THEN RETURN format('%s of %s would get other values, because the settings of the role %I do not reproduce the old ones', part.name, target, owner);
      WHEN insufficient_privilege THEN obstacle := SQLERRM;
      WHEN OTHERS THEN RETURN format('%s of %s cannot be checked with the settings of the role %I: %s', part.name, target, owner, SQLERRM);
      END;
    END IF;
    IF obstacle IS NOT NULL AND cardinality(part.functions) > 0 THEN
      RETURN format('%s of %s calls %s, and cannot be checked: %s', part.name, target, array_to_string(part.functions, ', '), obstacle);
    END IF;
  END LOOP;
  RETURN NULL;
END $$;`;

/** Returns the load if the copy reproduces all that it would compute, and otherwise the reason against it. */
export async function checkComputed(copy: QueriedDatabase, load: Load): Promise<Result<CheckedLoad, string>> {
  const settings = await settingsOf(
    copy,
    load.tables.map(({ owner }) => owner),
  );
  const computing = await copy.rows<{ oid: number; premises: string }>(`
    SELECT oid::int8, ${LOAD_SCHEMA}.premises_of(oid)::text AS premises FROM unnest('{${load.tables.map(({ oid }) => oid)}}'::oid[]) AS oid
    WHERE EXISTS (SELECT FROM ${LOAD_SCHEMA}.computed_in(oid))`);
  const premises = new Map(computing.map((each) => [each.oid, each.premises]));
  const checks = load.tables
    .filter(({ oid }) => premises.has(oid))
    .flatMap(({ oid, sources, isDropped }) =>
      sources.map(
        (source) => `
          SELECT to_json(why) FROM ${LOAD_SCHEMA}.why_inexact(${oid}::oid, ${quoteSqlLiteral(source)}, ${isDropped}, EXISTS (${usersCodeQuery([oid])})) AS why
          WHERE why IS NOT NULL;`,
      ),
    );
  const script = ["BEGIN;", useSettingsScript(settings), CHECK_PROCEDURES, ...checks, "ROLLBACK;"];
  const reasons = checks.length === 0 ? [] : await copy.run(script.join("\n"));
  if (reasons.length === 0) return ok({ ...load, settings, premises });
  const listed = reasons.slice(0, REASONS_MAX).map((line) => String(parseJson(line)));
  const rest = reasons.length > REASONS_MAX ? [`and so on, in ${reasons.length} tables`] : [];
  return err([...listed, ...rest].join("; "));
}
