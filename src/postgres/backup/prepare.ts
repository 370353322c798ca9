/**
 * Runs the SQL of a `WalPreparation` on the primary: switching to a new WAL file so that the current one is
 * archived, or writing a checkpoint after a tablespace was created.
 */
import type postgres from "postgres";
import { parseLsn } from "../../base/lsn.ts";
import type { WalEnd, WalPreparation } from "../../cluster/backup/backup.ts";
import { TEST_WRITE_STATEMENTS } from "../probe-query.ts";

const IS_ARCHIVING_QUERY = "SELECT WHERE current_setting('archive_mode') <> 'off'";
/**
 * An LSN at the end of a WAL file is the first LSN of the next file, so the file name is taken from `lsn -
 * 1`.
 */
const SWITCH_WAL_QUERY = "SELECT lsn::text, pg_walfile_name(lsn - 1) AS wal FROM pg_switch_wal() AS lsn";
/**
 * Finds the tablespaces that were created after the last checkpoint. They matter because a backup starts at a
 * checkpoint, and a restore does not replay `CREATE TABLESPACE`.
 */
const NEW_TABLESPACES_QUERY = `
  SELECT FROM pg_tablespace, pg_control_checkpoint()
  WHERE oid >= 16384 AND age(xmin) <= age(split_part(next_xid, ':', 2)::xid)`;
const FLUSH_LSN_QUERY =
  "SELECT lsn::text, pg_walfile_name(lsn - 1) AS wal FROM pg_current_wal_flush_lsn() AS lsn";

/**
 * Switches to a new WAL file or writes a checkpoint on the primary, as `preparation` says.
 * @param point the name of a restore point to create first.
 * @returns the end of the WAL afterwards, or null if there was nothing to do.
 */
export async function runWalPreparation(
  sql: postgres.Sql,
  preparation: WalPreparation,
  point?: string,
): Promise<WalEnd | null> {
  const isWalSwitch = preparation === "close-wal";
  if ((await sql.unsafe(isWalSwitch ? IS_ARCHIVING_QUERY : NEW_TABLESPACES_QUERY)).length === 0) return null;
  if (point !== undefined) await sql.unsafe("SELECT pg_create_restore_point($1)", [point]);
  if (isWalSwitch)
    await sql.begin(async (transaction) => {
      await transaction.unsafe(TEST_WRITE_STATEMENTS.local);
      await transaction.unsafe(TEST_WRITE_STATEMENTS.write);
    });
  else await sql.unsafe("CHECKPOINT");
  const [row] = await sql.unsafe<{ lsn: string; wal: string }[]>(
    isWalSwitch ? SWITCH_WAL_QUERY : FLUSH_LSN_QUERY,
  );
  const lsn = parseLsn(row?.lsn ?? "");
  if (row === undefined || !lsn.ok) throw new Error("PostgreSQL did not report its current WAL position");
  return { wal: row.wal, lsn: lsn.value };
}
