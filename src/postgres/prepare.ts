/** The statements of a `Preparation`. */
import type postgres from "postgres";
import type { Preparation } from "../cluster/backup.ts";
import { WRITE_STATEMENTS } from "./probe-query.ts";

const ARCHIVES = "SELECT WHERE current_setting('archive_mode') <> 'off'";
/** At the end of a file the position is the next file's first. */
const SWITCH = "SELECT pg_walfile_name(pg_switch_wal() - 1) AS written";
/** A backup begins at a checkpoint, and a restore does not replay `CREATE TABLESPACE`. */
const NEW_TABLESPACES = `
  SELECT FROM pg_tablespace, pg_control_checkpoint()
  WHERE oid >= 16384 AND age(xmin) <= age(split_part(next_xid, ':', 2)::xid)`;
const POSITION = "SELECT pg_current_wal_flush_lsn()::text AS written";

/** @returns the answer that `Preparation` names. */
export async function prepare(sql: postgres.Sql, what: Preparation): Promise<string | null> {
  const isClosing = what === "close-wal";
  if ((await sql.unsafe(isClosing ? ARCHIVES : NEW_TABLESPACES)).length === 0) return null;
  if (isClosing)
    await sql.begin(async (transaction) => {
      await transaction.unsafe(WRITE_STATEMENTS.local);
      await transaction.unsafe(WRITE_STATEMENTS.write);
    });
  else await sql.unsafe("CHECKPOINT");
  const [row] = await sql.unsafe<{ written: string }[]>(isClosing ? SWITCH : POSITION);
  return row?.written ?? null;
}
