/** The statements of a `Preparation`. */
import type postgres from "postgres";
import { parseLsn } from "../../base/lsn.ts";
import type { Preparation, WalEnd } from "../../cluster/backup/backup.ts";
import { WRITE_STATEMENTS } from "../probe-query.ts";

const ARCHIVES = "SELECT WHERE current_setting('archive_mode') <> 'off'";
/** At the end of a file the position is the next file's first. */
const SWITCH = "SELECT lsn::text, pg_walfile_name(lsn - 1) AS wal FROM pg_switch_wal() AS lsn";
/** A backup begins at a checkpoint, and a restore does not replay `CREATE TABLESPACE`. */
const NEW_TABLESPACES = `
  SELECT FROM pg_tablespace, pg_control_checkpoint()
  WHERE oid >= 16384 AND age(xmin) <= age(split_part(next_xid, ':', 2)::xid)`;
const POSITION = "SELECT lsn::text, pg_walfile_name(lsn - 1) AS wal FROM pg_current_wal_flush_lsn() AS lsn";

/** `point` names a restore point that comes first. Null: there was nothing to do. */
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
