/**
 * The queries that read roles, databases and the contents of a database from PostgreSQL's catalogs, and the
 * parsers of their rows.
 */
import type {
  ObservedCatalog,
  ObservedDatabase,
  ObservedDatabaseContents,
  ObservedMembership,
  ObservedObject,
  ObservedPrivileges,
  ObservedRole,
} from "../../cluster/roles/catalog.ts";
import { type CreatableKind, EVERY_OBJECT, type ObjectKind } from "../../cluster/roles/grants.ts";

const TIMESTAMP_FORMAT = `'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'`;
const NOW_COLUMN = `to_char(clock_timestamp() AT TIME ZONE 'UTC', ${TIMESTAMP_FORMAT}) AS now`;

/**
 * Returns a fingerprint that changes with every added, changed or removed row in the catalogs of roles and
 * databases. The query identifies a row by its OID or `ctid`, and by its `xmin`. It takes milliseconds for
 * ten thousand rows.
 */
export const FINGERPRINT_QUERY = `
  SELECT ${NOW_COLUMN}, concat_ws(' ',
    (SELECT count(*) || ':' || coalesce(sum(hashint8((oid::bigint << 32) # xmin::text::bigint)), 0) FROM pg_authid),
    (SELECT count(*) || ':' || coalesce(sum(hashtext(ctid::text) # hashint8(xmin::text::bigint)), 0) FROM pg_auth_members),
    (SELECT count(*) || ':' || coalesce(sum(hashtext(ctid::text) # hashint8(xmin::text::bigint)), 0) FROM pg_db_role_setting),
    (SELECT count(*) || ':' || coalesce(sum(hashint8((oid::bigint << 32) # xmin::text::bigint)), 0) FROM pg_database)
  ) AS fingerprint`;

/**
 * Returns, in one row, everything in the shared catalogs that the declared roles and databases are compared
 * with. An expiry after the year 9999 counts as none, because times are compared as strings.
 */
export const CATALOG_QUERY = `
  SELECT ${NOW_COLUMN},
    current_setting('server_version_num')::int / 10000 AS major,
    (SELECT json_agg(json_build_array(
        datname, oid::bigint, pg_get_userbyid(datdba), pg_encoding_to_char(encoding), datcollate, datconnlimit,
        (SELECT json_agg(json_build_array(
            CASE WHEN grantee = 0 THEN 'public' ELSE pg_get_userbyid(grantee) END, lower(privilege_type)))
          FROM aclexplode(coalesce(datacl, acldefault('d', datdba))))))
      FROM pg_database) AS databases,
    (SELECT json_agg(json_build_array(
        rolname, rolcanlogin, rolsuper, rolcreatedb, rolcreaterole, rolreplication, rolbypassrls, rolinherit, rolconnlimit,
        CASE WHEN isfinite(rolvaliduntil) AND rolvaliduntil < '10000-01-01 00:00:00+00'
          THEN to_char(rolvaliduntil AT TIME ZONE 'UTC', ${TIMESTAMP_FORMAT}) END,
        rolpassword, oid::bigint))
      FROM pg_authid) AS roles,
    (SELECT json_agg(json_build_array(
        pg_get_userbyid(member), pg_get_userbyid(roleid), admin_option, pg_get_userbyid(grantor),
        to_json(membership)->'inherit_option', to_json(membership)->'set_option'))
      FROM pg_auth_members AS membership) AS members,
    (SELECT json_agg(json_build_array(rolname, datname, setconfig))
      FROM pg_db_role_setting
        LEFT JOIN pg_authid ON pg_authid.oid = setrole
        LEFT JOIN pg_database ON pg_database.oid = setdatabase) AS settings`;

