import { join } from "node:path";
import { runProgram } from "../../outside/program.ts";
import { type ReplicationConnection, renderConninfo } from "../conninfo.ts";

/** libpq's own limit does not cover the time that it takes to resolve a name. */
export const TRY_UPSTREAM_MS_MAX = 5_000;
const TOLD_CHARACTERS = 400;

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
  const tried = await runProgram({
    command: [
      join(binDirectory, "psql"),
      "-XAtqw",
      `--dbname=${renderConninfo(source)} replication=true`,
      "--command=IDENTIFY_SYSTEM",
    ],
    signal: AbortSignal.timeout(TRY_UPSTREAM_MS_MAX),
  });
  if (tried.ok) return null;
  if (tried.error.wasCancelled) return `no connection within ${TRY_UPSTREAM_MS_MAX / 1_000} s`;
  const said = tried.error.stderr.replace(/^psql: error: /, "").replace(/\s+/g, " ");
  return said.trim().slice(0, TOLD_CHARACTERS) || null;
}
