/** Asks a primary whose disk is in trouble how its clients fare. */
import type postgres from "postgres";
import type { ClientTrouble } from "../../cluster/probed-server.ts";
import { processStat } from "../../outside/own-processes.ts";
import { OWN_NAME } from "../own-session.ts";

/** A lightweight lock or a buffer is held for microseconds, unless its holder waits for a disk. `BufferIO` is `BufferIo` since 17. */
const CLIENTS_QUERY = `
  SELECT
    (SELECT coalesce(sum(xact_rollback), 0)::float8 FROM pg_stat_database) AS rollbacks,
    (SELECT json_agg(json_build_object(
        'pid', pid, 'name', concat_ws(' ', pid, backend_xid, query_start, wait_event), 'isWaiting', wait_event IS NOT NULL))
      FROM pg_stat_activity
      WHERE backend_type IN ('client backend', 'parallel worker') AND application_name <> '${OWN_NAME}'
        AND (wait_event IS NULL OR wait_event_type IN ('IO', 'LWLock') OR lower(wait_event) = 'bufferio')) AS statements`;

interface ClientsRow {
  readonly rollbacks: number;
  readonly statements:
    | readonly { readonly pid: number; readonly name: string; readonly isWaiting: boolean }[]
    | null;
}

export async function readClientTrouble(sql: postgres.Sql): Promise<ClientTrouble> {
  const [row] = await sql.unsafe<ClientsRow[]>(CLIENTS_QUERY);
  // PostgreSQL shows no wait while it creates a file or writes its log. The kernel shows such a process in uninterruptible sleep.
  const waiting = row?.statements?.filter(({ pid, isWaiting }) => isWaiting || processStat(pid)?.[0] === "D");
  return { waiting: waiting?.map(({ name }) => name) ?? [], rollbacks: row?.rollbacks ?? 0 };
}
