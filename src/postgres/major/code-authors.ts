/** The roles that are no superusers, and have code that `pg_upgrade` may run as one. */
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { openSession, type SuperuserHome } from "../own-session.ts";
import { superuserSession } from "../session-settings.ts";
import { AUTHORS, DATABASES, NAMED_MAX } from "./survey-server.ts";

interface Server {
  readonly socketDirectory: string;
  readonly port: number;
  readonly clock: Clock;
}

/** The first few. Rejects unless every database has answered in time. */
export async function readCodeAuthors(
  { socketDirectory, port, clock }: Server,
  home: SuperuserHome,
  deadlineMs: number,
): Promise<readonly string[]> {
  const untilMs = clock.nowMs() + deadlineMs;
  const settings = { ...superuserSession(home.major), statement_timeout: String(deadlineMs) };
  const ask = async (database: string, list: string): Promise<readonly string[]> => {
    const sql = openSession(
      { socketDirectory, port, user: SUPERUSER, database },
      { idleTimeout: 5, settings },
    );
    try {
      const asked = sql.unsafe<{ names: string[] }[]>(`SELECT ${list} AS names`);
      const leftMs = Math.max(1, untilMs - clock.nowMs());
      return (await within(asked, leftMs, { clock, what: `the database ${database}` })).flatMap(
        ({ names }) => names,
      );
    } finally {
      await sql.end({ timeout: 0 });
    }
  };
  const authors = new Set<string>();
  for (const database of await ask(home.database, `(${DATABASES})`))
    for (const name of await ask(database, `to_json(ARRAY(${AUTHORS}))`)) authors.add(name);
  return [...authors].sort().slice(0, NAMED_MAX);
}
