/**
 * Reserves connections for `pg_rewind`, so that a former primary does not compete with the clients whose commits
 * wait for it. The file with this default changes only while no server runs, so it never causes a pending restart.
 */
import { readFileSync } from "node:fs";
import { writeDurably } from "../../disk/durable-file.ts";
import { runShortProgram } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";

/** A rewind needs one connection, but the session that has listed the source's files for it may still be exiting. */
const RESERVED_CONNECTIONS = 2;
/** A server with fewer connections for applications gives none of them up. It might not even start without them. */
const ORDINARY_CONNECTIONS_MIN = 10;

/**
 * Updates the file that sets `reserved_connections` before a start. It never rejects, because a member without
 * such a connection is cloned.
 * @param command the command line that is about to start PostgreSQL.
 */
export async function reserveConnections(
  { installation, paths, log }: SupervisorComponents,
  command: readonly string[],
): Promise<void> {
  if (installation.major < 16) return;
  try {
    const show = (name: string) => runShortProgram([...command, "-C", name]);
    const [all, superusers] = await Promise.all([
      show("max_connections"),
      show("superuser_reserved_connections"),
    ]);
    // If PostgreSQL's files cannot be read, the start itself reports the error.
    if (!all.ok || !superusers.ok) return;
    const hasEnough = Number(all.value.stdout) - Number(superusers.value.stdout) >= ORDINARY_CONNECTIONS_MIN;
    const text = hasEnough ? `reserved_connections = ${RESERVED_CONNECTIONS}\n` : "";
    const file = paths.reservedConnectionsFile;
    if (text !== readFileSync(file, "utf8")) writeDurably(file, text);
  } catch (error) {
    log.warn("supervisor.start.connections-not-reserved", { error: String(error) });
  }
}