/** Returns the names of the objects on the server and in this database, as one row of type `ObjectNames`. */
export const NAMES_QUERY = `
  SELECT to_json(array(SELECT rolname FROM pg_roles)) AS role,
    to_json(array(SELECT rolname FROM pg_roles WHERE rolsuper)) AS superuser,
    to_json(array(SELECT datname FROM pg_database)) AS database,
    to_json(array(SELECT nspname FROM pg_namespace)) AS schema,
    to_json(array(SELECT extname FROM pg_extension)) AS extension,
    to_json(array(SELECT slot_name FROM pg_replication_slots)) AS slot,
    to_json(array(SELECT pubname FROM pg_publication)) AS publication,
    to_json(array(SELECT subname FROM pg_subscription
      WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database()))) AS subscription,
    to_json(array(SELECT name FROM pg_available_extensions)) AS "available extension"`;

type RoleRow = readonly [
  name: string,
  login: boolean,
  superuser: boolean,
  createdb: boolean,
  createrole: boolean,
  replication: boolean,
  bypassrls: boolean,
  inherit: boolean,
  connectionLimit: number,
  validUntil: string | null,
  password: string | null,
  oid: number,
];

type PrivilegeRows = readonly (readonly [role: string, privilege: string])[] | null;

type DatabaseRow = readonly [
  name: string,
  oid: number,
  owner: string,
  encoding: string,
  locale: string,
  connectionLimit: number,
  privileges: PrivilegeRows,
];

/** Returns a subquery that turns an ACL into a JSON list of pairs of role and privilege. */
const aclAsJsonSql = (acl: string) => `
  (SELECT json_agg(json_build_array(
      CASE WHEN grantee = 0 THEN 'public' ELSE pg_get_userbyid(grantee) END, lower(privilege_type)))
    FROM aclexplode(${acl}))`;

const jsonListSubquery = (parameter: string) => `(SELECT json_array_elements_text(${parameter}::text::json))`;

/**
 * Returns a condition that is true for the requested objects of a kind. Its first part lets PostgreSQL skip
 * the catalog if no such object is requested. The `OR` makes it look up each object in a hash table, whatever
 * its statistics say, where a join could become a nested loop.
 */
const isRequestedSql = (
  kind: ObjectKind,
  name: string,
) => `EXISTS (SELECT FROM requested WHERE kind = '${kind}')
  AND (nspname IN (SELECT schema FROM requested WHERE kind = '${kind}' AND name = '${EVERY_OBJECT}')
    OR (nspname, ${name}) IN (SELECT schema, name FROM requested WHERE kind = '${kind}'))`;

const IS_TABLE = "relkind IN ('r', 'p', 'v', 'm', 'f')";

/**
 * Returns the contents of the connected database in one row. The parameters are three JSON lists from a
 * `DatabaseContentsRequest`, which limit what is read: `extensions`, `objects` and `creators`. Objects with
 * the same owner and privileges are grouped, so that each further object adds only its name to the answer.
 */
