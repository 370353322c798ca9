/** Terminates the sessions of given roles on the local server. */

import { DISCONNECT_WAIT_MS_MAX } from "../../cluster/pooler/renewal.ts";
import type { EndedSessions, SessionOwners } from "../../cluster/roles/calls.ts";
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";

const POLL_MS = 100;

/**
 * Terminates the sessions of the roles, and waits a limited time for them to exit. A session has ended when
 * `pg_stat_activity` no longer lists it. Rejects if the server does not answer.
 */
export async function endSessionsOf(
  server: SuperuserServer,
  home: SuperuserLoginInfo,
  { roles, dropped }: SessionOwners,
  deadlineMs: number,
): Promise<EndedSessions> {
  const { clock } = server;
  const query = superuserQueryRunner(server, home, deadlineMs);
  const names = roles.map(quoteSqlLiteral).join(", ");
  const ask = <Row extends object>(sql: string) => query<Row>(home.database, sql);
  const existingRoles = await ask(`SELECT FROM pg_roles WHERE rolname IN (${names})`);
  const owners = [`usename IN (${names})`];
  // If the drop has failed, or has not reached this server, the sessions without a name belong to other roles.
  if (dropped !== undefined && existingRoles.length < roles.length) {
    const oids = dropped === "all" ? "IS NOT NULL" : `IN (${dropped.map(Number).join(", ")})`;
    owners.push(`usename IS NULL AND usesysid ${oids}`);
  }
  // The workers of subscriptions and extensions are left out, because they are no logins and would be started
  // again.
  const sessions = `pg_stat_activity WHERE (${owners.join(" OR ")}) AND backend_type IN ('client backend', 'walsender')`;
  const signalled = await ask<{ pid: number }>(`SELECT pid, pg_terminate_backend(pid) FROM ${sessions}`);
  const pids = signalled.map(({ pid }) => pid);
  let remaining = pids.length;
  for (const untilMs = clock.nowMs() + DISCONNECT_WAIT_MS_MAX; remaining > 0 && clock.nowMs() < untilMs;) {
    await clock.sleep(POLL_MS);
    remaining = (await ask(`SELECT pid FROM ${sessions} AND pid IN (${pids.join(", ")})`)).length;
  }
  return { isKnown: existingRoles.length > 0, ended: pids.length - remaining, left: remaining };
}
