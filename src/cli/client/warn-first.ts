import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { pause } from "./wait.ts";

const THINK_MS = 5_000;

/** The option of every command that calls `warnFirst`. */
export const YES = [
  "--yes",
  "start immediately: on a terminal you otherwise have five seconds to cancel",
] as const;

/**
 * Announces a destructive or disruptive command on a terminal, and waits so that it can be stopped. Scripts do not
 * wait.
 *
 * @param what whole sentences.
 * @param loss a sentence that scripts get too, after a space. Empty: none.
 * @throws {CliError} `refused` after Ctrl-C: nothing was sent.
 */
export async function warnFirst(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
  what: string,
  loss = "",
): Promise<void> {
  const { terminal } = ports;
  if (options.yes === true || !terminal.isInteractive) {
    if (loss !== "") terminal.err(`${loss.trim()}\n`);
    return;
  }
  terminal.err(
    `${what}${loss}\nThis starts in ${THINK_MS / 1_000} seconds. Press Enter to start now, or Ctrl-C to cancel. `,
  );
  const decided = new AbortController();
  await Promise.race([pause(ports, THINK_MS), ports.enterPressed(decided.signal)]);
  decided.abort();
  terminal.err("\n");
  if (ports.interrupted.aborted) throw new CliError(EXIT.refused, "Nothing was changed.");
}
