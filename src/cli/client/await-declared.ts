import { clientCommand } from "./client-command.ts";
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { CHANGE_IS_COMMITTED, waitUntil, withWaitOptions } from "./wait.ts";

/**
 * How long a command waits for the primary to apply a declaration, or to report progress. A healthy primary
 * needs less than a second.
 */
export const DECLARED_WAIT_MS_MAX = 15_000;

/**
 * The fields of a declared role, database, publication or subscription that show whether the primary has
 * applied it.
 */
export interface DeclaredDocument {
  readonly state: "in-force" | "pending" | "impossible" | "drift" | "unknown";
  readonly reason: string | null;
}

/** Creates a command that changes a declared object, with the options `--wait` and `--no-wait`. */
export function declaringCommand(name: string) {
  return withWaitOptions(clientCommand(name), "the primary has the change", CHANGE_IS_COMMITTED);
}

/**
 * Waits until the primary matches the declaration.
 *
 * @param noun the command whose `list` subcommand shows the object.
 * @throws {CliError} `failed` if PostgreSQL refuses the change, `unknown` if the primary does not confirm it
 * in time.
 */
export async function awaitDeclarationApplied<T extends DeclaredDocument>(
  ports: CliPorts,
  noun: "role" | "database" | "publication" | "subscription",
  read: (waitMs: number) => Promise<T>,
): Promise<T> {
  const isFinal = ({ state }: T) => state === "in-force" || state === "impossible";
  const document = await waitUntil(ports, DECLARED_WAIT_MS_MAX, read, isFinal, ({ state, reason }) =>
    state === "pending" ? reason : null,
  );
  if (document.state === "in-force") return document;
  if (document.state === "impossible")
    throw new CliError(
      EXIT.failed,
      `The change is saved in the spec, but PostgreSQL cannot apply it: ${document.reason}`,
      "The primary tries again until it works, or until you change the spec.",
    );
  throw new CliError(
    EXIT.unknown,
    `The change is saved in the spec, but the primary has not confirmed it yet (${document.reason ?? document.state}).`,
    `'guacamole ${noun} list' shows its state.`,
  );
}
