import { clientCommand } from "./client-command.ts";
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { COMMITTED, waitUntil, withWait } from "./wait.ts";

/** A healthy primary needs less than a second. */
export const DECLARED_MS_MAX = 15_000;

/** The part of a declared role or database that matters here. */
export interface DeclaredDocument {
  readonly state: "in-force" | "pending" | "impossible" | "drift" | "unknown";
  readonly reason: string | null;
}

/** A command that changes a declaration. */
export function declaringCommand(name: string) {
  return withWait(clientCommand(name), "the primary has the change", COMMITTED);
}

/**
 * Waits until the primary matches the declaration.
 *
 * @param noun the command whose `list` shows it.
 * @throws {CliError} `failed` if PostgreSQL refuses it, `unknown` if the primary does not confirm it in time.
 */
export async function awaitDeclared<T extends DeclaredDocument>(
  ports: CliPorts,
  noun: "role" | "database" | "publication" | "subscription",
  read: () => Promise<T>,
): Promise<T> {
  const isFinal = ({ state }: T) => state === "in-force" || state === "impossible";
  const found = await waitUntil(ports, DECLARED_MS_MAX, read, isFinal);
  if (found.state === "in-force") return found;
  if (found.state === "impossible")
    throw new CliError(
      EXIT.failed,
      `The change is saved in the spec, but PostgreSQL cannot apply it: ${found.reason}`,
      "The primary tries again until it works, or until you change the spec.",
    );
  throw new CliError(
    EXIT.unknown,
    `The change is saved in the spec, but the primary has not confirmed it yet (${found.reason ?? found.state}).`,
    `'guacamole ${noun} list' shows its state.`,
  );
}
