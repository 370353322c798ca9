import { err, ok, type Result } from "../../base/result.ts";
import { SHORT_PROGRAM_MS_MAX } from "../../system/program.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { psql } from "../psql.ts";

/** What a member has to know about a server before it clones that server. */
export interface SourceFacts {
  readonly major: number;
  /** The absolute paths of the source's tablespaces, on the source's host. */
  readonly tablespaces: readonly string[];
}

const STATEMENTS = [
  "SELECT current_setting('server_version_num')",
  "SELECT pg_tablespace_location(oid) FROM pg_tablespace",
];

/** Queries the source of a clone for its major version and the locations of its tablespaces. */
export async function readCloneSourceFacts(
  binDirectory: string,
  source: ReplicationConnection,
  signal: AbortSignal,
): Promise<Result<SourceFacts, string>> {
  const answer = await psql({
    binDirectory,
    session: { kind: "guest", server: source },
    script: STATEMENTS,
    signal,
    deadlineMs: SHORT_PROGRAM_MS_MAX,
  });
  if (!answer.ok) return err(answer.error.message);
  const [version = "", ...locations] = answer.value.lines;
  const major = Math.floor(Number(version) / 10_000);
  if (!(major > 0)) return err(`it reports the version '${version}'`);
  // A tablespace inside the data directory (`allow_in_place_tablespaces`) has a relative path, and needs no
  // separate location.
  return ok({ major, tablespaces: locations.filter((location) => location.startsWith("/")) });
}
