/** Finds the roles that are not superusers, and that own code which `pg_upgrade` may run as the superuser. */
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";
import { CODE_AUTHORS_QUERY, DATABASES_QUERY, NAMES_LISTED_MAX } from "./survey-server.ts";

/**
 * Returns the names of the non-superuser roles that own code which `pg_upgrade` may run as the superuser,
 * sorted and limited to `NAMES_LISTED_MAX`. The promise rejects unless every database has answered in time.
 */
export async function readCodeAuthors(
  server: SuperuserServer,
  home: SuperuserLoginInfo,
  deadlineMs: number,
): Promise<readonly string[]> {
  const query = superuserQueryRunner(server, home, deadlineMs);
  const queryNames = async (database: string, list: string) =>
    (await query<{ names: string[] }>(database, `SELECT ${list} AS names`)).flatMap(({ names }) => names);
  const authors = new Set<string>();
  for (const database of await queryNames(home.database, `(${DATABASES_QUERY})`))
    for (const name of await queryNames(database, `to_json(ARRAY(${CODE_AUTHORS_QUERY}))`)) authors.add(name);
  return [...authors].sort().slice(0, NAMES_LISTED_MAX);
}
