/**
 * Checks how a stalled or full disk affects a primary's clients: which statements and logins wait, and how
 * many transactions were rolled back.
 */
import type postgres from "postgres";
import type { ClientSymptoms } from "../../cluster/probed-server.ts";
import { childIdsOf, processStat, readProcess } from "../../system/own-processes.ts";
import { GUACAMOLE_APPLICATION_NAME } from "../local-session.ts";

/**
 * Lists the server's processes, and whether each waits. Besides I/O itself, the query includes waits for
 * another process that may be waiting for the disk: the holder of a lightweight lock, a buffer or a table, or
 * a WAL sender. `BufferIO` is spelled `BufferIo` since PostgreSQL 17.
 */
const CLIENTS_QUERY = `
  SELECT pg_backend_pid() AS pid,
    (SELECT coalesce(sum(xact_rollback), 0)::float8 FROM pg_stat_database) AS rollbacks,
    json_agg(json_build_object(
      'pid', pid,
      'name', concat_ws(' ', pid, backend_xid, query_start, wait_event),
      'isOfClient', backend_type ~ '^(client backend|(parallel|logical replication.*) worker)$' AND application_name <> '${GUACAMOLE_APPLICATION_NAME}',
      'isWaiting', wait_event_type IN ('IO', 'LWLock') OR lower(wait_event) IN ('bufferio', 'extend', 'relation', 'syncrep')
    )) AS processes
  FROM pg_stat_activity`;

interface ClientsRow {
  readonly pid: number;
  readonly rollbacks: number;
  readonly processes: readonly {
    readonly pid: number;
    readonly name: string;
    readonly isOfClient: boolean;
    /** Null if PostgreSQL shows no wait event for the process. */
    readonly isWaiting: boolean | null;
  }[];
}

export async function readClientSymptoms(sql: postgres.Sql): Promise<ClientSymptoms> {
  const [row] = await sql.unsafe<ClientsRow[]>(CLIENTS_QUERY);
  if (row === undefined) throw new Error("a query for one row answers with none");
  // PostgreSQL's processes are invisible from another container, so a client may hang unnoticed. A waiting
  // client is assumed then, so that the disk test decides.
  if (readProcess(row.pid, "comm")?.trim() !== "postgres")
    return { waiting: ["unseen"], rollbacks: row.rollbacks };
  // PostgreSQL shows no wait event while it creates a file or writes its log. So for a process without a wait
  // event, the kernel's process state shows whether it runs.
  const waitingStatements = row.processes.filter(
    ({ pid, isOfClient, isWaiting }) => isOfClient && (isWaiting ?? processStat(pid)?.[0] !== "R"),
  );
  const waiting = [...waitingStatements.map(({ name }) => name), ...pendingLoginPids(row).map(String)];
  return { waiting, rollbacks: row.rollbacks };
}

/** Matches a client's address in a process title. The title of a background worker has no address. */
const CLIENT_TITLE = /\S\(\d+\)|\[local\]/;

/** Returns the processes of the logins that are under way, which `pg_stat_activity` does not show yet. */
function pendingLoginPids({ pid, processes }: ClientsRow): readonly number[] {
  const listedPids = new Set(processes.map((each) => each.pid));
  const children = childIdsOf(Number(processStat(pid)?.[1] ?? 0)) ?? [];
  return children.filter(
    (child) => !listedPids.has(child) && CLIENT_TITLE.test(readProcess(child, "cmdline") ?? ""),
  );
}
