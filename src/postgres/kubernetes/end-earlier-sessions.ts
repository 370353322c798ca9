/** Terminates the sessions of a standby that may have come through the primary's Service. */
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { BREAK_GLASS_PREFIX } from "../../cluster/roles/break-glass.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";

const DEADLINE_MS = 5_000;

/**
 * Terminates the clients' sessions that began before `wallMs`, unless the server has been promoted. A
 * transaction that was open at that time, such as that of `pg_dump`, may finish first, and its session counts
 * as `left`. A transaction in which a write has failed does not count as open.
 *
 * These sessions stay, because no application opens them through a Service: WAL senders, those on the Unix
 * socket, those of poolers and other members, and break-glass access.
 */
export async function endEarlierSessions(
  server: SuperuserServer,
  loginInfo: SuperuserLoginInfo,
  wallMs: number,
): Promise<{ readonly ended: number; readonly left: number }> {
  const time = `to_timestamp(${wallMs / 1_000})`;
  const query = `
    SELECT CASE WHEN xact_start < ${time} THEN false ELSE pg_terminate_backend(pid) END AS "isEnded"
    FROM pg_stat_activity LEFT JOIN pg_stat_ssl USING (pid)
    WHERE pg_is_in_recovery() AND backend_start < ${time}
      AND backend_type = 'client backend' AND client_addr IS NOT NULL
      AND NOT starts_with(coalesce(client_dn, ''), '/CN=${POOLER_ROLE}/')
      AND coalesce(usename, '') NOT IN ('${REPLICATION_ROLE}', '${LINK_ROLE}')
      AND NOT starts_with(coalesce(usename, ''), '${BREAK_GLASS_PREFIX}')`;
  const run = superuserQueryRunner(server, loginInfo, DEADLINE_MS);
  const sessions = await run<{ isEnded: boolean }>(loginInfo.database, query);
  const ended = sessions.filter(({ isEnded }) => isEnded).length;
  return { ended, left: sessions.length - ended };
}
