/** Queries a running server for the facts that matter for a major upgrade. */

import { parseJson } from "../../base/nesting.ts";
import { PGBACKREST_ONLY_PATTERN } from "../../cluster/major-upgrade/former-archives.ts";
import type { UpgradeFacts } from "../../cluster/major-upgrade/major-upgrade.ts";
import { MEMBER_SLOT_PREFIX } from "../../cluster/replication/logical-slots.ts";
import { psql, type SuperuserSession, superuserEnvironment } from "../psql.ts";
import { programSessionSettings } from "../session-settings.ts";

export interface LocalServer {
  readonly binDirectory: string;
  readonly major: number;
  readonly socketDirectory: string;
  readonly port: number;
  readonly signal: AbortSignal;
}

export interface ServerSurvey {
  readonly facts: Omit<UpgradeFacts, "build">;
  readonly isPrimary: boolean;
  readonly extensions: readonly string[];
  /** The size of the system catalogs, which the upgrade creates anew, by the OID of their tablespace. */
  readonly catalogBytes: ReadonlyMap<string, number>;
  /** The last WAL file that this server has archived. Null if it has archived none. */
  readonly lastArchived: string | null;
  /** The value of `max_locks_per_transaction`. Null if the parameter has PostgreSQL's default. */
  readonly locks: string | null;
  /** The subscriptions that replicate from another database of this same server. */
  readonly ownSubscriptions: readonly string[];
  /**
   * The first `NAMES_LISTED_MAX` roles that are not superusers, and that own code which `pg_upgrade` may run
   * as the superuser.
   */
  readonly authors: readonly string[];
}

/** The maximum number of names in a list that is reported to the operator. */
export const NAMES_LISTED_MAX = 20;

/**
 * Analyzes the partitioned tables that lack statistics or have extended statistics. `vacuumdb` and autovacuum
 * skip partitioned tables.
 */
const ANALYZE_PARTITIONED = `SELECT format('ANALYZE %s', c.oid::regclass) FROM pg_class AS c
  WHERE relkind = 'p' AND NOT relispartition AND (NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = c.oid)
    OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = c.oid)) \\gexec`;

/**
 * Lists the databases, with `template1` first as in `pg_upgrade`. The other databases are restored through
 * `template1`, so their encodings must be convertible to its encoding.
 */
export const DATABASES_QUERY =
  "SELECT json_agg(datname ORDER BY datname <> 'template1', oid) FROM pg_database WHERE datallowconn AND datconnlimit <> -2";

const SERVER_SURVEY_QUERY = `SELECT json_build_object(
  'databases', (${DATABASES_QUERY}),
  'isPrimary', NOT pg_is_in_recovery(),
  'lastArchived', (SELECT last_archived_wal FROM pg_stat_archiver),
  'locks', (SELECT setting FROM pg_settings WHERE name = 'max_locks_per_transaction' AND source <> 'default'),
  'slots', (SELECT coalesce(json_agg(slot), '[]') FROM (
    SELECT slot_name AS name, active AS "isActive",
      CASE WHEN pg_is_in_recovery() THEN 0 ELSE coalesce(pg_current_wal_lsn() - confirmed_flush_lsn, 0) END AS "lagBytes"
    FROM pg_replication_slots AS each WHERE slot_type = 'logical' AND NOT temporary
      AND NOT (pg_is_in_recovery() AND to_jsonb(each) @> '{"synced": true}') ORDER BY 2, 3 DESC LIMIT ${NAMES_LISTED_MAX}) slot),
  'physicalSlots', to_json(ARRAY(SELECT slot_name FROM pg_replication_slots
    WHERE slot_type = 'physical' AND NOT temporary AND NOT starts_with(slot_name, '${MEMBER_SLOT_PREFIX}') ORDER BY 1)),
  'origins', to_json(ARRAY(SELECT roname FROM pg_replication_origin WHERE roname !~ '^(guacamole|pg_\\d)' ORDER BY 1 LIMIT ${NAMES_LISTED_MAX})),
  'subscriptions', to_json(ARRAY(SELECT subname FROM pg_subscription ORDER BY 1 LIMIT ${NAMES_LISTED_MAX})),
  'ownSubscriptions', to_json(ARRAY(SELECT subname FROM pg_subscription
    WHERE subenabled AND subconninfo ~ '^host=''?/' AND subslotname IN (SELECT slot_name FROM pg_replication_slots) ORDER BY 1 LIMIT ${NAMES_LISTED_MAX})),
  'archive', (SELECT CASE
    WHEN current_setting('archive_mode') = 'off' THEN 'none'
    WHEN current_setting('archive_library') <> '' THEN 'fixed'
    WHEN setting ~ '^\\s*(\\S*/)?(true|:)?\\s*$' THEN 'none'
    WHEN setting ~ '${PGBACKREST_ONLY_PATTERN}' THEN 'pgbackrest'
    WHEN sourcefile LIKE '%postgresql.auto.conf' THEN 'fixed'
    ELSE 'command' END FROM pg_settings WHERE name = 'archive_command'))::jsonb`;

/**
 * Lists the non-superuser roles that own immutable functions or the checks of domains. A restore runs such
 * code, because defining a table or a view evaluates immutable functions, and checks the literals of domains.
 */
