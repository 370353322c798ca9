/** The SQL with which a temporary copy says what a transaction has removed from it. */
import { quoteSqlLiteral } from "../quote-sql.ts";
import { CODE_PROCEDURES, FIRST_NORMAL_OID } from "./code-procedures.ts";
import { COLUMNS_FINGERPRINT, LOAD_SCHEMA, OWNER_PROCEDURES } from "./load-procedures.ts";
import { READ_SETTINGS_SCRIPT } from "./owner-settings.ts";

/** A table of the copy. Names are quoted as in SQL, except for `shortName` and `owner`. */
export interface OldTable extends Record<"name" | "shortName" | "schema" | "owner" | "fingerprint", string> {
  readonly oid: number;
  readonly file: number;
  readonly tablespace: number;
  /** The columns that are not generated. `plainType` is `text` for a type that a user has defined. */
  readonly columns: readonly Record<"name" | "plainType", string>[];
  /** The sequences that the table owns or takes defaults from, and that have been used. */
  readonly sequences: readonly { readonly oid: number; readonly file: number; readonly value: string }[];
  readonly isUnlogged: boolean;
  readonly isDropped: boolean;
  /** For an extension's table, the `WHERE` clause of the rows that its script does not create. */
  readonly extensionFilter: string | null;
  readonly deleted: number;
  readonly updated: number;
}

/** The name of an object, as `pg_identify_object_as_address` gives it. */
export type Address = Readonly<Record<string, unknown>>;

/** An object in the table `dropped`. */
export interface DroppedObject {
  readonly catalog: number;
  readonly oid: number;
  readonly name: string;
  /** The privileges with which its owner creates the object, as `GRANT` takes them. */
  readonly grants: readonly string[];
  /** The quoted name of its schema, if it has one. */
  readonly schema: string | null;
  /** The names that must be free for the object. */
  readonly addresses: readonly Address[];
  /** The quoted names of the schemas that its definition names, and that its owner may not use. */
  readonly closed: readonly string[];
  /** The functions and operators that creating it evaluates, and with `closed` also its types and tables. */
  readonly uses: readonly Address[];
  /** The statement that moves the object or its index to its tablespace, unless that is the database's. */
  readonly move: string | null;
  /** For a foreign key, the statement that lists the rows which it would refuse. */
  readonly listing: string | null;
  /** Whether the object is a foreign key that a partition with rows inherits from a table which was not dropped. */
  readonly isInheritedKey: boolean;
  /** For a foreign key, the OIDs of its two tables. */
  readonly linked: readonly number[] | null;
  /** Whether the object is a trigger without a condition, on a table without an expression in its partition key. */
  readonly isPlainTrigger: boolean;
  /** Whether the object is a part of another dropped one, as a row type is of its table. */
  readonly isPart: boolean;
}

/** A dropped schema, with the statements that create it and the OIDs of its extensions. */
export type DroppedSchema = Record<"name" | "sql", string> & { readonly extensions: readonly number[] };

export const [CHANGED, DROPPED] = [`${LOAD_SCHEMA}.changed`, `${LOAD_SCHEMA}.dropped`];

/**
 * Creates the procedures and two tables. `changed` gets the rows that the transaction deleted or updated, and
 * `dropped` gets the objects that it dropped.
 */
export const SET_UP_SCRIPT = `${OWNER_PROCEDURES}
  ${CODE_PROCEDURES}
  ${READ_SETTINGS_SCRIPT}
  CREATE UNLOGGED TABLE ${CHANGED} (file oid, tid tid, is_deleted boolean);
  CREATE INDEX ON ${CHANGED} (file);
  GRANT SELECT ON ${CHANGED} TO PUBLIC;
  CREATE UNLOGGED TABLE ${DROPPED} (catalog oid, object oid, PRIMARY KEY (catalog, object));`;

/**
 * Returns the script that fills both tables from the file of `readTransactionAfter`. The copy sees only the
 * first version of a row that was updated several times, or updated and then deleted, so the versions are
 * followed from that one.
 */
export function readRowsScript(rowsFile: string): string {
  return `
    CREATE TEMPORARY TABLE records (file oid, tid tid, next tid, is_deleted boolean);
    COPY records FROM ${quoteSqlLiteral(rowsFile)};
    CREATE INDEX ON records (file, tid);
    ANALYZE records;
    WITH RECURSIVE chain AS (
      SELECT * FROM records AS first WHERE NOT EXISTS (SELECT FROM records WHERE file = first.file AND next = first.tid)
      UNION SELECT file, chain.tid, later.next, later.is_deleted FROM chain JOIN records AS later USING (file) WHERE later.tid = chain.next)
    INSERT INTO ${CHANGED} SELECT file, tid, bool_or(is_deleted) FROM chain GROUP BY file, tid;
    ANALYZE ${CHANGED};
    SELECT format('INSERT INTO ${DROPPED} SELECT %L::regclass, oid FROM %I WHERE ctid IN (SELECT tid FROM ${CHANGED} WHERE is_deleted AND file = %s)',
      replace(relname, '_metadata', ''), relname, pg_relation_filenode(oid))
    FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND relname <> 'pg_enum' AND NOT relisshared
      AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = pg_class.oid AND attname = 'oid') \\gexec`;
}

