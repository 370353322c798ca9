import type { ReplicationConnection } from "../conninfo.ts";
import { psql } from "../psql.ts";

/** libpq's own limit does not cover the time that it takes to resolve a name. */
export const TRY_UPSTREAM_MS_MAX = 5_000;

/**
 * Connects as a WAL receiver does, and asks for no WAL. The receiver itself tells its errors only to PostgreSQL's log, whose place, form and
 * language are the operator's.
 *
 * @returns why it fails. Null: it works, or this installation has no `psql` to try it with.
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
