import type { ApiClient } from "../client/client.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { pause } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";

const POLL_MS = 200;
/** A healthy primary needs less than a second. */
const IN_FORCE_MS_MAX = 15_000;

/** The part of a declared role or database that matters here. */
export interface DeclaredDocument {
  readonly state: "in-force" | "pending" | "impossible" | "drift" | "unknown";
  readonly reason: string | null;
}

/**
 * Waits until the primary matches the declaration.
 *
 * @param noun the command whose `list` shows it.
 * @throws {CliError} `failed` if PostgreSQL refuses it, `unknown` if the primary does not confirm it in time.
 */
export async function awaitDeclared<T extends DeclaredDocument>(
  ports: CliPorts,
  client: ApiClient,
  path: string,
  noun: "role" | "database" | "publication" | "subscription",
): Promise<T> {
  const untilMs = ports.clock.nowMs() + IN_FORCE_MS_MAX;
  while (true) {
    const found = await client.get<T>(path);
    if (found.state === "impossible")
      throw new CliError(
        EXIT.failed,
        `The declaration is saved, but PostgreSQL cannot apply it: ${found.reason}`,
        "The primary tries again until it works, or until you change the declaration.",
      );
    if (found.state === "in-force") return found;
    if (ports.clock.nowMs() >= untilMs || !(await pause(ports, POLL_MS)))
      throw new CliError(
        EXIT.unknown,
        `The declaration is saved, but the primary has not confirmed it yet (${found.reason ?? found.state}).`,
        `'guacamole ${noun} list' shows its state.`,
      );
  }
}

/** The first look that is as wanted, or the last one if the primary takes too long. */
export async function lookUntil<T>(
  ports: CliPorts,
  look: () => Promise<T>,
  isWanted: (seen: T) => boolean,
): Promise<T> {
  const untilMs = ports.clock.nowMs() + IN_FORCE_MS_MAX;
  while (true) {
    const seen = await look();
    if (isWanted(seen) || ports.clock.nowMs() >= untilMs || !(await pause(ports, POLL_MS))) return seen;
  }
}