/** Adds all schemas and relations of the database to `dropped`. */
export const DROP_ALL_SCRIPT = `
  WITH schemas AS (SELECT tableoid, oid FROM pg_namespace WHERE nspname !~ '^(pg_|(information_schema|guacamole_load|guacamole_rows)$)')
  INSERT INTO ${DROPPED} TABLE schemas UNION SELECT tableoid, oid FROM pg_class WHERE relnamespace IN (SELECT oid FROM schemas)
  ON CONFLICT DO NOTHING;`;

/** Returns a row if rows were deleted from a file that the transaction itself has created. */
export const UNKNOWN_FILE_QUERY = `
  SELECT file FROM ${CHANGED} WHERE is_deleted EXCEPT SELECT pg_relation_filenode(oid) FROM pg_class`;

/** Returns the columns of users' tables that the transaction has altered or dropped. */
export const ALTERED_COLUMNS_QUERY = `
  SELECT attrelid::int8, attnum, format('%s.%I', attrelid::regclass, attname) AS name FROM pg_attribute
  WHERE ctid IN (SELECT tid FROM ${CHANGED} WHERE NOT is_deleted AND file = pg_relation_filenode('pg_attribute'))`;

/** Returns the unlogged tables that lose rows with one of these tables. The WAL has none of their rows. */
export function unloggedChildrenQuery(oids: readonly number[]): string {
  return `
    SELECT DISTINCT conrelid::regclass::text AS name FROM pg_constraint JOIN pg_class ON pg_class.oid = conrelid
    WHERE confrelid = ANY ('{${oids}}') AND relpersistence = 'u' AND confdeltype IN ('c', 'n', 'd')`;
}

/** Returns the functions and types of ordinary roles that are used by a superuser's tables among these. */
export function usersCodeQuery(oids: readonly number[]): string {
  return `
    SELECT DISTINCT pg_describe_object(used.refclassid, used.refobjid, 0) AS name
    FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner AND rolsuper,
      LATERAL (SELECT pg_class.tableoid, pg_class.oid UNION SELECT classid, objid FROM pg_depend
        WHERE (refclassid, refobjid) = (pg_class.tableoid, pg_class.oid) AND deptype IN ('a', 'i') AND classid <> 'pg_trigger'::regclass) AS part (classid, objid)
      JOIN pg_depend AS used USING (classid, objid)
    WHERE pg_class.oid = ANY ('{${oids}}') AND EXISTS (SELECT FROM pg_roles WHERE NOT rolsuper AND oid IN (
      SELECT proowner FROM pg_proc WHERE (tableoid, oid) = (used.refclassid, used.refobjid)
      UNION SELECT typowner FROM pg_type WHERE (tableoid, oid) = (used.refclassid, used.refobjid) AND typtype <> 'e'))`;
}

/** Returns the OIDs of the relations with this name, or with these OIDs or files, and of their partitions. */
export function namedRelationsQuery(nameOrNumbers: string): string {
  const words = /^[\d,]+$/.test(nameOrNumbers) ? nameOrNumbers.split(",") : [nameOrNumbers];
  return `
    WITH named AS (
      SELECT oid FROM pg_class, unnest(ARRAY[${words.map(quoteSqlLiteral)}]) AS word
      WHERE word IN (oid::text, relfilenode::text) OR oid::regclass::text IN (word, 'public.' || word, 'public.' || quote_ident(word)))
    SELECT oid::int8 FROM named UNION SELECT relid::oid::int8 FROM named, pg_partition_tree(named.oid)`;
}

