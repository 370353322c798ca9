/** Queries the primary for what a clone from a backup must know to catch up with that primary. */

import type { TimelineId } from "../../base/ids.ts";
import { type Lsn, parseLsn } from "../../base/lsn.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { TablespaceLocations } from "../backup/backup-tablespaces.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { psql } from "../psql.ts";

export interface PrimaryFacts {
  readonly major: number;
  /**
   * The position up to which the primary has flushed WAL. The primary has acknowledged no commit beyond it.
   */
  readonly flushedLsn: Lsn;
  /** The name of the primary's WAL segment with the lowest position. */
  readonly oldestWal: string;
  readonly tablespaces: TablespaceLocations;
}

const STATEMENTS = [
  "SELECT current_setting('server_version_num')",
  "SELECT pg_current_wal_flush_lsn()",
  "SELECT name FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' ORDER BY substr(name, 9) LIMIT 1",
  "SELECT oid, pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'",
];

/** Queries the primary's version, WAL range and tablespaces. On a standby the query fails. */
export async function askPrimary(
  binDirectory: string,
  primary: ReplicationConnection,
  signal: AbortSignal,
): Promise<Result<PrimaryFacts, string>> {
  const result = await psql({
    binDirectory,
    session: { kind: "guest", server: primary },
    script: STATEMENTS,
    signal,
  });
  if (!result.ok) return err(result.error.message);
  const [version = "", lsn = "", oldestWal = "", ...rows] = result.value.lines;
  const flushed = parseLsn(lsn);
  if (!flushed.ok) return flushed;
  const tablespaces = new Map(
    rows.map((row) => [row.slice(0, row.indexOf("|")), row.slice(row.indexOf("|") + 1)]),
  );
  return ok({
    major: Math.floor(Number(version) / 10_000),
    flushedLsn: flushed.value,
    oldestWal,
    tablespaces,
  });
}

/**
 * Fetches the history file of a timeline from the primary. The content is preserved byte for byte, because
 * this member may later archive the file.
 */
export async function fetchTimelineHistory(
  binDirectory: string,
  primary: ReplicationConnection,
  timeline: TimelineId,
  signal: AbortSignal,
): Promise<Result<string, string>> {
  const session = { kind: "replication", server: primary } as const;
  const script = [`TIMELINE_HISTORY ${timeline}`];
  const result = await psql({ binDirectory, session, script, signal, keepsAllOutput: true });
  if (!result.ok) return err(result.error.message);
  const { stdout } = result.value;
  return ok(stdout.slice(stdout.indexOf("|") + 1, -1));
}
