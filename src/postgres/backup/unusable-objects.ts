/** Finds the databases, tablespaces and prepared transactions that make a part of recovered data unusable. */
import { failureMessagesOf } from "../parameters/validate-config.ts";
import { SINGLE_USER_SETTINGS } from "../replication/pause-subscriptions.ts";
import { runScratch, type ScratchServer } from "../scratch-server.ts";

export interface UnusableObject {
  /**
   * `invalid` is a half-dropped database. `database` and `tablespace` are objects whose directory is missing.
   * `prepared` is a prepared transaction that holds an exclusive lock on a table.
   */
  readonly kind: "invalid" | "database" | "tablespace" | "prepared";
  readonly name: string;
  /** The uncommitted transaction that has deleted the object's catalog row, or 0 if there is none. */
  readonly xid: number;
}

/**
 * The query is joined into one line for a single-user server. It returns names in hexadecimal, because that
 * server prints them without escaping.
 */
const UNUSABLE_OBJECTS_QUERY = `
  WITH places AS (
    SELECT space.oid, spcname, space.xmax, CASE spcname WHEN 'pg_default' THEN 'base' WHEN 'pg_global' THEN 'global'
      ELSE format('pg_tblspc/%s/PG_%s_%s', space.oid, current_setting('server_version_num')::int / 10000, catalog_version_no) END AS path
    FROM pg_tablespace space, pg_control_system()
  ), unusable (kind, xid, name) AS (
    SELECT CASE datconnlimit WHEN -2 THEN 'invalid' ELSE 'database' END, db.xmax::text, datname::text
    FROM pg_database db JOIN places ON places.oid = dattablespace
    WHERE datconnlimit = -2 OR (pg_stat_file(path || '/' || db.oid, true)).isdir IS NULL
    UNION ALL SELECT 'tablespace', xmax::text, spcname::text FROM places WHERE (pg_stat_file(path, true)).isdir IS NULL
    UNION ALL SELECT 'prepared', '0', gid FROM pg_prepared_xacts WHERE EXISTS (
      SELECT FROM pg_locks own JOIN pg_locks other USING (virtualtransaction)
      WHERE own.transactionid = transaction AND other.locktype = 'relation' AND other.mode = 'AccessExclusiveLock')
  )
  SELECT format('%s %s %s', kind, xid, encode(textsend(name), 'hex')) AS found FROM unusable ORDER BY 1`.replaceAll(
  /\s+/g,
  " ",
);

/**
 * Lists the unusable objects with a single-user server. Call it after the server has finished its recovery
 * and has been shut down.
 * @throws {Error} if the catalog cannot be read.
 */
export async function unusableObjectsIn({
  singleUserOptions: scratch,
}: ScratchServer): Promise<readonly UnusableObject[]> {
  const result = await runScratch(
    { ...scratch, settings: { ...scratch.settings, ...SINGLE_USER_SETTINGS } },
    UNUSABLE_OBJECTS_QUERY,
  );
  if (!result.ok)
    throw new Error(
      `the databases cannot be listed: ${failureMessagesOf(result.error.stderr) || result.error.message}`,
    );
  return [...result.value.stdout.matchAll(/found = "(\w+) (\d+) (\w*)"/g)].map(
    ([, kind, xid, name = ""]) => ({
      kind: kind as UnusableObject["kind"],
      name: Buffer.from(name, "hex").toString(),
      xid: Number(xid),
    }),
  );
}

/** Describes the object's problem as a clause for use in a message. */
export function describeUnusable({ kind, name }: UnusableObject): string {
  const quoted = JSON.stringify(name);
  if (kind === "invalid") return `database ${quoted} is half dropped, and cannot be used`;
  if (kind !== "prepared") return `${kind} ${quoted} has no directory`;
  return `the prepared transaction ${quoted} locks a table until COMMIT PREPARED or ROLLBACK PREPARED`;
}