/** Returns each `OldTable` that was dropped or changed, or that has one of these OIDs or files. */
export function tablesQuery(oids: readonly number[], files: readonly number[]): string {
  return `
    SELECT oid::int8, oid::regclass::text AS name, relname AS "shortName", relnamespace::regnamespace::text AS schema, pg_get_userbyid(relowner) AS owner, ${COLUMNS_FINGERPRINT} AS fingerprint,
      relfilenode::int8 AS file, reltablespace::int8 AS tablespace, relpersistence = 'u' AS "isUnlogged", object IS NOT NULL AS "isDropped",
      ARRAY(SELECT json_build_object('name', quote_ident(attname), 'plainType',
          CASE WHEN atttypid < ${FIRST_NORMAL_OID} AND format_type(atttypid, NULL) !~ '^reg' THEN format_type(atttypid, atttypmod) ELSE 'text' END)
        FROM pg_attribute WHERE attrelid = pg_class.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum) AS columns,
      ARRAY(SELECT json_build_object('oid', seqrelid::int8, 'file', pg_relation_filenode(seqrelid)::int8, 'value', value::text)
        FROM (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid IN (pg_class.oid, pg_partition_root(pg_class.oid))
          UNION SELECT refobjid FROM pg_attrdef JOIN pg_depend ON (classid, objid) = (pg_attrdef.tableoid, pg_attrdef.oid) WHERE adrelid = pg_class.oid) AS used
        JOIN pg_sequence ON seqrelid = objid, pg_sequence_last_value(seqrelid) AS value WHERE value IS NOT NULL) AS sequences,
      (SELECT coalesce(extcondition[array_position(extconfig, objid)], 'WHERE false') FROM pg_depend JOIN pg_extension ON pg_extension.oid = refobjid
        WHERE classid = 'pg_class'::regclass AND objid = pg_class.oid AND deptype = 'e') AS "extensionFilter",
      coalesce(deleted, 0) AS deleted, coalesce(updated, 0) AS updated
    FROM pg_class LEFT JOIN ${DROPPED} ON (catalog, object) = ('pg_class'::regclass, oid)
      LEFT JOIN (SELECT file, count(*) FILTER (WHERE is_deleted) AS deleted, count(*) FILTER (WHERE NOT is_deleted) AS updated
        FROM ${CHANGED} GROUP BY file) AS counts ON file = relfilenode
    WHERE relkind = 'r' AND relpersistence <> 't' AND oid >= ${FIRST_NORMAL_OID}
      AND (object IS NOT NULL OR file IS NOT NULL OR oid = ANY ('{${oids}}') OR relfilenode = ANY ('{${files}}')) ORDER BY name`;
}

/** The tables whose partition key has an expression, parts of which most statements on the table evaluate. */
const KEYED_BY_EXPRESSION = "SELECT partrelid FROM pg_partitioned_table WHERE partexprs IS NOT NULL";

/**
 * Returns each `DroppedObject` that was not temporary. The `pieces` of an object are created by its own
 * statement. A valid check that is added by itself runs on the rows, and may call anything, so it has no `closed`.
 */
