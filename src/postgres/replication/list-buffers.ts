/**
 * Lists the blocks in a primary's shared buffers, with the library of `pg_buffercache`. The library's
 * function is created as a temporary function, in a transaction that is rolled back. So no other session or
 * dump sees the function, and nothing waits for a synchronous standby.
 */
import { BLOCKS_PER_FILE_RANGE, type HotFileRange } from "../../cluster/replication/hot-blocks.ts";
import { errorCode } from "../driver.ts";
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";

/** Selects a sum that grows whenever other blocks may have entered shared buffers. */
export const BUFFER_ACTIVITY_QUERY =
  "SELECT sum(blks_read + tup_inserted + tup_updated)::float8 AS turnover FROM pg_stat_database";

/**
 * Selects the event triggers that `CREATE FUNCTION` would fire despite `session_replication_role = replica`.
 * Before PostgreSQL 17, no setting prevents them from firing.
 */
const EVENT_TRIGGERS_QUERY = `
  SELECT evtname FROM pg_event_trigger
  WHERE evtenabled IN ('A', 'R') AND evtevent LIKE 'ddl%' AND (evttags IS NULL OR 'CREATE FUNCTION' = ANY (evttags))
    AND current_setting('event_triggers', true) IS DISTINCT FROM 'off'`;

/**
 * The most file ranges in a list. This number of ranges covers 256 GB of files, and takes at most 30 MB of
 * memory in each member.
 */
const FILE_RANGES_MAX = 32_768;
const DEADLINE_MS = 300_000;
const UNDEFINED_FILE = "58P01";
const LISTING_SESSION_SETTINGS = {
  session_replication_role: "replica",
  lock_timeout: "1000",
  work_mem: "64MB",
  temp_file_limit: "-1",
};

/**
 * Returns an SQL aggregate for the blocks of a file range that meet the condition, as a hexadecimal bitmap.
 */
const blockBitmapWhere = (condition: string) => `
  coalesce(ltrim(substr(encode(bit_send(
    bit_or(1::bit(${BLOCKS_PER_FILE_RANGE}) << (block % ${BLOCKS_PER_FILE_RANGE})::int) FILTER (WHERE ${condition})), 'hex'), 9), '0'), '')`;

// Lists the buffered blocks by file range, hottest range first. `LOAD` comes first, because it fails without
// writing WAL if the library is missing. The function is called in a select list, where it streams its rows.
// In `FROM`, the rows would fill a temporary file. From PostgreSQL 19 on they do so anyway, so the session has no limit for it.
const LIST_SCRIPT = `
  LOAD '$libdir/pg_buffercache';
  BEGIN;
  CREATE FUNCTION pg_temp.buffers(OUT id int, OUT file oid, OUT space oid, OUT db oid, OUT fork int2, OUT block int8, OUT is_dirty bool,
    OUT uses int2, OUT pins int) RETURNS SETOF record LANGUAGE C AS '$libdir/pg_buffercache', 'pg_buffercache_pages';
  SELECT concat(
      CASE space WHEN 1664 THEN 'global' WHEN 1663 THEN 'base/' || db
        ELSE format('pg_tblspc/%s/PG_%s_%s/%s', space, current_setting('server_version_num')::int / 10000, catalog_version_no, db) END,
      '/', file, (ARRAY['_fsm', '_vm', '_init'])[fork], '.' || nullif(first / blocks_per_segment, 0)) AS path,
    (first % blocks_per_segment * database_block_size)::float8 AS "offset", database_block_size AS "blockBytes", reused, others, buffers
  FROM pg_control_system(), pg_control_init(), (
    SELECT space, db, file, fork, block / ${BLOCKS_PER_FILE_RANGE} * ${BLOCKS_PER_FILE_RANGE} AS first, count(*)::int AS buffers, sum(uses) AS heat,
      ${blockBitmapWhere("uses > 1")} AS reused, ${blockBitmapWhere("uses <= 1")} AS others
    FROM (SELECT (page).* FROM (SELECT pg_temp.buffers() AS page OFFSET 0) AS called) AS pages
    WHERE block IS NOT NULL GROUP BY 1, 2, 3, 4, 5 ORDER BY heat DESC LIMIT ${FILE_RANGES_MAX}) AS parts
  ORDER BY heat DESC;
  ROLLBACK`;

type FileRangeRow = Omit<HotFileRange, "tiers"> & { reused: string; others: string; buffers: number };

export interface ListedBuffers {
  /**
   * The ranges of relation files that have blocks in shared buffers, hottest first. Each range has two tiers:
   * the blocks that were used more than once, and the other buffered blocks.
   */
  readonly parts: readonly HotFileRange[];
  readonly bufferCount: number;
}

/**
 * Lists the blocks in the server's shared buffers.
 * @throws {Error} if the library of `pg_buffercache` is missing, an event trigger would fire, or the server
 * does not answer.
 */
export async function listBuffers(server: SuperuserServer, home: SuperuserLoginInfo): Promise<ListedBuffers> {
  const query = superuserQueryRunner(server, home, DEADLINE_MS, LISTING_SESSION_SETTINGS);
  const [trigger] = await query<{ evtname: string }>(home.database, EVENT_TRIGGERS_QUERY);
  if (trigger !== undefined)
    throw new Error(
      `shared buffers are not listed, because the event trigger ${trigger.evtname} in the database ${home.database} would fire: limit it to ordinary sessions with ALTER EVENT TRIGGER … ENABLE`,
    );
  const results = await query<FileRangeRow[]>(home.database, LIST_SCRIPT).catch((error: unknown) => {
    if (errorCode(error) !== UNDEFINED_FILE) throw error;
    throw new Error(
      "shared buffers are not listed, because PostgreSQL lacks the module pg_buffercache: install its contrib package on every host",
    );
  });
  const rows = results.flat();
  return {
    parts: rows.map(({ reused, others, buffers: _, ...part }) => ({ ...part, tiers: [reused, others] })),
    bufferCount: rows.reduce((sum, { buffers }) => sum + buffers, 0),
  };
}
