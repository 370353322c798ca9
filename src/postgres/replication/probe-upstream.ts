import type { ReplicationConnection } from "../conninfo.ts";
import { psql } from "../psql.ts";

/**
 * The timeout of a probe. libpq's `connect_timeout` is not enough, because it does not cover the time that it
 * takes to resolve a host name.
 */
export const PROBE_UPSTREAM_MS_MAX = 5_000;

/**
 * Connects to an upstream as a WAL receiver does, but requests no WAL. The real WAL receiver reports its
 * errors only in PostgreSQL's log, whose location, format and language the operator chooses.
 *
 * @returns why the connection fails. Null if it works, or if this installation has no `psql` for the probe.
 */
export async function probeUpstream(
  binDirectory: string,
  source: ReplicationConnection,
): Promise<string | null> {
  const session = { kind: "replication", server: source } as const;
  const result = await psql({
    binDirectory,
    session,
    script: ["IDENTIFY_SYSTEM"],
    deadlineMs: PROBE_UPSTREAM_MS_MAX,
  });
  if (result.ok) return null;
  if (result.error.hasTimedOut) return `no connection within ${PROBE_UPSTREAM_MS_MAX / 1_000} s`;
  return result.error.stderr.trim() === "" ? null : result.error.why;
}
