import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";

/** The deadline is short, because the poolers' clients wait during the query. */
const DEADLINE_MS = 1_000;

/**
 * Returns those of `pids` that are idle on the local server, that is, outside any transaction. Rejects if the
 * server does not answer.
 */
export async function idleAmong(
  server: SuperuserServer,
  loginInfo: SuperuserLoginInfo,
  pids: readonly number[],
): Promise<readonly number[]> {
  const query = "SELECT pid FROM pg_stat_activity WHERE state = 'idle'";
  const rows = await superuserQueryRunner(
    server,
    loginInfo,
    DEADLINE_MS,
  )<{ pid: number }>(loginInfo.database, query);
  return pids.filter((pid) => rows.some((row) => row.pid === pid));
}
