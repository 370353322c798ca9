/** Asks a primary whose disk is in trouble how its clients fare. */
import type postgres from "postgres";
import type { ClientTrouble } from "../../cluster/probed-server.ts";
import { childIdsOf, processStat, readProcess } from "../../system/own-processes.ts";
import { OWN_NAME } from "../own-session.ts";

/**
 * Besides I/O itself, these waits are for a process that may be waiting for the disk: one that holds a lightweight lock, a buffer or a
 * table, or a WAL sender. `BufferIO` is `BufferIo` since 17.
 */
const CLIENTS_QUERY = `
  SELECT pg_backend_pid() AS pid,
    (SELECT coalesce(sum(xact_rollback), 0)::float8 FROM pg_stat_database) AS rollbacks,
    json_agg(json_build_object(
      'pid', pid,
      'name', concat_ws(' ', pid, backend_xid, query_start, wait_event),
      'isOfClient', backend_type ~ '^(client backend|(parallel|logical replication.*) worker)$' AND application_name <> '${OWN_NAME}',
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
    /** Null: PostgreSQL shows no wait at all. */
    readonly isWaiting: boolean | null;
  }[];
}

export async function readClientTrouble(sql: postgres.Sql): Promise<ClientTrouble> {
  const [row] = await sql.unsafe<ClientsRow[]>(CLIENTS_QUERY);
  if (row === undefined) throw new Error("a query for one row answers with none");
  // From another container the processes cannot be seen, so a client may hang unnoticed. The disk's own test then has to decide.
  if (readProcess(row.pid, "comm")?.trim() !== "postgres")
    return { waiting: ["unseen"], rollbacks: row.rollbacks };
  // PostgreSQL shows no wait while it creates a file or writes its log, so the kernel says whether such a process runs.
  const statements = row.processes.filter(
    ({ pid, isOfClient, isWaiting }) => isOfClient && (isWaiting ?? processStat(pid)?.[0] !== "R"),
  );
  const waiting = [...statements.map(({ name }) => name), ...loginsBeside(row).map(String)];
  return { waiting, rollbacks: row.rollbacks };
}

/** A client's address in a title, which a background worker's lacks. */
const CLIENT_TITLE = /\S\(\d+\)|\[local\]/;

/** The logins that are under way, which `pg_stat_activity` does not show yet. */
function loginsBeside({ pid, processes }: ClientsRow): readonly number[] {
  const known = new Set(processes.map((each) => each.pid));
  const children = childIdsOf(Number(processStat(pid)?.[1] ?? 0)) ?? [];
  return children.filter(
    (child) => !known.has(child) && CLIENT_TITLE.test(readProcess(child, "cmdline") ?? ""),
  );
}
