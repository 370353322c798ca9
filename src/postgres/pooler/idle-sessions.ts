import { queriesWithin, type SuperuserHome, type SuperuserServer } from "../own-session.ts";

/** Clients wait meanwhile. */
const DEADLINE_MS = 1_000;

/** Those of these processes of the local server that have no transaction. Rejects if it does not answer. */
export async function idleAmong(
  server: SuperuserServer,
  home: SuperuserHome,
  pids: readonly number[],
): Promise<readonly number[]> {
  const query = "SELECT pid FROM pg_stat_activity WHERE state = 'idle'";
  const rows = await queriesWithin(server, home, DEADLINE_MS)<{ pid: number }>(home.database, query);
  return pids.filter((pid) => rows.some((row) => row.pid === pid));
}
