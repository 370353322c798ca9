/**
 * Runs the SQL of a `Preparation` on the primary: switching to a new WAL file so that the current one is
 * archived, or writing a checkpoint after a tablespace was created.
 */
import type postgres from "postgres";
import { parseLsn } from "../../base/lsn.ts";
import type { Preparation, WalEnd } from "../../cluster/backup/backup.ts";
import { WRITE_STATEMENTS } from "../probe-query.ts";

const ARCHIVES = "SELECT WHERE current_setting('archive_mode') <> 'off'";
/**
 * An LSN at the end of a WAL file is the first LSN of the next file, so the file name is taken from `lsn -
 * 1`.
 */
const SWITCH = "SELECT lsn::text, pg_walfile_name(lsn - 1) AS wal FROM pg_switch_wal() AS lsn";
/**
 * Finds the tablespaces that were created after the last checkpoint. They matter because a backup starts at a
 * checkpoint, and a restore does not replay `CREATE TABLESPACE`.
 */
const NEW_TABLESPACES = `
  SELECT FROM pg_tablespace, pg_control_checkpoint()
  WHERE oid >= 16384 AND age(xmin) <= age(split_part(next_xid, ':', 2)::xid)`;
const POSITION = "SELECT lsn::text, pg_walfile_name(lsn - 1) AS wal FROM pg_current_wal_flush_lsn() AS lsn";

/**
 * Carries out the preparation.
 * @param point the name of a restore point to create first.
 * @returns the end of the WAL afterwards, or null if there was nothing to do.
 */
export async function prepare(sql: postgres.Sql, what: Preparation, point?: string): Promise<WalEnd | null> {
  const isClosing = what === "close-wal";
  if ((await sql.unsafe(isClosing ? ARCHIVES : NEW_TABLESPACES)).length === 0) return null;
  if (point !== undefined) await sql.unsafe("SELECT pg_create_restore_point($1)", [point]);
  if (isClosing)
    await sql.begin(async (transaction) => {
      await transaction.unsafe(WRITE_STATEMENTS.local);
      await transaction.unsafe(WRITE_STATEMENTS.write);
    });
  else await sql.unsafe("CHECKPOINT");
  const [row] = await sql.unsafe<{ lsn: string; wal: string }[]>(isClosing ? SWITCH : POSITION);
  const lsn = parseLsn(row?.lsn ?? "");
  if (row === undefined || !lsn.ok) throw new Error("PostgreSQL did not report its current WAL position");
  return { wal: row.wal, lsn: lsn.value };
}
