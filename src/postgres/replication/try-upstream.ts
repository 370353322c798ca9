import type { ReplicationConnection } from "../conninfo.ts";
import { psql } from "../psql.ts";

/**
 * The timeout of a probe. libpq's `connect_timeout` is not enough, because it does not cover the time that it
 * takes to resolve a host name.
 */
export const TRY_UPSTREAM_MS_MAX = 5_000;

/**
 * Connects to an upstream as a WAL receiver does, but requests no WAL. The real WAL receiver reports its
 * errors only in PostgreSQL's log, whose location, format and language the operator chooses.
 *
 * @returns why the connection fails. Null if it works, or if this installation has no `psql` for the probe.
 */
export async function tryUpstream(
  binDirectory: string,
  source: ReplicationConnection,
): Promise<string | null> {
  const session = { kind: "replication", server: source } as const;
  const tried = await psql({
    binDirectory,
    session,
    script: ["IDENTIFY_SYSTEM"],
    deadlineMs: TRY_UPSTREAM_MS_MAX,
  });
  if (tried.ok) return null;
  if (tried.error.hasTimedOut) return `no connection within ${TRY_UPSTREAM_MS_MAX / 1_000} s`;
  return tried.error.stderr.trim() === "" ? null : tried.error.why;
}
