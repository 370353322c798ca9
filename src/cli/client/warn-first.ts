import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { pause } from "./wait.ts";

const THINK_MS = 5_000;

/** The option of every command that calls `warnFirst` or `askFirst`. */
export const YES = [
  "--yes",
  "start immediately: on a terminal, skip the question or the five seconds to cancel",
] as const;

/** A person can still cancel. */
export function isWatched({ terminal }: CliPorts, options: { readonly yes?: true | undefined }): boolean {
  return options.yes !== true && terminal.isInteractive;
}

/**
 * Announces a disruptive command on a terminal, and waits so that it can be stopped. Scripts do not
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
  if (!isWatched(ports, options)) {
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
