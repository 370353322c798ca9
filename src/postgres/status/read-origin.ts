/** Reads the `initdb` options with which a server's data was created, no matter who ran `initdb`. */
import type { DataOrigin } from "../../cluster/members/data-origin.ts";
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";

/**
 * The query reads `template0`, because users sometimes drop and recreate the other databases that `initdb`
 * creates.
 */
const INITDB_OPTIONS_QUERY = `
  SELECT pg_encoding_to_char(encoding) AS encoding, datcollate AS locale, datlocprovider = 'c' AND datctype = datcollate AS "isWhole",
    (pg_size_bytes(current_setting('wal_segment_size')) / 1048576)::int AS "walSegmentMb"
  FROM pg_database WHERE datname = 'template0'`;

/**
 * Returns the encoding, the locale and the WAL segment size. Rejects if the server does not answer in time.
 */
export async function readInitdbOptions(
  server: SuperuserServer,
  superuserAccess: SuperuserLoginInfo,
  deadlineMs: number,
): Promise<DataOrigin> {
  const [origin] = await superuserQueryRunner(
    server,
    superuserAccess,
    deadlineMs,
  )<DataOrigin>(superuserAccess.database, INITDB_OPTIONS_QUERY);
  if (origin === undefined) throw new Error("the server has no database template0");
  return origin;
}