export const DROPPED_OBJECTS_QUERY = `
  SELECT catalog::int8, object::int8 AS oid, type || ' ' || identity AS name, schema, grants, closed,
    ARRAY(SELECT pg_identify_object_as_address(catalog, object, 0) WHERE key.contype = 'f' OR catalog IN ('pg_class'::regclass, 'pg_type'::regclass, 'pg_proc'::regclass)
      UNION ALL SELECT pg_identify_object_as_address(stored.tableoid, stored.oid, 0) WHERE stored.oid <> object) AS addresses,
    ARRAY(SELECT pg_identify_object_as_address(class, id, 0) FROM unnest(classes, ids) AS used (class, id)
      WHERE class IN ('pg_proc'::regclass, 'pg_operator'::regclass) OR closed <> '{}' OR id IN (${KEYED_BY_EXPRESSION})) AS uses,
    (SELECT format('ALTER TABLE ONLY %s SET TABLESPACE %I;', stored.oid::regclass, spcname) FROM pg_tablespace WHERE oid = stored.reltablespace) AS move,
    CASE WHEN key.contype = 'f' AND key.convalidated THEN format('CALL ${LOAD_SCHEMA}.list_orphans(%L, %L, %L);',
      key.conrelid::regclass, format('ADD CONSTRAINT %I %s', key.conname, pg_get_constraintdef(key.oid)), grants) END AS listing,
    EXISTS (SELECT FROM pg_constraint AS parent JOIN pg_class ON pg_class.oid = key.conrelid AND relkind = 'r'
      WHERE parent.oid = key.conparentid AND parent.contype = 'f' AND parent.conrelid <> key.conrelid
        AND ('pg_class'::regclass::oid, pg_partition_root(key.conrelid)::oid) NOT IN (TABLE ${DROPPED})) AS "isInheritedKey",
    CASE key.contype WHEN 'f' THEN ARRAY[key.conrelid, key.confrelid]::int8[] END AS linked,
    catalog = 'pg_trigger'::regclass AND EXISTS (SELECT FROM pg_trigger WHERE oid = object AND tgqual IS NULL AND tgrelid NOT IN (${KEYED_BY_EXPRESSION})) AS "isPlainTrigger", EXISTS (
    SELECT FROM pg_depend JOIN ${DROPPED} AS whole ON (whole.catalog, whole.object) = (refclassid, refobjid)
    WHERE (classid, objid) = (part.catalog, part.object) AND deptype <> 'n' AND whole <> part) AS "isPart"
  FROM ${DROPPED} AS part CROSS JOIN pg_identify_object(catalog, object, 0)
    LEFT JOIN pg_constraint AS key ON (key.tableoid, key.oid) = (catalog, object)
    LEFT JOIN pg_class AS stored ON stored.oid = CASE WHEN catalog = 'pg_class'::regclass THEN object WHEN key.contype IN ('p', 'u', 'x') THEN key.conindid END,
    LATERAL (SELECT array_remove(ARRAY['USAGE, CREATE ON SCHEMA ' || schema], NULL) || CASE catalog WHEN 'pg_constraint'::regclass THEN ${LOAD_SCHEMA}.reference_grants(ARRAY[object]) END
      || ARRAY(SELECT format('USAGE ON FOREIGN SERVER %I', srvname) FROM pg_foreign_table JOIN pg_foreign_server ON oid = ftserver WHERE ftrelid = object) AS grants) AS granted,
    LATERAL (
      WITH pieces (classid, objid, is_evaluated) AS (
        SELECT catalog, object, catalog IN ('pg_class'::regclass, 'pg_statistic_ext'::regclass)
        UNION SELECT classid, objid, deptype = 'i' AND classid <> 'pg_rewrite'::regclass FROM pg_depend WHERE (refclassid, refobjid) = (catalog, object)
          AND (deptype = 'i' OR deptype = 'a' AND (classid = 'pg_attrdef'::regclass OR EXISTS (SELECT FROM pg_constraint WHERE (tableoid, oid, contype) = (classid, objid, 'c'))))),
      named AS (SELECT refclassid, refobjid, is_evaluated FROM pieces JOIN pg_depend USING (classid, objid)),
      used (class, id) AS (
        SELECT DISTINCT refclassid, refobjid FROM named
        WHERE refclassid IN ('pg_type'::regclass, 'pg_class'::regclass) OR is_evaluated AND refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass)),
      owners AS (
        SELECT owned.refobjid AS owner FROM (SELECT catalog, object UNION SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid, deptype) = (catalog, object, 'a')) AS whole (classid, objid)
          JOIN pg_shdepend AS owned USING (classid, objid) WHERE deptype = 'o' AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database()))
      SELECT array_agg(class) AS classes, array_agg(id) AS ids, ARRAY(
        SELECT DISTINCT other.schema FROM named, pg_identify_object(refclassid, refobjid, 0) AS other, owners
        WHERE other.schema IS DISTINCT FROM pg_identify_object.schema AND other.schema !~ '^pg_' AND (key.contype = 'f' OR key.contype = 'c' AND key.convalidated) IS NOT TRUE
          AND NOT has_schema_privilege(owner, other.schema::regnamespace, 'USAGE')) AS closed
      FROM used) AS needs
  WHERE coalesce(schema, '') !~ '^pg_temp' ORDER BY 3`;

/**
 * Returns each `DroppedSchema`. The statements that create it with its privileges are not taken from
 * `pg_dump`, which assumes that `public` exists, and that the others do not.
 */
export const DROPPED_SCHEMAS_QUERY = `
  SELECT nspname AS name, ARRAY(SELECT oid::int8 FROM pg_extension WHERE extnamespace = object) AS extensions, format('CALL ${LOAD_SCHEMA}.create_schema(%L, %L, %L);', nspname, pg_get_userbyid(nspowner), coalesce(nspacl, acldefault('n', nspowner)))
    || array_to_string(ARRAY(SELECT format(E'\\nGRANT %s ON SCHEMA %I TO %s%s;', privilege_type, nspname, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
      CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) FROM aclexplode(nspacl) WHERE grantor = nspowner), '') AS sql
  FROM pg_namespace JOIN ${DROPPED} ON (catalog, object) = (pg_namespace.tableoid, oid)
  WHERE nspname !~ '^pg_' AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (catalog, object, 'e'))`;

/** Returns the script that prints a `setval` for each dropped sequence, except for those with these OIDs. */
export function sequenceValuesScript(leftOut: readonly number[]): string {
  return `SELECT format('SELECT format(%L, %L, last_value, is_called) FROM %2$s', 'SELECT setval(%L, %s, %L);', seqrelid::regclass)
FROM pg_sequence JOIN ${DROPPED} ON (catalog, object) = ('pg_class'::regclass, seqrelid) JOIN pg_class ON oid = seqrelid
WHERE relpersistence <> 't' AND seqrelid <> ALL ('{${leftOut}}') \\gexec`;
}