export const DATABASE_CONTENTS_QUERY = `
  WITH requested (schema, kind, name) AS (
    SELECT (each->>0)::name, each->>1, (each->>2)::name FROM json_array_elements($2::text::json) AS each)
  SELECT
    (SELECT json_agg(json_build_array(extname, pg_extension.oid::bigint, extversion, nspname))
      FROM pg_extension JOIN pg_namespace ON pg_namespace.oid = extnamespace) AS extensions,
    (SELECT json_agg(json_build_array(name, trusted))
      FROM (SELECT name, bool_or(trusted) AS trusted FROM pg_available_extension_versions
        WHERE $1::text <> '[]' AND name IN ${jsonListSubquery("$1")} GROUP BY name) AS each) AS available,
    (SELECT json_agg(json_build_array(
        nspname, pg_get_userbyid(nspowner), ${aclAsJsonSql("coalesce(nspacl, acldefault('n', nspowner))")}))
      FROM pg_namespace WHERE nspname !~ '^pg_') AS schemas,
    (SELECT json_agg(json_build_array(schema, kind, oids, names, details, is_list, pg_get_userbyid(owner), dangerous, ${aclAsJsonSql("acl")}) ORDER BY first)
      FROM (SELECT schema, kind, is_list, owner, dangerous, acl, min(id) AS first,
        json_agg(id::bigint) AS oids, json_agg(name) AS names, json_agg(detail) AS details FROM (
        SELECT nspname AS schema, 'tables' AS kind, pg_class.oid AS id, relname AS name, NULL::text AS detail,
          relowner AS owner, false AS dangerous, coalesce(relacl, acldefault('r', relowner)) AS acl, false AS is_list
        FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
        WHERE ${IS_TABLE} AND ${isRequestedSql("tables", "relname")}
        UNION ALL
        SELECT nspname, 'sequences', pg_class.oid, relname, NULL, relowner, false, coalesce(relacl, acldefault('s', relowner)), false
        FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
        WHERE relkind = 'S' AND ${isRequestedSql("sequences", "relname")}
        UNION ALL
        SELECT nspname, 'functions', pg_proc.oid, proname, oidvectortypes(proargtypes), proowner,
          prosecdef OR NOT lanpltrusted, coalesce(proacl, acldefault('f', proowner)), false
        FROM pg_proc
          JOIN pg_namespace ON pg_namespace.oid = pronamespace
          JOIN pg_language ON pg_language.oid = prolang
        WHERE ${isRequestedSql("functions", "proname")}
        UNION ALL
        -- Of what others bring along (rows of tables, arrays, multiranges), nothing is granted by itself.
        SELECT nspname, 'types', own.oid, typname, NULL, typowner, false, coalesce(typacl, acldefault('T', typowner)), false
        FROM pg_type AS own JOIN pg_namespace ON pg_namespace.oid = typnamespace
        WHERE typtype IN ('b', 'c', 'd', 'e', 'r') AND ${isRequestedSql("types", "typname")}
          AND (typrelid = 0 OR (SELECT relkind FROM pg_class WHERE oid = typrelid) = 'c')
          AND (typelem = 0 OR (SELECT typarray FROM pg_type WHERE oid = own.typelem) <> own.oid)
        UNION ALL
        -- Unless a declaration names the table, its columns with the same privileges become one object.
        SELECT nspname, 'columns', id, relname, coalesce(single, list), relowner, false, attacl, single IS NULL
        FROM (SELECT nspname, pg_class.oid AS id, relname, relowner,
              (nspname, relname) IN (SELECT schema, name FROM requested WHERE kind = 'columns') AS is_named
            FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
            WHERE ${IS_TABLE} AND ${isRequestedSql("columns", "relname")} OFFSET 0) AS tables,
          LATERAL (SELECT CASE WHEN is_named THEN attname::text END AS single, attacl, string_agg(quote_ident(attname), ', ') AS list
            FROM pg_attribute WHERE attrelid = id AND attnum > 0 AND NOT attisdropped GROUP BY 1, 2 ORDER BY min(attnum)) AS columns
      ) AS each GROUP BY schema, kind, is_list, owner, dangerous, acl) AS alike) AS objects,
    (SELECT json_agg(json_build_array(creator, schema, kind, privileges))
      FROM (
        SELECT rolname AS creator, NULL::name AS schema, kind,
          ${aclAsJsonSql("coalesce(defaclacl, acldefault(code, pg_authid.oid))")} AS privileges
        FROM pg_authid
          CROSS JOIN (VALUES
            ('tables', 'r'::"char", 'r'::"char"),
            ('sequences', 'S'::"char", 's'::"char"),
            ('functions', 'f'::"char", 'f'::"char"),
            ('types', 'T'::"char", 'T'::"char")) AS kinds (kind, objtype, code)
          LEFT JOIN pg_default_acl
            ON defaclrole = pg_authid.oid AND defaclnamespace = 0 AND defaclobjtype = objtype
        WHERE rolname IN ${jsonListSubquery("$3")}
        UNION ALL
        SELECT rolname, nspname,
          CASE defaclobjtype WHEN 'r' THEN 'tables' WHEN 'S' THEN 'sequences' WHEN 'f' THEN 'functions' ELSE 'types' END,
          ${aclAsJsonSql("defaclacl")}
        FROM pg_default_acl
          JOIN pg_authid ON pg_authid.oid = defaclrole
          JOIN pg_namespace ON pg_namespace.oid = defaclnamespace
        WHERE defaclobjtype IN ('r', 'S', 'f', 'T') AND rolname IN ${jsonListSubquery("$3")}
      ) AS each) AS defaults`;

