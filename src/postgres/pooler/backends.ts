/**
 * Asks the local server which roles some backend processes belong to, and whether a pooler has opened them.
 */
import type { Backend } from "../../cluster/pooler/failed-deallocate.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";

const DEADLINE_MS = 5_000;

/**
 * Returns the sessions among `pids` that still run. A pooler's session is recognized by the name in its
 * certificate, which no client can choose.
 */
export function readBackends(
  server: SuperuserServer,
  loginInfo: SuperuserLoginInfo,
  pids: readonly number[],
): Promise<readonly Backend[]> {
  const query = `
    SELECT pid, rolname AS role, is_pooled AS "isPooled",
      1000 * extract(epoch FROM now() - backend_start)::float8 AS "ageMs"
    FROM pg_stat_get_activity(NULL) JOIN pg_roles ON oid = usesysid,
      coalesce(starts_with(ssl_client_dn, '/CN=${POOLER_ROLE}/'), false) AS is_pooled
    WHERE pid = ANY ('{${pids.filter(Number.isSafeInteger).join()}}'::bigint[])`;
  return superuserQueryRunner(server, loginInfo, DEADLINE_MS)<Backend>(loginInfo.database, query);
}
