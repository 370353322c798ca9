/** What recovered data has in its catalog, and cannot give to anybody. */
import { saidOf } from "../parameters/try-config.ts";
import { ALONE } from "../replication/pause-subscriptions.ts";
import { runScratch, type ScratchServer } from "../scratch-server.ts";

export interface Unusable {
  /** `invalid`: a database that is half dropped. `database`, `tablespace`: it lacks its directory. `prepared`: it locks a table. */
  readonly kind: "invalid" | "database" | "tablespace" | "prepared";
  readonly name: string;
  /** The transaction that has deleted its row, and has not committed. 0: none. */
  readonly xid: number;
}

/** On one line, for a single-user server. Names are in hexadecimal, since that server prints them as they are. */
const QUERY = `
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

/** After a server has ended its recovery, and was shut down. @throws {Error} if the catalog cannot be read. */
export async function unusableIn({ scratch }: ScratchServer): Promise<readonly Unusable[]> {
  const asked = await runScratch({ ...scratch, settings: { ...scratch.settings, ...ALONE } }, QUERY);
  if (!asked.ok)
    throw new Error(`the databases cannot be listed: ${saidOf(asked.error.stderr) || asked.error.message}`);
  return [...asked.value.stdout.matchAll(/found = "(\w+) (\d+) (\w*)"/g)].map(([, kind, xid, name = ""]) => ({
    kind: kind as Unusable["kind"],
    name: Buffer.from(name, "hex").toString(),
    xid: Number(xid),
  }));
}

/** As a clause. */
export function describeUnusable({ kind, name }: Unusable): string {
  const quoted = JSON.stringify(name);
  if (kind === "invalid") return `database ${quoted} is half dropped, and cannot be used`;
  if (kind !== "prepared") return `${kind} ${quoted} has no directory`;
  return `the prepared transaction ${quoted} locks a table until COMMIT PREPARED or ROLLBACK PREPARED`;
}