/** The row of `DATABASE_CONTENTS_QUERY`. */
export interface DatabaseContentsRow {
  readonly extensions:
    | readonly (readonly [name: string, oid: number, version: string, schema: string])[]
    | null;
  readonly available: readonly (readonly [name: string, isTrusted: boolean])[] | null;
  readonly schemas: readonly (readonly [name: string, owner: string, privileges: PrivilegeRows])[] | null;
  readonly objects:
    | readonly (readonly [
        schema: string,
        kind: ObjectKind,
        oids: readonly number[],
        names: readonly string[],
        details: readonly (string | null)[],
        isList: boolean,
        owner: string,
        isDangerous: boolean,
        privileges: PrivilegeRows,
      ])[]
    | null;
  readonly defaults:
    | readonly (readonly [
        creator: string,
        schema: string | null,
        kind: CreatableKind,
        privileges: PrivilegeRows,
      ])[]
    | null;
}

/** Converts the row of `DATABASE_CONTENTS_QUERY` to the contents of a database. */
export function parseDatabaseContentsRow({
  extensions,
  available,
  schemas,
  ...rest
}: DatabaseContentsRow): ObservedDatabaseContents {
  return {
    extensions: new Map(
      (extensions ?? []).map(([name, oid, version, schema]) => [name, { oid, version, schema }]),
    ),
    available: new Map((available ?? []).map(([name, isTrusted]) => [name, { isTrusted }])),
    schemas: new Map(
      (schemas ?? []).map(([name, owner, rows]) => [name, { owner, privileges: parsePrivileges(rows) }]),
    ),
    objects: parseObjects(rest.objects ?? []),
    defaults: parseDefaults(rest.defaults ?? []),
  };
}

function parseObjects(
  rows: NonNullable<DatabaseContentsRow["objects"]>,
): ObservedDatabaseContents["objects"] {
  const schemas = new Map<string, Record<ObjectKind, ObservedObject[]>>();
  for (const [schema, kind, oids, names, details, isList, owner, isDangerous, acl] of rows) {
    const all = schemas.get(schema) ?? { tables: [], sequences: [], functions: [], types: [], columns: [] };
    const privileges = parsePrivileges(acl);
    for (const [at, name] of names.entries())
      all[kind].push({
        oid: oids[at] ?? 0,
        name,
        detail: details[at] ?? null,
        isList,
        owner,
        isDangerous,
        privileges,
      });
    schemas.set(schema, all);
  }
  return schemas;
}

function parseDefaults(
  rows: NonNullable<DatabaseContentsRow["defaults"]>,
): ObservedDatabaseContents["defaults"] {
  const none: ObservedPrivileges = new Map();
  const creators = new Map<
    string,
    {
      everywhere: Record<CreatableKind, ObservedPrivileges>;
      schemas: Map<string, Partial<Record<CreatableKind, ObservedPrivileges>>>;
    }
  >();
  for (const [creator, schema, kind, privileges] of rows) {
    const all = creators.get(creator) ?? {
      everywhere: { tables: none, sequences: none, functions: none, types: none },
      schemas: new Map<string, Partial<Record<CreatableKind, ObservedPrivileges>>>(),
    };
    const parsed = parsePrivileges(privileges);
    if (schema === null) all.everywhere[kind] = parsed;
    else all.schemas.set(schema, { ...all.schemas.get(schema), [kind]: parsed });
    creators.set(creator, all);
  }
  return creators;
}

