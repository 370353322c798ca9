/** Finds the roles that are not superusers, and that own code which `pg_upgrade` may run as the superuser. */
import { queriesWithin, type SuperuserHome, type SuperuserServer } from "../own-session.ts";
import { AUTHORS, DATABASES, NAMED_MAX } from "./survey-server.ts";

/**
 * Returns the names of the first `NAMED_MAX` such roles. The promise rejects unless every database has
 * answered in time.
 */
export async function readCodeAuthors(
  server: SuperuserServer,
  home: SuperuserHome,
  deadlineMs: number,
): Promise<readonly string[]> {
  const query = queriesWithin(server, home, deadlineMs);
  const ask = async (database: string, list: string) =>
    (await query<{ names: string[] }>(database, `SELECT ${list} AS names`)).flatMap(({ names }) => names);
  const authors = new Set<string>();
  for (const database of await ask(home.database, `(${DATABASES})`))
    for (const name of await ask(database, `to_json(ARRAY(${AUTHORS}))`)) authors.add(name);
  return [...authors].sort().slice(0, NAMED_MAX);
}
