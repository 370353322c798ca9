import { codeNote } from "../../cluster/major-upgrade/major-upgrade.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";

const UNKNOWN =
  "pg_upgrade may run users' immutable functions and domain CHECK constraints as the superuser, and it is not known which roles own any. --dry-run lists those roles without running their code";

/**
 * Names the roles whose code `pg_upgrade` may run as the superuser. The check does so too, but the upgrade goes on after it at once.
 *
 * @param asks on a terminal nothing goes on without a yes.
 * @throws {CliError} `refused` without one: nothing was sent.
 */
export async function warnOfCode(ports: CliPorts, client: Client, asks: boolean): Promise<void> {
  const roles = await authorsOf(client);
  if (roles?.length === 0) return;
  ports.terminal.err(`${roles === null ? UNKNOWN : withoutControls(codeNote(roles))}.\n`);
  if (!asks || !ports.terminal.isInteractive) return;
  const typed = await ports.readLine("Let it run that code? [y/N] ");
  if (!/^y(?:es)?$/i.test(typed?.trim() ?? "")) throw new CliError(EXIT.refused, "Nothing was changed.");
}

/** Null: not known. */
async function authorsOf(client: Client): Promise<readonly string[] | null> {
  try {
    return (await client.get("/v1/postgres/major/code-authors")).roles;
  } catch (error) {
    // Release 0.4.0 has no such endpoint.
    if (error instanceof CliError && error.problem?.status === 404) return null;
    throw error;
  }
}
