import { err, ok, type Result } from "../../base/result.ts";
import { BRIEF_MS_MAX } from "../../system/program.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { psql } from "../psql.ts";

/** What a clone has to know of its source. */
export interface SourceFacts {
  readonly major: number;
  /** Where its tablespaces lie on its host. */
  readonly tablespaces: readonly string[];
}

const STATEMENTS = [
  "SELECT current_setting('server_version_num')",
  "SELECT pg_tablespace_location(oid) FROM pg_tablespace",
];

/** Asks a server what has to be known before it is copied. */
export async function askSource(
  binDirectory: string,
  source: ReplicationConnection,
  signal: AbortSignal,
): Promise<Result<SourceFacts, string>> {
  const asked = await psql({
    binDirectory,
    session: { kind: "guest", server: source },
    script: STATEMENTS,
    signal,
    deadlineMs: BRIEF_MS_MAX,
  });
  if (!asked.ok) return err(asked.error.message);
  const [version = "", ...locations] = asked.value.lines;
  const major = Math.floor(Number(version) / 10_000);
  if (!(major > 0)) return err(`it reports the version '${version}'`);
  // One in the data directory (`allow_in_place_tablespaces`) has no place of its own.
  return ok({ major, tablespaces: locations.filter((location) => location.startsWith("/")) });
}
