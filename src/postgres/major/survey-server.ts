/** What a running server has that matters for an upgrade. */

import { join } from "node:path";
import { parseJson } from "../../base/nesting.ts";
import type { UpgradeFacts } from "../../cluster/major/major-upgrade.ts";
import { runProgram } from "../program.ts";
import { PSQL_SESSION } from "../session-settings.ts";

export interface LocalServer {
  readonly binDirectory: string;
  readonly socketDirectory: string;
  readonly port: number;
  readonly signal: AbortSignal;
}

export interface Survey {
  readonly facts: UpgradeFacts;
  readonly extensions: readonly string[];
  /** Of the catalogs, which are made anew. */
  readonly catalogBytes: number;
  /** The file that this server has archived last. Null: none. */
  readonly lastArchived: string | null;
  /** Those that receive from another database of this server. */
  readonly ownSubscriptions: readonly string[];
}

const NAMED_MAX = 20;

const SERVER_QUERY = `SELECT json_build_object(
  'databases', (SELECT json_agg(datname) FROM pg_database WHERE datallowconn AND datconnlimit <> -2),
  'lastArchived', (SELECT last_archived_wal FROM pg_stat_archiver),
  'slots', (SELECT coalesce(json_agg(slot), '[]') FROM (
    SELECT slot_name AS name, active AS "isActive",
      CASE WHEN pg_is_in_recovery() THEN 0 ELSE coalesce(pg_current_wal_lsn() - confirmed_flush_lsn, 0) END AS "lagBytes"
    FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary ORDER BY 2, 3 DESC LIMIT ${NAMED_MAX}) slot),
  'subscriptions', to_json(ARRAY(SELECT subname FROM pg_subscription ORDER BY 1 LIMIT ${NAMED_MAX})),
  'ownSubscriptions', to_json(ARRAY(SELECT subname FROM pg_subscription
    WHERE subenabled AND subconninfo ~ '^host=''?/' AND subslotname IN (SELECT slot_name FROM pg_replication_slots) ORDER BY 1 LIMIT ${NAMED_MAX})),
  'archive', (SELECT CASE
    WHEN current_setting('archive_mode') = 'off' THEN 'none'
    WHEN current_setting('archive_library') <> '' THEN 'fixed'
    WHEN setting ~ '^\\s*(\\S*/)?(true|:)?\\s*$' THEN 'none'
    WHEN setting ~ 'pgbackrest.*archive-push' THEN 'pgbackrest'
    WHEN sourcefile LIKE '%postgresql.auto.conf' THEN 'fixed'
    ELSE 'command' END FROM pg_settings WHERE name = 'archive_command'))::jsonb`;

const DATABASE_QUERY = `SELECT json_build_object(
  'extensions', (SELECT coalesce(json_agg(extname), '[]') FROM pg_extension),
  'bytes', (SELECT sum(pg_total_relation_size(oid)) FROM pg_class
    WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND relname <> 'pg_largeobject'))::jsonb`;

/** The environment with which PostgreSQL's programs reach the server as its superuser. */
export function superuserAt({ socketDirectory, port }: LocalServer): Readonly<Record<string, string>> {
  return { ...PSQL_SESSION, PGHOST: socketDirectory, PGPORT: String(port), PGUSER: "postgres" };
}

/** @throws {Error} with the message of `psql`. */
export async function surveyServer(server: LocalServer): Promise<Survey> {
  const { databases, lastArchived, ownSubscriptions, ...facts } = await ask<
    UpgradeFacts & Pick<Survey, "lastArchived" | "ownSubscriptions"> & { databases: string[] }
  >(server, "template1", SERVER_QUERY);
  const extensions = new Set<string>();
  let catalogBytes = 0;
  for (const database of databases) {
    const found = await ask<{ extensions: string[]; bytes: number }>(server, database, DATABASE_QUERY);
    for (const name of found.extensions) extensions.add(name);
    catalogBytes += found.bytes;
  }
  return { facts, extensions: [...extensions].sort(), catalogBytes, lastArchived, ownSubscriptions };
}

/** In the environment a database's name is never read as a connection string. */
async function ask<Answer>(server: LocalServer, database: string, query: string): Promise<Answer> {
  const asked = await runProgram({
    command: [join(server.binDirectory, "psql"), "-XAtqw", "--command", query],
    environment: { ...superuserAt(server), PGDATABASE: database },
    signal: server.signal,
  });
  if (!asked.ok) throw new Error(asked.error.message);
  return parseJson(asked.value.stdout) as Answer;
}