export const CODE_AUTHORS_QUERY = `SELECT rolname FROM pg_roles WHERE NOT rolsuper AND oid IN (
  SELECT proowner FROM pg_proc WHERE provolatile = 'i' AND prolang IN (SELECT oid FROM pg_language WHERE lanpltrusted)
  UNION SELECT typowner FROM pg_type JOIN pg_constraint ON contypid = pg_type.oid AND contype = 'c'
  UNION SELECT proowner FROM pg_proc JOIN pg_depend ON refclassid = 'pg_proc'::regclass AND refobjid = pg_proc.oid
    JOIN pg_constraint ON classid = 'pg_constraint'::regclass AND objid = pg_constraint.oid AND contypid <> 0)`;

const DATABASE_SURVEY_QUERY = `SELECT json_build_object(
  'authors', to_json(ARRAY(${CODE_AUTHORS_QUERY})),
  'extensions', (SELECT coalesce(json_agg(extname), '[]') FROM pg_extension),
  'home', (SELECT dattablespace::text FROM pg_database WHERE datname = current_database()),
  'bytes', (SELECT sum(pg_total_relation_size(oid)) FROM pg_class
    WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND relname <> 'pg_largeobject'))::jsonb`;

function sessionAt({ major, socketDirectory: directory, port }: LocalServer): SuperuserSession {
  return { kind: "superuser", socket: { directory, port }, settings: programSessionSettings(major) };
}

/** Returns the environment with which PostgreSQL's client programs connect to the server as its superuser. */
export function superuserEnvironmentOf(server: LocalServer): Readonly<Record<string, string>> {
  return superuserEnvironment(sessionAt(server));
}

/** @throws {Error} with the message of `psql`. */
export async function surveyServer(server: LocalServer): Promise<ServerSurvey> {
  const { databases, isPrimary, lastArchived, locks, ownSubscriptions, ...facts } = await queryJson<
    Omit<UpgradeFacts, "build"> &
      Pick<ServerSurvey, "isPrimary" | "lastArchived" | "locks" | "ownSubscriptions"> & {
        databases: string[];
      }
  >(server, "template1", SERVER_SURVEY_QUERY);
  const extensions = new Set<string>();
  const authors = new Set<string>();
  const catalogBytes = new Map<string, number>();
  for (const database of databases) {
    const databaseFacts = await queryJson<{
      extensions: string[];
      authors: string[];
      home: string;
      bytes: number;
    }>(server, database, DATABASE_SURVEY_QUERY);
    for (const name of databaseFacts.extensions) extensions.add(name);
    for (const name of databaseFacts.authors) authors.add(name);
    catalogBytes.set(databaseFacts.home, (catalogBytes.get(databaseFacts.home) ?? 0) + databaseFacts.bytes);
  }
  return {
    facts,
    isPrimary,
    extensions: [...extensions].sort(),
    catalogBytes,
    lastArchived,
    locks,
    ownSubscriptions,
    authors: [...authors].sort().slice(0, NAMES_LISTED_MAX),
  };
}

/**
 * Analyzes the partitioned tables that lack statistics, in each database.
 * @throws {Error} with the message of `psql`.
 */
export async function analyzePartitioned(server: LocalServer): Promise<void> {
  for (const database of await databasesOf(server)) await runPsql(server, database, ANALYZE_PARTITIONED);
}

/** @throws {Error} with the message of `psql`. */
export function databasesOf(server: LocalServer): Promise<readonly string[]> {
  return queryJson(server, "template1", `SELECT (${DATABASES_QUERY})::jsonb`);
}

/**
 * Returns the encoding of the database in which `pg_dumpall` reads the roles: `postgres` if it exists, and
 * otherwise `template1`. Restoring the roles in a database of another encoding would convert their names.
 *
 * @throws {Error} with the message of `psql`.
 */
export function rolesEncodingOf(server: LocalServer): Promise<string> {
  const query = `SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname IN ('postgres', 'template1') ORDER BY datname LIMIT 1`;
  return runPsql(server, "template1", query);
}

/** The role that `initdb` has created, which has the OID 10. `pg_upgrade` works only as that role. */
export interface BootstrapSuperuser {
  readonly name: string;
  readonly canLogIn: boolean;
}

/** @throws {Error} with the message of `psql`. */
export async function bootstrapSuperuserOf(server: LocalServer): Promise<BootstrapSuperuser> {
  // The name is read as bytes, because a login compares it without converting its encoding.
  const query = `SELECT jsonb_build_array(encode(convert_to(rolname, getdatabaseencoding()), 'hex'), rolcanlogin AND rolsuper) FROM pg_roles WHERE oid = 10`;
  const [hex, canLogIn] = await queryJson<[string, boolean]>(server, "template1", query);
  return { name: Buffer.from(hex, "hex").toString(), canLogIn };
}

async function queryJson<Answer>(server: LocalServer, database: string, query: string): Promise<Answer> {
  return parseJson(await runPsql(server, database, query)) as Answer;
}

async function runPsql(server: LocalServer, database: string, script: string): Promise<string> {
  const { binDirectory, signal } = server;
  const result = await psql({ binDirectory, session: { ...sessionAt(server), database }, script, signal });
  if (!result.ok) throw new Error(result.error.message);
  return result.value.lines.join("\n");
}
