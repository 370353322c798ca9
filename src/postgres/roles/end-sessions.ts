/** Terminates the sessions of given roles on the local server. */

import { DISCONNECT_WAIT_MS_MAX } from "../../cluster/pooler/renewal.ts";
import type { EndedSessions } from "../../cluster/roles/calls.ts";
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
  roles: readonly string[],
  deadlineMs: number,
): Promise<EndedSessions> {
  const { clock } = server;
  const query = superuserQueryRunner(server, home, deadlineMs);
  const names = roles.map(quoteSqlLiteral).join(", ");
  // The workers of subscriptions and extensions are left out, because they are no logins and would be started
  // again.
  const sessions = `pg_stat_activity WHERE usename IN (${names}) AND backend_type IN ('client backend', 'walsender')`;
  const ask = <Row extends object>(sql: string) => query<Row>(home.database, sql);
  const existingRoles = await ask(`SELECT FROM pg_roles WHERE rolname IN (${names})`);
  const signalled = await ask<{ pid: number }>(`SELECT pid, pg_terminate_backend(pid) FROM ${sessions}`);
  const pids = signalled.map(({ pid }) => pid);
  let remaining = pids.length;
  for (const untilMs = clock.nowMs() + DISCONNECT_WAIT_MS_MAX; remaining > 0 && clock.nowMs() < untilMs; ) {
    await clock.sleep(POLL_MS);
    remaining = (await ask(`SELECT pid FROM ${sessions} AND pid IN (${pids.join(", ")})`)).length;
  }
  return { isKnown: existingRoles.length > 0, ended: pids.length - remaining, left: remaining };
}
