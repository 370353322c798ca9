/** Counts a server's connections and measures its databases. Neither query locks a table. */
import type { ServerUsage } from "../../cluster/status/host-survey.ts";
import { type SuperuserLoginInfo, type SuperuserServer, superuserQueryRunner } from "../local-session.ts";
import { CONNECTIONS_QUERY } from "./refusals.ts";

const SIZE_QUERY = "SELECT sum(pg_database_size(oid))::float8 AS bytes FROM pg_database";

/**
 * Reads the usage in separate sessions, so that a slow answer delays no health check. Rejects if the server
 * does not answer in time.
 */
export async function readUsage(
  server: SuperuserServer,
  superuserAccess: SuperuserLoginInfo,
  deadlineMs: number,
): Promise<ServerUsage> {
  const ask = superuserQueryRunner(server, superuserAccess, deadlineMs, { lock_timeout: "50" });
  const [row] = await ask<{ used: number; allowed: number }>(superuserAccess.database, CONNECTIONS_QUERY);
  if (row === undefined) throw new Error("the server has not counted its connections");
  // Millions of files take too long to measure. The size is unknown then, and the connections are still
  // reported.
  const [size] = await ask<{ bytes: number }>(superuserAccess.database, SIZE_QUERY).catch(() => []);
  return { connections: row.used, maxConnections: row.allowed, sizeBytes: size?.bytes ?? null };
}