function parsePrivileges(rows: PrivilegeRows): ObservedPrivileges {
  const privileges = new Map<string, Set<string>>();
  for (const [role, privilege] of rows ?? []) {
    const all = privileges.get(role) ?? new Set();
    privileges.set(role, all.add(privilege));
  }
  return privileges;
}

/** The row of `CATALOG_QUERY`. */
export interface CatalogRow {
  readonly now: string;
  readonly major: number;
  readonly databases: readonly DatabaseRow[];
  readonly roles: readonly RoleRow[];
  readonly members:
    | readonly (readonly [
        member: string,
        role: string,
        isAdmin: boolean,
        grantor: string,
        inherits: boolean | null,
        maySet: boolean | null,
      ])[]
    | null;
  readonly settings:
    | readonly (readonly [role: string | null, database: string | null, lines: readonly string[]])[]
    | null;
}

/** Converts the row of `CATALOG_QUERY` to the observed roles and databases. */
export function parseCatalogRow(row: CatalogRow): ObservedCatalog {
  const memberOf = new Map<string, ObservedMembership[]>();
  for (const [member, role, isAdmin, grantor, inherits, maySet] of row.members ?? []) {
    const all = memberOf.get(member) ?? [];
    all.push({ role, isAdmin, grantor, ...(inherits !== null && { inherits, maySet: maySet === true }) });
    memberOf.set(member, all);
  }
  const settings = new Map<string, Map<string | null, ReadonlyMap<string, string>>>();
  const settingsByDatabase = new Map<string, ReadonlyMap<string, string>>();
  for (const [role, database, lines] of row.settings ?? []) {
    if (role === null && database !== null) settingsByDatabase.set(database, parseSettings(lines));
    if (role === null) continue;
    const all = settings.get(role) ?? new Map<string | null, ReadonlyMap<string, string>>();
    all.set(database, parseSettings(lines));
    settings.set(role, all);
  }
  const roles = new Map<string, ObservedRole>();
  for (const [
    name,
    login,
    superuser,
    createdb,
    createrole,
    replication,
    bypassrls,
    inherit,
    ...rest
  ] of row.roles) {
    const [connectionLimit, validUntil, password, oid] = rest;
    const flags = { login, superuser, createdb, createrole, replication, bypassrls, inherit };
    const roleSettings = settings.get(name);
    roles.set(name, {
      ...flags,
      oid,
      connectionLimit,
      validUntil,
      password,
      memberOf: memberOf.get(name) ?? [],
      settings: roleSettings?.get(null) ?? NO_SETTINGS,
      databaseSettings: roleSettings === undefined ? NO_DATABASES : perDatabaseSettingsOf(roleSettings),
    });
  }
  const databases = new Map<string, ObservedDatabase>();
  for (const [name, oid, owner, encoding, locale, connectionLimit, privileges] of row.databases)
    databases.set(name, {
      oid,
      owner,
      encoding,
      locale,
      connectionLimit,
      settings: settingsByDatabase.get(name) ?? NO_SETTINGS,
      privileges: parsePrivileges(privileges),
      inside: null,
    });
  return { now: row.now, major: row.major, roles, databases };
}

const NO_SETTINGS: ReadonlyMap<string, string> = new Map();
const NO_DATABASES: ReadonlyMap<string, ReadonlyMap<string, string>> = new Map();

function perDatabaseSettingsOf(
  all: ReadonlyMap<string | null, ReadonlyMap<string, string>>,
): ReadonlyMap<string, ReadonlyMap<string, string>> {
  return new Map(
    [...all].flatMap(([database, each]) => (database === null ? [] : [[database, each] as const])),
  );
}

/**
 * Parses the `name=value` entries of `setconfig`. The names are converted to lower case, because the server
 * stores its own spelling (`DateStyle`).
 */
function parseSettings(lines: readonly string[]): ReadonlyMap<string, string> {
  return new Map(
    lines.map((line) => {
      const at = line.indexOf("=");
      return [line.slice(0, at).toLowerCase(), line.slice(at + 1)] as const;
    }),
  );
}
