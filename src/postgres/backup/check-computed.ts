/**
 * Lets the temporary copy judge whether a load would compute what the application's sessions had computed. No
 * catalog records a session's settings, but the copy has their results. It checks its indexes, and hashes the rows
 * with generated columns, which the load compares with its own.
 */
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import type { QueriedDatabase } from "./ask-catalog.ts";
import { IS_PATHLESS } from "./code-procedures.ts";
import { HASH_PROCEDURES } from "./compare-procedures.ts";
import type { Load } from "./find-removed.ts";
import { LOAD_SCHEMA } from "./load-procedures.ts";
import { type OwnerSetting, settingsOf, useSettingsScript } from "./owner-settings.ts";
import { DROPPED, usersCodeQuery } from "./removed-queries.ts";

/** A load that the copy has accepted, with what that judgement rests on. */
export interface CheckedLoad extends Load {
  readonly settings: readonly OwnerSetting[];
  /** The result of `premises_of` in the copy, by the table's OID. */
  readonly premises: ReadonlyMap<number, string>;
  /** The sum of the old rows' hashes, by the OID of a table with stored generated columns. */
  readonly hashes: ReadonlyMap<number, bigint>;
}

/** What `check_rows` has found for one source of a table's rows. */
interface Finding extends Record<"why" | "hash", string | null> {
  readonly oid: number;
}

const REASONS_MAX = 5;

const CHECK_PROCEDURES = `${HASH_PROCEDURES}

-- The extension is created anew, so that no owner needs a privilege on a schema in which it was installed.
DROP EXTENSION IF EXISTS amcheck CASCADE;
SELECT 'CREATE EXTENSION amcheck SCHEMA ${LOAD_SCHEMA}' FROM pg_available_extensions WHERE name = 'amcheck' \\gexec

-- An owner's statement hands its result over in an error, because the superuser must not query a table that an owner has made.
CREATE FUNCTION ${LOAD_SCHEMA}.raise_hash(hash numeric) RETURNS void LANGUAGE plpgsql AS $$
BEGIN RAISE SQLSTATE 'GU005' USING MESSAGE = coalesce(hash, 0); END $$;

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

-- Returns why the rows of the source cannot be loaded exactly, if so, and the sum of their hashes, if they have generated columns.
-- Each check is rolled back. What cannot be checked is accepted only if it calls no function that a user has declared immutable.
CREATE FUNCTION ${LOAD_SCHEMA}.check_rows(target regclass, source regclass, is_dropped boolean, has_code_of_others boolean, OUT why text, OUT hash numeric) LANGUAGE plpgsql AS $$
DECLARE owner name; home oid; part record; obstacle text;
BEGIN
  IF pg_relation_size(source) = 0 THEN RETURN; END IF;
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
        IF part.index IS NULL THEN CALL ${LOAD_SCHEMA}.run_as(owner,
          format('SELECT ${LOAD_SCHEMA}.raise_hash(pg_catalog.sum(%s)) FROM ONLY %s', ${LOAD_SCHEMA}.row_hash_of(target), source),
          ARRAY['EXECUTE ON FUNCTION ${LOAD_SCHEMA}.hash_row, ${LOAD_SCHEMA}.raise_hash'], home);
        ELSE CALL ${LOAD_SCHEMA}.check_index(target, part.index, owner, home, is_dropped);
        END IF;
        RAISE SQLSTATE 'GU002';
      EXCEPTION WHEN SQLSTATE 'GU002' THEN NULL;
      WHEN SQLSTATE 'GU005' THEN hash := SQLERRM;
      WHEN data_corrupted OR SQLSTATE 'GU004' THEN why := format('%s of %s would get other values, because the settings of the role %I do not reproduce the old ones, or a function reads a dropped partition', part.name, target, owner);
      WHEN insufficient_privilege THEN obstacle := SQLERRM;
      WHEN OTHERS THEN why := format('%s of %s cannot be checked with the settings of the role %I: %s', part.name, target, owner, SQLERRM);
      END;
    END IF;
    IF obstacle IS NOT NULL AND cardinality(part.functions) > 0 THEN
      why := format('%s of %s calls %s, and cannot be checked: %s', part.name, target, array_to_string(part.functions, ', '), obstacle);
    END IF;
    EXIT WHEN why IS NOT NULL;
  END LOOP;
END $$;`;

/** The load attaches dropped partitions after it has built the indexes, so no function finds their rows in the parent. */
const DETACH_DROPPED = `
WITH detached AS (
  UPDATE pg_class SET relispartition = false
  WHERE relispartition AND relkind NOT IN ('i', 'I') AND (tableoid, oid) IN (TABLE ${DROPPED}) RETURNING oid)
DELETE FROM pg_inherits WHERE inhrelid IN (TABLE detached);`;

/** Returns the load if the copy has no objection to what it would compute, and otherwise the reason against it. */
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
          SELECT json_build_object('oid', ${oid}, 'why', why, 'hash', hash::text)
          FROM ${LOAD_SCHEMA}.check_rows(${oid}::oid, ${quoteSqlLiteral(source)}, ${isDropped}, EXISTS (${usersCodeQuery([oid])}));`,
      ),
    );
  const script = [
    "BEGIN;",
    DETACH_DROPPED,
    useSettingsScript(settings),
    CHECK_PROCEDURES,
    ...checks,
    "ROLLBACK;",
  ];
  const lines = checks.length === 0 ? [] : await copy.run(script.join("\n"));
  const findings = lines.map((line) => parseJson(line) as Finding);
  const hashes = new Map<number, bigint>();
  for (const { oid, hash } of findings)
    if (hash !== null) hashes.set(oid, (hashes.get(oid) ?? 0n) + BigInt(hash));
  const reasons = findings.flatMap(({ why }) => why ?? []);
  if (reasons.length === 0) return ok({ ...load, settings, premises, hashes });
  const listed = reasons.slice(0, REASONS_MAX);
  const rest = reasons.length > REASONS_MAX ? [`and so on, in ${reasons.length} tables`] : [];
  return err([...listed, ...rest].join("; "));
}
