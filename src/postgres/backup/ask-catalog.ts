/** Reads the catalogs of a server on this host, for a search of the WAL or for a temporary copy. */
import { parseJson } from "../../base/nesting.ts";
import { psql, type SuperuserSession } from "../psql.ts";
import { programSessionSettings } from "../session-settings.ts";

export interface QueriedServer {
  /** The server's Unix socket. Null if the server is not running. */
  readonly socket: SuperuserSession["socket"] | null;
  readonly binDirectory: string;
  readonly major: number;
  readonly signal: AbortSignal;
}

/**
 * Runs a `psql` script in a database as the superuser.
 * @returns the lines of its output.
 * @throws {Error} with the server's message.
 */
export async function runScriptIn(
  { socket, major, ...programOptions }: QueriedServer,
  database: string,
  script: string,
) {
  if (socket === null) throw new Error("PostgreSQL is not running on this host. Name another --member");
  // `lock_timeout` is set because a catalog may be locked, and the session must not wait for ever.
  const settings = { ...programSessionSettings(major), lock_timeout: "30s", client_encoding: "UTF8" };
  const result = await psql({
    ...programOptions,
    script,
    session: { kind: "superuser", socket, database, settings },
  });
  if (!result.ok) throw new Error(result.error.why);
  return result.value.lines;
}

/**
 * Runs a query and returns its rows.
 * @param database absent for a query that any database can answer. The query then runs in `postgres`, or in
 * `template1` if that fails, because users may have dropped `postgres`.
 */
export async function rowsOf<Row>(server: QueriedServer, query: string, database?: string): Promise<Row[]> {
  const queryIn = (name: string) =>
    runScriptIn(server, name, `SELECT to_json(found) FROM (${query}) AS found`);
  const lines = await (database === undefined
    ? queryIn("postgres").catch(() => queryIn("template1"))
    : queryIn(database));
  return lines.map((line) => parseJson(line) as Row);
}

/** Returns the names of the server's databases, by OID. */
export async function databasesOf(server: QueriedServer): Promise<ReadonlyMap<string, string>> {
  const rows = await rowsOf<{ oid: string; datname: string }>(server, "SELECT oid, datname FROM pg_database");
  return new Map(rows.map(({ oid, datname }) => [oid, datname]));
}

/** One database of a server. */
export type QueriedDatabase = ReturnType<typeof queriedDatabase>;

/** @param preamble statements that precede each script that is run. */
export function queriedDatabase(server: QueriedServer, name: string, preamble = "") {
  return {
    server,
    name,
    run: (script: string) => runScriptIn(server, name, `${preamble}\n${script}`),
    rows: <Row>(query: string) => rowsOf<Row>(server, query, name),
  };
}
